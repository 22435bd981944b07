"""Reads docs/exercises.md, does each exercise as a reader would, and checks that it shows what the page says.

The caller starts a board on a copy of the tree with `start_command`, and then calls `do_the_exercises`.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests
from board_cli.services import ROOT
from getting_started import COMPOSE, PYTHON
from waiting import wait_until

PAGE = "docs/exercises.md"
STEP = re.compile(
    r"""
      ^\|[ ]`(?P<compose>[^`]+)`[ ]\|[ ]`(?P<python>[^`]+)`[ ]\|$  # A table's row has a command for each way of running.
    | ^```(?:sh|diff)\n(?P<both>.*?)\n```                         # A block is for both.
    """,
    re.MULTILINE | re.DOTALL | re.VERBOSE,
)
COLUMNS = {COMPOSE: "compose", PYTHON: "python"}
NEW_FILE = "\n"  # What `parse_diff` returns as the former lines of a file that did not exist.
PRINTED_POSTS = 10_000
TIMEOUT_SECONDS = 120
ACCOUNT = {"name": "learner", "password": "long enough to keep"}


def steps_of(text: str, way: int) -> list[str]:
    """Return the commands and diffs for a reader of the column COMPOSE or PYTHON. A diff begins with "# " and its file."""
    return [match["both"] or match[COLUMNS[way]] for match in STEP.finditer(text)]


def sections(way: int, page: str = PAGE) -> list[list[str]]:
    """Return the steps of the page's introduction, and those of each section."""
    return [steps_of(section, way) for section in (ROOT / page).read_text("utf-8").split("\n## ")]


def start_command(way: int, page: str = PAGE) -> str:
    return sections(way, page)[0][0]


def is_diff(step: str) -> bool:
    return step.startswith("# ")


def parse_diff(diff: str) -> tuple[str, str, str]:
    """Return the file of a diff, the whole lines that it has before, and those that it has afterwards."""
    header, *lines = diff.splitlines()
    before = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("+"))
    after = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("-"))
    return header.removeprefix("# "), f"\n{before}", f"\n{after}"


def apply_diff(root: Path, diff: str) -> None:
    """Change the diff's file, or create it if the diff has only added lines."""
    name, before, after = parse_diff(diff)
    if before == NEW_FILE:
        assert not (root / name).exists(), diff
        (root / name).write_text(after.removeprefix("\n"), "utf-8")
        return
    text = (root / name).read_text("utf-8")
    assert text.count(before) == 1, diff
    (root / name).write_text(text.replace(before, after), "utf-8")


@dataclass
class Reader:
    """Somebody with a terminal, an editor and a browser."""

    way: int  # COMPOSE or PYTHON.
    root: Path  # The copy of the tree that the board runs.
    url: str  # The board's address, in place of http://localhost:8000.
    shell: Callable[[str], str]  # Runs a command in `root`, asserts that it succeeds, and returns its standard output.
    browser: requests.Session
    is_logged_in: bool = False

    def run(self, command: str) -> str:
        return self.shell(command.replace("localhost:8000", self.url))

    def get(self, path: str, language: str = "en") -> requests.Response:
        return self.browser.get(self.url + path, headers={"Accept-Language": language}, timeout=TIMEOUT_SECONDS)

    def submit(self, path: str, fields: dict[str, str], action: str | None = None) -> requests.Response:
        """Fill in the form of the page at `path`, and send it to `action`, or else to that page."""
        form = self.get(path).text
        assert [name for name in fields if f'name="{name}"' not in form] == []
        hidden = dict(re.findall(r'type="hidden"\s+name="(\w+)"\s+value="([^"]*)"', form))
        return self.browser.post(self.url + (action or path), hidden | fields, timeout=TIMEOUT_SECONDS)

    def log_in(self) -> None:
        """Sign up and log in, unless an earlier guide has done so."""
        if self.is_logged_in:
            return
        requests.post(f"{self.url}/v1/accounts", json=ACCOUNT, timeout=TIMEOUT_SECONDS).raise_for_status()
        assert self.submit("/login", ACCOUNT).history  # An accepted form redirects.
        self.is_logged_in = True

    def offsets(self, group: str) -> dict[str, int]:
        """Return the group's committed offset in each partition, by names such as "article-topic-0"."""
        rows = self._rows_of(group)
        return {f"{row['TOPIC']}-{row['PARTITION']}": int(row["COMMITTED-OFFSET"]) for row in rows}

    def has_lag(self, group: str) -> bool:
        return any(row["LAG"] != "0" for row in self._rows_of(group))

    def _rows_of(self, group: str) -> list[dict[str, str]]:
        command = "./board groups" if self.way == PYTHON else "docker compose run --rm board groups"
        header, *lines = self.run(command).splitlines()
        rows = [dict(zip(header.split(), line.split(), strict=False)) for line in lines if line.startswith(f"{group} ")]
        assert rows, lines
        return rows


