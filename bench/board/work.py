"""`./board bench work`: compares the CPU time that a request costs the whole board with that of an earlier commit.

Both boards run side by side, and take turns. The requests come at a steady rate, and each figure is taken once that load has
begun, so it includes the relays, brokers and consumers. The idle board's use is subtracted from the cost of a request.
"""

import argparse
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count, cycle
from pathlib import Path

from board_cli.terminal import Terminal
from running_board import EmbeddedBoard

from bench.board.pages_post import TIMEOUT_SECONDS, guest_session, member_session
from bench.board.size import by_process
from bench.harness.usage import cpu_seconds
from bench.report import board_table, document
from bench.report.table import Figures

TITLE = "Work per request"
EARLIER, ROUNDS = "6741810c", 3
CHECKOUTS = document.ROOT / "dist" / "bench" / "checkouts"
KINDS, RATES = ("a post", "a comment", "a like", "a member's post page"), (4, 8)
WARM_UP_SECONDS, MEASURED_SECONDS, SLOW_SECONDS = 1.0, 4.0, 16.0
# The time until all processes are idle, and the length of the sample.
SETTLE_SECONDS, IDLE_SECONDS = 14, 12
POSTS, MEMBERS = 40, 6
SLOW = "the whole board at 1 request a second"
RATIO = f"CPU of {{}}, x {EARLIER}"
BOUNDS = {RATIO.format(f"{kind} at {rate} a second"): 0.6 for kind in KINDS for rate in RATES} | {RATIO.format(SLOW): 0.5}


class Board(EmbeddedBoard):
    """A board that runs the code of `checkout`, with members and with posts that have two comments each."""

    def __init__(self, checkout: Path, data: Path) -> None:
        # The periodic comparison between services would fall into one round of one side.
        super().__init__(data, environment={"BOARD_COMPARE_SECONDS": "86400"})
        self._checkout, self._session, self._numbers = checkout, guest_session(), {kind: count() for kind in KINDS}
        if checkout != document.ROOT:
            del self.environment["BOARD_VENV"]  # Its launcher installs an environment of its own.
        self.idle: Counter[str] = Counter()

    def command(self, command: str, *arguments: str) -> list[str]:
        return [str(self._checkout / "board"), *super().command(command, *arguments)[1:]]

    def fill(self) -> None:
        self._readers = [member_session(self) for _ in range(MEMBERS)]
        self._read, self._answered = ([self.post(by=number % MEMBERS)["id"] for number in range(POSTS)] for _ in range(2))
        for article_id in 2 * self._read:
            self.comment(article_id)

    def send(self, kind: str) -> None:
        """Send the next request of this kind. Every like changes something, and half of the pages are a member's first view."""
        number = next(self._numbers[kind])
        member, turn = number // POSTS % MEMBERS, number // (POSTS * MEMBERS)
        if kind == "a post":
            self._write("article", "POST", "articles", member, board_id="1", title=f"제목 {number}", content="본문 content")
        elif kind == "a comment":
            self._write("comment", "POST", "comments", member, article_id=self._answered[number % POSTS], content="댓글")
        elif kind == "a like":
            self._write("article", "DELETE" if turn % 2 else "PUT", f"articles/{self._answered[number % POSTS]}/likes/me", member)
        else:
            # Each member reads ten posts, and then the same ones again.
            block, place = divmod(number, 20)
            if block and block % (4 * MEMBERS) == 0 == place:
                self._readers = [member_session(self) for _ in range(MEMBERS)]
            url = f"{self.urls['web']}/a/{self._read[block % 4 * 10 + place % 10]}"
            self._readers[block // 4 % MEMBERS].get(url, timeout=TIMEOUT_SECONDS).raise_for_status()

    def _write(self, service: str, method: str, path: str, member: int, **body: str) -> None:
        url, headers = f"{self.urls[service]}/v1/{path}", {"Authorization": f"Bearer {self.person(member)[1]}"}
        self._session.request(method, url, json=body or None, headers=headers, timeout=TIMEOUT_SECONDS).raise_for_status()

    def cpu_ms(self) -> Counter[str]:
        """Return the CPU time so far, by process."""
        used = Counter({"supervisor": cpu_seconds([self.supervisor_pid()]) * 1000})
        for name, process in self.processes().items():
            used["brokers" if name in self.broker_names() else name] += cpu_seconds([process["pid"]]) * 1000
        return used


@contextmanager
def running(checkout: Path) -> Iterator[Board]:
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        board = Board(checkout, Path(directory))
        try:
            board.up()
            board.fill()
            yield board
        finally:
            board.down()
            board.reserved_ports.close()


def earlier_checkout() -> Path:
    """Return a checkout of EARLIER, which is kept for later runs."""
    checkout = CHECKOUTS / EARLIER
    if not (checkout / "board").exists():
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", document.ROOT, checkout], check=True)
        subprocess.run(["git", "checkout", "--quiet", EARLIER], cwd=checkout, check=True)
    return checkout


def under_load(board: Board, send: Callable[[], None], rate: int, seconds: float) -> Counter[str]:
    """Return each process's CPU time for one request in ms, including what it would use anyway."""
    began, warm_up, measured = time.monotonic(), round(WARM_UP_SECONDS * rate), round(seconds * rate)
    for number in range(warm_up + measured):
        if number == warm_up:
            before = board.cpu_ms()
        send()
        time.sleep(max(0.0, began + (number + 1) / rate - time.monotonic()))
    return Counter({name: used / measured for name, used in (board.cpu_ms() - before).items()})


def one_round(earlier: Board, present: Board) -> Figures:
    def request_cost(board: Board, kind: str, rate: int) -> Counter[str]:
        used = under_load(board, lambda: board.send(kind), rate, MEASURED_SECONDS)
        return Counter({name: ms - board.idle[name] / rate for name, ms in used.items()})

    def slow_cost(board: Board) -> Counter[str]:
        kinds = cycle(KINDS)
        return under_load(board, lambda: board.send(next(kinds)), 1, SLOW_SECONDS)

    boards = earlier, present
    costs = {
        f"{kind} at {rate} a second": [request_cost(board, kind, rate) for board in boards] for kind in KINDS for rate in RATES
    }
    figures: Figures = {}
    for name, (before, now) in (costs | {SLOW: [slow_cost(board) for board in boards]}).items():
        Terminal().say(f"{name}\n  {EARLIER}: {by_process(before)}\n  now: {by_process(now)}")
        figures |= {RATIO.format(name): now.total() / before.total(), f"CPU of {name}, ms": now.total()}
    return figures


def measure(rounds: int) -> list[Figures]:
    with running(earlier_checkout()) as earlier, running(document.ROOT) as present:
        time.sleep(SETTLE_SECONDS)
        before = {board.layout: board.cpu_ms() for board in (earlier, present)}
        time.sleep(IDLE_SECONDS)
        for board in (earlier, present):
            board.idle = Counter({name: ms / IDLE_SECONDS for name, ms in (board.cpu_ms() - before[board.layout]).items()})
        return [one_round(earlier, present) for _ in range(rounds)]


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board bench work", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="default %(default)s")
    parser.add_argument("--no-write", action="store_true", help="only print the results")
    options = parser.parse_args(argv)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    board_table.report(TITLE, board_table.rows(measure(options.rounds), BOUNDS), write=not options.no_write)
    return 0
