"""Reads the commands of docs/getting-started.md, runs them as a reader would, and checks that they show what the page says.

Only the numbered sections are steps. In them, a table has a command for each way to run the board, and an `sh` block has
commands for both. The clone is replaced by this checkout, and the ports by those of the test's board.
"""

import json
import re
import subprocess
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from board_cli.services import ROOT
from waiting import wait_until

PAGE = "docs/getting-started.md"
# The columns of the page's tables.
COMPOSE, PYTHON = 1, 2
CLONE = "git clone URL board && cd board"
STEP = re.compile(r"^## \d+\. .*?(?=^## )", re.M | re.S)
ROW_OR_BLOCK = re.compile(r"^\| `([^`]+)` +\| `([^`]+)` +\|$|^```sh\n(?P<block>.*?)^```", re.M | re.S)
COMMAND_TIMEOUT_SECONDS = 600
SHOWN_TIMEOUT_SECONDS = 120


def lines_of(block: str) -> list[str]:
    """Return the commands of an `sh` block. A continued line stays a part of its command."""
    return [line.strip() for line in re.split(r"(?<!\\)\n", block.strip())]


def commands(way: int, page: str = PAGE) -> list[str]:
    """Return the commands that a reader of the column COMPOSE or PYTHON runs, in order."""
    steps = "".join(STEP.findall((ROOT / page).read_text("utf-8")))
    return [
        command
        for match in ROW_OR_BLOCK.finditer(steps)
        for command in (lines_of(match["block"]) if match["block"] else [match[way]])
    ]


def printed_output(page: str = PAGE) -> list[list[str]]:
    """Return the words of each line of the output of `groups`, as the page shows it."""
    (table,) = re.findall(r"^```text\n(GROUP .*?)^```", (ROOT / page).read_text("utf-8"), re.M | re.S)
    return [line.split() for line in table.splitlines()]


@dataclass
class Shell:
    """Runs the page's commands in the checkout. `urls` has the address of each service of the test's board."""

    environment: dict[str, str]
    urls: Mapping[str, str]

    def run(self, command: str) -> str:
        """Assert that the command succeeds, and return its standard output with unchanged line ends."""
        command = command.replace("localhost:8000/", f"localhost:{self.urls['web'].rpartition(':')[2]}/")
        done = subprocess.run(
            ["sh", "-ec", command],
            cwd=ROOT,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )
        assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout.decode()}{done.stderr.decode()}"
        return done.stdout.decode()


def use_the_board(shell: Shell, steps: list[str]) -> None:
    """Run and check the commands between the board's start and its stop."""
    seed, token, post, newest, popular, groups, load, drill, verify = steps
    assert "60 people, 400 posts" in shell.run(seed)

    shell.environment["TOKEN"] = shell.run(f'{token}\nprintf %s "$TOKEN"')
    assert re.fullmatch(r"[\w-]+\.[\w-]+\.[\w-]+", shell.environment["TOKEN"])
    written = json.loads(shell.run(post))
    assert written.get("title") == "Hello", written
    wait_until(lambda: json.loads(shell.run(newest))["items"][0]["id"] == written["id"], "the post", SHOWN_TIMEOUT_SECONDS)
    event = json.loads(shell.run(newest))["items"][0]["event"]
    assert event["topic"] == "article-topic"
    # The list is empty if the day has only just begun.
    assert set(json.loads(shell.run(popular))) == {"date", "items", "weights", "may_be_stale"}
    wait_until(lambda: _groups_have_read(shell.run(groups), event), "the groups' offsets", SHOWN_TIMEOUT_SECONDS)

    with ThreadPoolExecutor() as other_terminal:
        loading = other_terminal.submit(shell.run, load)
        drilled = shell.run(drill)
        assert "kill -9" in drilled and "\nconfirmed: " in drilled, drilled
        assert re.search(r"[1-9]\d* promises in the ledger", loading.result())
    verified = shell.run(verify)
    assert re.search(r" [1-9]\d* promises of the ledger", verified) and verified.endswith("no difference\n"), verified


def _groups_have_read(output: str, event: Mapping[str, int]) -> bool:
    """Assert that the output has the page's columns and rows, and return whether both groups have committed the event."""
    header, *rows = (line.split() for line in output.splitlines())
    printed_header, *printed_rows = printed_output()
    assert header[: len(printed_header)] == printed_header
    committed = {tuple(row[:3]): row[3] for row in rows}
    assert {tuple(row[:3]) for row in printed_rows} <= committed.keys()
    offsets = [committed[group, "article-topic", str(event["partition"])] for group in ("popular", "read-view")]
    return all(offset.isdigit() and int(offset) > event["offset"] for offset in offsets)
