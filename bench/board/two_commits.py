"""The boards of benchmarks that compare commits: one runs this checkout's code, and the other that of an earlier commit."""

import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path

from running_board import EmbeddedBoard

from bench.board.pages_post import TIMEOUT_SECONDS, guest_session, member_session
from bench.harness.usage import cpu_seconds, process_tree
from bench.report import document

EARLIER = "6741810c"
CHECKOUTS = document.ROOT / "dist" / "bench" / "checkouts"
PYTHON = str(Path(sys.executable).resolve())  # Both sides use this interpreter, because builds of Python differ in speed.
KINDS = ("a post", "a comment", "a like", "a member's post page")
POSTS, MEMBERS = 40, 6
# The time until all processes are idle, and the length of a sample. A board that uses a tenth of a core is still at work.
SETTLE_SECONDS, IDLE_SECONDS, IDLE_MS_MAX, IDLE_SAMPLES_MAX = 14, 12, 100, 100


class Board(EmbeddedBoard):
    """A board that runs the code of `checkout`, with members and with posts that have two comments each."""

    def __init__(self, checkout: Path, data: Path) -> None:
        # The periodic comparison between services would fall into one round of one side.
        super().__init__(data, environment={"BOARD_COMPARE_SECONDS": "86400"})
        self.checkout, self._session, self._numbers = checkout, guest_session(), {kind: count() for kind in KINDS}
        if checkout != document.ROOT:
            del self.environment["BOARD_VENV"]  # Its launcher installs an environment of its own.
            self.environment["PYTHON"] = PYTHON
        self.idle: Counter[str] = Counter()  # The CPU time of each process in ms per second, while nobody uses the board.

    def command(self, command: str, *arguments: str) -> list[str]:
        return [str(self.checkout / "board"), *super().command(command, *arguments)[1:]]

    def upgrade(self) -> None:
        self.down()
        self.checkout, self.environment["BOARD_VENV"] = document.ROOT, sys.prefix
        self.up()

    def wait_until_idle(self) -> None:
        """Wait for background work, such as the rebuild of a projection, and then measure `idle`."""
        time.sleep(SETTLE_SECONDS)
        for _ in range(IDLE_SAMPLES_MAX):
            before = self.cpu_ms()
            time.sleep(IDLE_SECONDS)
            self.idle = Counter({name: ms / IDLE_SECONDS for name, ms in (self.cpu_ms() - before).items()})
            if self.idle.total() < IDLE_MS_MAX:
                return
        raise AssertionError(f"the board does not become idle: {self.idle}")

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
            used["brokers" if name in self.broker_names() else name] += cpu_seconds(process_tree(process["pid"])) * 1000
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


def earlier_checkout(commit: str = EARLIER) -> Path:
    """Return a checkout of the commit, which is kept for later runs."""
    checkout = CHECKOUTS / commit
    if not (checkout / "board").exists():
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", document.ROOT, checkout], check=True)
        subprocess.run(["git", "checkout", "--quiet", commit], cwd=checkout, check=True)
    return checkout
