"""Tests that the Korean texts use none of the words that the last table of GLOSSARY.md rejects."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TEXTS = (
    "*.ko.md",
    "docs/**/*.ko.md",
    "libs/lessons/src/**/*.py",
    "cli/src/board_cli/drills/texts.py",
    "cli/src/board_cli/commands/drill.py",
    "playground/web/texts.json",
    "services/web/src/board_web/forum/pages/locale/ko/LC_MESSAGES/django.po",
)


def test_no_rejected_word_is_used() -> None:
    table = (ROOT / "GLOSSARY.md").read_text("utf-8").rpartition("|---|\n")[2]
    rows = [[cell.strip() for cell in line.split("|")[2:4]] for line in table.splitlines()]
    preferred = {word: chosen for chosen, words in rows for word in words.split(", ") if word}
    assert preferred["보드"] == "게시판"
    # A word must begin there: the Korean for "keyboard" ends with the rejected word for "board".
    rejected = re.compile(rf"(?<![가-힣])({'|'.join(preferred)})")
    paths = [sorted(ROOT.glob(pattern)) for pattern in TEXTS]
    assert all(paths)
    found = [
        f"{path.relative_to(ROOT)}: write {preferred[word]}, not {word}"
        for matches in paths
        for path in matches
        for word in rejected.findall(path.read_text("utf-8"))
    ]
    assert not found, "\n".join(found)
