"""Runs the program of docs/rest-api.md as printed, and compares its output with the page's."""

import re
import subprocess
import sys

from board_cli.services import ROOT
from waiting import TIMEOUT_SECONDS


def blocks(language, page="rest-api.md"):
    text = (ROOT / "docs" / page).read_text("utf-8")
    return "".join(re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text))


def test_the_guide_prints_what_it_shows(board):
    program = blocks("python").replace("http://localhost:8000", board.urls["web"])
    assert board.urls["web"] in program
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    assert (done.stderr, done.stdout) == ("", blocks("text"))


def test_the_korean_guide_has_the_same_examples():
    for language in ("sh", "python", "text"):
        assert blocks(language, "rest-api.ko.md") == blocks(language) != ""
