"""Runs the programs of docs/rest-api.md as printed, and compares their output with the page's."""

import re
import shlex
import shutil
import subprocess
import sys

import pytest
from board_cli.services import ROOT
from npm_packages import NPM_INSTALL, OPENAPI_TYPESCRIPT, TYPESCRIPT
from photos import photo
from running_board import AUTHOR
from waiting import TIMEOUT_SECONDS, wait_until
from wheels import must

OPENAPI_FETCH = "openapi-fetch@0.17.0"
CALLER = """
const { postPicture } = require("./guide.js");
const picture = new Blob([require("fs").readFileSync("photo.jpg")], { type: "image/jpeg" });
postPicture(process.argv[1], process.env.TOKEN, picture).then((post) => console.log(post.title));
"""


def blocks(language, page="rest-api.md"):
    text = (ROOT / "docs" / page).read_text("utf-8")
    return "".join(re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text))


def test_the_guide_prints_what_it_shows(board):
    program = blocks("python").replace("http://localhost:8000", board.urls["web"])
    assert board.urls["web"] in program
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    assert (done.stderr, done.stdout) == ("", blocks("text"))


def test_the_typescript_compiles_with_the_printed_command_and_runs(board, tmp_path):
    if shutil.which("npm") is None:
        pytest.skip("there is no Node.js; on Debian and Ubuntu: apt-get install nodejs npm")
    wait_until(lambda: "x-missing-services" not in board.page("/api/openapi.json"), "a document with every service")
    must(tmp_path, *NPM_INSTALL, f"--prefix={tmp_path}", OPENAPI_TYPESCRIPT, TYPESCRIPT, OPENAPI_FETCH)
    programs = tmp_path / "node_modules/.bin"
    [command] = re.findall("(?m)^npx (.*)", blocks("sh").replace("http://localhost:8000", board.urls["web"]))
    generator, *arguments = shlex.split(command)
    must(tmp_path, programs / generator, *arguments)
    (tmp_path / "guide.ts").write_text(blocks("ts"), "utf-8")
    must(tmp_path, programs / "tsc", "--strict", "--pretty", "--skipLibCheck", "--module", "nodenext", "guide.ts")
    (tmp_path / "photo.jpg").write_bytes(photo())
    assert must(tmp_path, "node", "-e", CALLER, board.urls["web"], TOKEN=board.person(AUTHOR)[1]) == "A picture\n"


def test_the_korean_guide_has_the_same_examples():
    for language in ("sh", "ts", "python", "text"):
        assert blocks(language, "rest-api.ko.md") == blocks(language) != ""