def do_the_exercises(reader: Reader, posts: int = PRINTED_POSTS) -> None:
    """Do all that follows the board's start. `posts` replaces the size of the last exercise's load."""
    (_start, seed), score, dead_letter, rewind, (load,) = sections(reader.way)
    reader.run(seed)
    change_the_score(reader, *score)
    deliver_a_dead_letter(reader, *dead_letter)
    rewind_a_group(reader, *rewind)
    build_up_lag(reader, load.replace(str(PRINTED_POSTS), str(posts)), posts)
    for path in re.findall(r"<http://localhost:8000(\S+)>", (ROOT / PAGE).read_text("utf-8")):
        assert reader.get(path).ok, path


def change_the_score(reader: Reader, edit: str, rebuild: str, verify: str, curl: str) -> None:
    before = json.loads(reader.run(curl))
    offsets = reader.offsets("popular")
    apply_diff(reader.root, edit)
    _wait(lambda: "comments (×100)" in reader.get("/popular").text, "the new points on the page")

    assert reader.run(rebuild).startswith("rebuilt popular from ")
    items = _ranking(reader, before["date"])  # The date is given, because midnight may have passed.
    scores = [item["score"] for item in items]
    assert scores == [3 * item["like_count"] + 100 * item["comment_count"] + item["viewer_count"] for item in items]
    assert scores == sorted(scores, reverse=True)
    assert [item["article_id"] for item in items] != [item["article_id"] for item in before["items"]]
    assert reader.run(verify).endswith("no difference\n")
    assert reader.offsets("popular") == offsets

    name, original, edited = parse_diff(edit)
    path = reader.root / name
    path.write_text(path.read_text("utf-8").replace(edited, original), "utf-8")
    _wait(lambda: "comments (×2)" in reader.get("/popular").text, "the original points on the page")
    reader.run(rebuild)
    scores = [item["score"] for item in _ranking(reader, before["date"])]
    assert scores == sorted(scores, reverse=True)


def deliver_a_dead_letter(reader: Reader, staff: str, bug: str, logs: str, fix: str) -> None:
    page = "/console/dead-letters"
    reader.log_in()
    reader.run(staff)
    assignment = _last_assignment(reader.run(logs))
    apply_diff(reader.root, bug)
    _wait(lambda: _last_assignment(reader.run(logs)) not in (assignment, ""), "the worker with the bug")

    assert reader.submit("/b/free/new", {"board": "free", "title": "kingfisher", "content": "At the river"}).history
    _wait(lambda: "my bug" in reader.get(page).text, "the dead letter")
    _wait(lambda: "kingfisher" in reader.get("/b/free").text, "the post in the list")
    _wait(lambda: not reader.has_lag("search"), "the group to go on")
    assert reader.run(logs).count("ValueError: my bug") >= 3
    (letter,) = re.findall(rf'action="({page}/article-topic\.search\.dlt/[^"]+)"', reader.get(page).text)

    def retry() -> requests.Response:
        return reader.submit(page, {"action": "replay"}, letter)

    _wait(lambda: reader.get("/v1/search?q=kingfisher").ok, "the server with the bug")
    assert retry().status_code == 409
    assert reader.get("/v1/search?q=kingfisher").json()["items"] == []

    apply_diff(reader.root, fix)
    _wait(lambda: retry().ok, "a retry with the fixed handler")
    assert "There are no dead letters." in reader.get(page).text
    assert len(reader.get("/v1/search?q=kingfisher").json()["items"]) == 1


def rewind_a_group(reader: Reader, logs: str) -> None:
    page, reset_page = "/console/groups/popular", "/console/actions/reset/popular"
    assert reader.submit(page, {"start": "stop:popular"}, "/console/actions").history
    assert f'href="{reset_page}"' in reader.get(page).text
    _wait(lambda: '<span data-live="members"></span>' in reader.get(reset_page).text, "a group without members")
    before = reader.get("/v1/popular").json()
    offsets = reader.offsets("popular")
    assert sum(offsets.values()) > 0
    assert reader.submit(reset_page, {}).history
    assert reader.offsets("popular") == dict.fromkeys(offsets, 0)

    assert reader.submit(page, {"end": "stop:popular"}, "/console/actions").history
    _wait(lambda: not reader.has_lag("popular"), "the lag to go")
    assignment = _last_assignment(reader.run(logs))
    assert {partition: int(offset) for partition, offset in re.findall(r"(\S+) from (\d+)", assignment)} == offsets
    assert _ranking(reader, before["date"]) == before["items"]


def build_up_lag(reader: Reader, load: str, posts: int) -> None:
    groups = ("notification", "popular", "read-view", "search")
    before = {group: sum(reader.offsets(group).values()) for group in groups}
    assert f" {posts} posts" in reader.run(load).replace(",", "")
    for group in groups:
        assert sum(reader.offsets(group).values()) >= before[group] + posts


def _ranking(reader: Reader, day: str) -> list[dict[str, Any]]:
    return list(reader.get(f"/v1/popular?date={day}").json()["items"])


def _last_assignment(log: str) -> str:
    """Return the last line of a worker's log that names its partitions. Its time tells one start from the next."""
    lines = [line for line in log.splitlines() if re.search(r"assigned [\w-]+ from \d", line)]
    return lines[-1] if lines else ""


def _wait(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, what, TIMEOUT_SECONDS)
