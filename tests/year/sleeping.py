"""The scenarios of a laptop that sleeps: a board or a `test-cluster` is paused while it is in use, and must go on by itself."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import requests
from board_cli.deployment.purge_record import Record
from confluent_kafka import Consumer, KafkaException, Producer
from running_board import EmbeddedBoard
from waiting import wait_until
from year.clock import ShiftedClock
from year.club import Club
from year.operating import operated_board
from year.shifted import PURGE_TIMEOUT_SECONDS

# The year outlasts the brokers' certificates.
NIGHT, MONTH, YEAR = timedelta(hours=10), timedelta(days=35), timedelta(days=400)
# What happens while the processes are stopped. The first pause is real, and longer than a broker waits for its disk.
PAUSES: dict[str, Callable[[ShiftedClock], None]] = {
    "freeze": lambda clock: time.sleep(135),
    "frozen-night": lambda clock: clock.advance_both(NIGHT.total_seconds()),
    "night": lambda clock: clock.set(datetime.now(UTC) + NIGHT),
    "frozen-month": lambda clock: clock.advance_both(MONTH.total_seconds()),
    "month": lambda clock: clock.set(datetime.now(UTC) + MONTH),
    "frozen-year": lambda clock: clock.advance_both(YEAR.total_seconds()),
}
# The board mails no notification that is older than three days, so a mail that is under way need not survive these pauses.
LONG_PAUSES = ("frozen-month", "month", "frozen-year")
SLOW_DISK = {"BOARD_YEAR_FSYNC_SECONDS": "0.05"}
PROGRAM, TOPIC = Path(sys.executable).with_name("tinykraft"), "orders"


def _descendants(pid: int) -> list[int]:
    children = [int(child) for path in Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split()]
    return [pid, *(descendant for child in children for descendant in _descendants(child))]


def _pause(pids: Sequence[int], name: str, clock: ShiftedClock) -> None:
    print(f"{name}: pausing {len(pids)} processes", file=sys.stderr)
    try:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        time.sleep(1)
        PAUSES[name](clock)
    finally:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


@contextmanager
def _repeating(step: Callable[[], None]) -> Iterator[None]:
    """Run the step again and again in a thread, during the block."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(0.05):
            step()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def pause_a_board(directory: Path, clock: ShiftedClock, pauses: Sequence[str]) -> None:
    with operated_board(directory, directory / "curves.csv", wait_until, SLOW_DISK) as operator:
        board, club = operator.board, operator.club
        for name in pauses:
            pids = {process: state["pid"] for process, state in board.processes().items()}
            accepted = _pause_while_commenting(club, name, clock)
            began = time.monotonic()
            club.renew_sessions()
            club.wait_for_mail_about(club.use())
            print(f"{name}: a new post was mailed after {time.monotonic() - began:.0f} s", file=sys.stderr)
            for comment_id in accepted:
                board.made("comment", "GET", f"comments/{comment_id}")
            _wait_until_healthy(board)
            assert board.must("verify").endswith("no difference\n")
            assert {process: state["pid"] for process, state in board.processes().items()} == pids, board.logs()
        club.check_each_post_was_mailed_once(club.mailed_at_once)


def _pause_while_commenting(club: Club, name: str, clock: ShiftedClock) -> list[str]:
    """Return the ids of the comments that the board has accepted."""
    post, accepted = club.use(), []
    if name in LONG_PAUSES:
        club.wait_for_mail_about(post)

    def comment() -> None:
        # The request in flight may time out, and a month ends its session.
        with suppress(AssertionError, requests.RequestException):
            accepted.append(post.author.comment(post.id, "Good night"))

    with _repeating(comment):
        wait_until(lambda: len(accepted) >= 3, "comments before the pause")
        _pause(_descendants(club.board.supervisor_pid()), name, clock)
    return accepted


def _wait_until_healthy(board: EmbeddedBoard) -> None:
    """A purge that fell due during the pause has to succeed too."""
    purges = Record(board.layout.data)
    wait_until(lambda: not purges.is_due() and not purges.is_running(), "the purge", PURGE_TIMEOUT_SECONDS)
    wait_until(lambda: board.run("status").returncode == 0, "a board whose status is good")


class _Clients:
    """An idempotent producer and a member of a consumer group, which both live through all pauses."""

    def __init__(self, servers: str) -> None:
        self.acknowledged: set[bytes] = set()
        self.read: set[bytes] = set()
        self._count = 0
        common = {"bootstrap.servers": servers, "log_level": 2}
        self.producer = Producer({**common, "enable.idempotence": True})
        self.consumer = Consumer({**common, "group.id": "shop", "auto.offset.reset": "earliest"})
        self.consumer.subscribe([TOPIC])

    def write(self) -> None:
        self._count += 1
        self.producer.produce(
            TOPIC, b"%d" % self._count, on_delivery=lambda error, message: error or self.acknowledged.add(message.value())
        )
        self.producer.poll(0)

    def poll(self) -> None:
        self.read |= {message.value() for message in self.consumer.consume(1000, 0.05) if not message.error()}

    def wait_for_progress(self) -> None:
        """Wait until new records are acknowledged, and all acknowledged ones have been read."""
        count = self._count
        wait_until(lambda: any(int(value) > count + 20 for value in self.acknowledged.copy()), "new acknowledgements")
        expected = self.acknowledged.copy()
        wait_until(lambda: expected <= self.read, "that the group has read each acknowledged record")

    def has_committed(self) -> bool:
        with suppress(KafkaException):
            return bool(self.consumer.commit(asynchronous=False))
        return False


def pause_a_test_cluster(directory: Path, clock: ShiftedClock, pauses: Sequence[str]) -> None:
    command = [PROGRAM, "test-cluster", "--brokers", "3", "--topic", f"{TOPIC}:3"]
    environment = os.environ | SLOW_DISK | {"TMPDIR": str(directory)}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as cluster:
        clients = _Clients(json.loads(cluster.stdout.readline())["bootstrap_servers"])
        pids = _descendants(cluster.pid)
        with _repeating(clients.write), _repeating(clients.poll):
            clients.wait_for_progress()
            for name in pauses:
                _pause(pids, name, clock)
                began = time.monotonic()
                clients.wait_for_progress()
                print(f"{name}: new records were read after {time.monotonic() - began:.0f} s", file=sys.stderr)
                wait_until(clients.has_committed, "a commit")
                assert _descendants(cluster.pid) == pids, "a process has ended"
        clients.consumer.close()
        clients.producer.flush()
    assert cluster.returncode == 0


SUBJECTS = {"board": pause_a_board, "test-cluster": pause_a_test_cluster}
