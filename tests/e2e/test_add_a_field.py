"""The steps of docs/add-a-field.md, applied to a copy of the source: they work, and a test notices each one that is skipped.

The guide adds a `subtitle` to posts. Each of its steps has diffs or shell commands, and names the test that fails if the step is
left out. `EmbeddedBoard` runs the whole application: `ask` sends a REST request to a service, and `page` returns HTML.
"""

import re
import shutil
import site
import subprocess
import sys
import sysconfig
import venv
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

import pytest
import requests
from board_cli.services import ROOT
from running_board import ANSWER_TIMEOUT_SECONDS, COMMAND_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

GUIDE = (ROOT / "docs/add-a-field.md").read_text("utf-8")
# The packages that the guide changes.
MEMBERS = ("libs/events", "services/article", "services/read-view", "services/search", "services/web")


@dataclass(frozen=True)
class Step:
    """A numbered section of the guide: its listings as (language, text), and the test that it names."""

    title: str
    listings: list[tuple[str, str]]
    test: str


# A step is a section with a heading like "## 3. Title". Its listings are the fenced `diff` and `sh` blocks.
STEPS = [
    Step(title, re.findall(r"^```(diff|sh)\n(.*?)^```", text, re.M | re.S), re.findall(r"Test: `(.*?)`", text)[0])
    for title, text in re.findall(r"^## (\d+\. [^\n]*)\n(.*?)(?=^## )", GUIDE, re.M | re.S)
]


class Copy:
    """The packages that the guide changes, with a `.venv` that imports them from here and everything else from the real one."""

    def __init__(self, root: Path) -> None:
        self.root, self.python = root, str(root / ".venv/bin/python")
        for member in MEMBERS:
            shutil.copytree(ROOT / member, root / member, ignore=shutil.ignore_patterns("tests", "*.egg-info", ".*cache"))
        shutil.copy(ROOT / "LICENSE", root)
        venv.create(root / ".venv", symlinks=True)
        # The board looks for its programs beside its Python.
        for program in Path(sys.executable).parent.iterdir():
            if not (link := root / ".venv/bin" / program.name).exists():
                link.symlink_to(program)
        lines = [str(root / member / "src") for member in MEMBERS]
        lines += [f"import site; site.addsitedir({directory!r})" for directory in site.getsitepackages()]
        Path(sysconfig.get_path("purelib", "venv", {"base": root / ".venv"}), "copy.pth").write_text("\n".join(lines))

    def apply(self, steps: Iterable[Step]) -> None:
        for language, text in (listing for step in steps for listing in step.listings):
            if language == "sh":
                environment = {"PATH": "/usr/bin:/bin", "TMPDIR": str(self.root)}
                subprocess.run(text, shell=True, cwd=self.root, env=environment, check=True, timeout=COMMAND_TIMEOUT_SECONDS)
            else:
                path, before, after = parse_diff(text)
                (self.root / path).write_text((self.root / path).read_text("utf-8").replace(before, after), "utf-8")

    def changed_files(self) -> list[Path]:
        files = (path for member in MEMBERS for path in (self.root / member).rglob("*") if path.is_file())
        names = (path.relative_to(self.root) for path in files if path.suffix != ".pyc")
        return [
            name for name in names if not (ROOT / name).exists() or (ROOT / name).read_bytes() != (self.root / name).read_bytes()
        ]

    def failing(self, tests: Iterable[str]) -> set[str]:
        """Run these tests of the checkout on the copy's code, one process for each package, and return those that fail."""
        failed = set()
        for _, group in groupby(sorted(set(tests)), lambda test: test.partition("/tests/")[0]):
            command = [self.python, "-m", "pytest", "-q", "--tb=line", "-p", "no:cacheprovider", "-k", "not postgresql", *group]
            done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False)
            assert done.returncode in (0, 1) and not re.search("^ERROR ", done.stdout, re.M), done.stdout + done.stderr
            failed |= set(re.findall(r"^FAILED ([^\s\[]+)", done.stdout, re.M))
        return failed


class BoardOfCopy(EmbeddedBoard):
    """The application, running the changed code of the copy."""

    def __init__(self, copy: Copy) -> None:
        super().__init__(copy.root / "data", brokers=1)
        self._python = copy.python

    def command(self, command: str, *arguments: str) -> list[str]:
        return [self._python, "-P", "-m", "board_cli", *super().command(command, *arguments)[1:]]


def parse_diff(text: str) -> tuple[str, str, str]:
    """Return the file of a listing, the lines that it has before, and those that it has afterwards."""
    header, *lines = text.splitlines()
    # The text before has all lines but the "+" ones, and the text after all but the "-" ones.
    before, after = ("\n" + "".join(f"{line[1:]}\n" for line in lines if line[0] != other) for other in "+-")
    return header.removeprefix("# "), before, after


@pytest.mark.quick
def test_every_diff_of_the_guide_matches_one_place_and_every_path_exists() -> None:
    diffs = [parse_diff(text) for step in STEPS for language, text in step.listings if language == "diff"]
    assert (len(STEPS), len(diffs)) == (11, 14)
    assert [(path, before) for path, before, _ in diffs if (ROOT / path).read_text("utf-8").count(before) != 1] == []
    assert [path for path in re.findall(r"`((?:libs|services)/[^`:]+)", GUIDE) if not (ROOT / path).exists()] == []


def test_the_subtitle_is_posted_shown_found_exported_and_erased(tmp_path: Path) -> None:
    copy = Copy(tmp_path)
    copy.apply(STEPS)
    assert len(copy.changed_files()) == 13
    board = BoardOfCopy(copy)
    try:
        board.up()
        with requests.Session() as browser:
            use_the_subtitle(board, browser)
    finally:
        board.down()


def use_the_subtitle(board: EmbeddedBoard, browser: requests.Session) -> None:
    def send(path: str, **fields: str) -> requests.Response:
        url = board.urls["web"] + path
        form = browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text
        assert [name for name in fields if f'name="{name}"' not in form] == []
        hidden = dict(re.findall(r'type="hidden"\s+name="(\w+)"\s+value="([^"]*)"', form))
        response = browser.post(url, hidden | fields, timeout=ANSWER_TIMEOUT_SECONDS)
        assert response.history, response.text  # An accepted form redirects.
        return response

    def found(word: str) -> list[str]:
        response = board.ask("search", "GET", "search", q=word)
        return [item["excerpt"]["text"] for item in response.json()["items"]] if response.ok else ["unavailable"]

    account = {"name": "minji", "password": "long enough to keep"}
    token = {"Authorization": f"Bearer {board.ask('web', 'POST', 'accounts', account).json()['token']}"}
    send("/login", **account)
    posted = send("/b/free/new", board="free", title="Birds", subtitle="the kingfisher", content="At the river")
    article_id = posted.url.rpartition("/")[2]
    assert "the kingfisher" in posted.text
    wait_until(lambda: "the kingfisher" in board.page("/b/free"), "the subtitle in the list")
    wait_until(lambda: found("kingfisher") == ["the kingfisher At the river"], "the subtitle in the index")

    assert "the heron" in send(f"/a/{article_id}/edit", title="Birds", subtitle="the heron", content="At the river").text
    wait_until(lambda: (found("kingfisher"), found("heron")) == ([], ["the heron At the river"]), "the edit in the index")
    exported = board.ask("web", "GET", "accounts/me/data", headers=token).json()
    assert [post["subtitle"] for post in exported["posts"]] == ["the heron"]

    # With somebody else's comment below it, the post's row stays, and only its texts are erased.
    board.comment(article_id)
    send(f"/a/{article_id}/delete")
    assert board.ask("article", "GET", f"articles/{article_id}").json()["subtitle"] == ""
    wait_until(lambda: found("heron") == [], "the subtitle to leave the index")
    wait_until(lambda: "heron" not in board.page("/b/free") + board.page(f"/a/{article_id}"), "the subtitle to leave the pages")


def test_after_the_declaration_a_test_fails_for_each_other_step(tmp_path: Path) -> None:
    """With only step 1 applied, which declares the field, the test of each later step must fail.

    The last step (translation) is tested below instead, because a label needs a translation only once the form has it.
    """
    copy = Copy(tmp_path)
    copy.apply(STEPS[:1])
    tests = {step.test for step in STEPS[1:-1]}
    assert len(tests) == len(STEPS) - 2
    assert copy.failing(tests) == tests


@pytest.mark.soak
@pytest.mark.parametrize("skipped", [STEPS[0], STEPS[-1]], ids=lambda step: step.title)
def test_a_test_fails_when_one_step_is_skipped(tmp_path: Path, skipped: Step) -> None:
    """The test above checks the steps between these two."""
    copy = Copy(tmp_path)
    copy.apply(step for step in STEPS if step is not skipped)
    assert copy.failing([skipped.test]) == {skipped.test}


@pytest.mark.soak
def test_no_test_named_by_the_guide_fails_after_all_steps(tmp_path: Path) -> None:
    copy = Copy(tmp_path)
    copy.apply(STEPS)
    assert copy.failing(step.test.partition("::")[0] for step in STEPS) == set()
