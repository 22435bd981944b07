"""The drill (failure experiment) that kills a producer in an open transaction, and compares both isolation levels.

A worker writes the orders A, B and C and dies; its successor writes them again and commits. The quiz question is which orders a
read_committed consumer sees. The result is `Outcome(index of the answer, whether the lesson's statement holds, measurements)`. A
failing drill aborts the transaction. If the drill itself is killed, the next run or the transaction's timeout aborts it.
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from confluent_kafka import KafkaException
from tinykraft_cluster.values import Cluster

from board_cli.drills import playground, texts, worker
from board_cli.drills.direct import Writer
from board_cli.drills.drill import SHORT_SECONDS, Drill, Facts, Outcome
from board_cli.drills.tail import Place, Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM

PLAIN = "x"  # The value of the record that is written without a transaction.
ALL_SIX, EACH_ONCE, NONE = range(3)  # Indexes of the answers in `board_lessons.drills`.


@dataclass(frozen=True)
class Seen:
    """The partition's last stable offset and end offset, and the values that each isolation level reads."""

    stable: int
    end: int
    uncommitted: tuple[str, ...]
    committed: tuple[str, ...]


def worker_dies(drill: Drill) -> Outcome:
    servers, orders = drill.layout.bootstrap_servers, " ".join(worker.ORDERS)
    topic = playground.ensure_orders(servers)
    place = topic, 0
    with _nothing_left_open(servers):
        first = _write_and_die(drill, topic)
        if Writer(servers, topic).write(PLAIN.encode()) is None:
            raise CliError(f"{topic} did not take a record within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
        drill.report(texts.PLAIN_WRITTEN, value=PLAIN)
        while_open = _see(drill, place, first, end=first + len(worker.ORDERS) + 1)
        drill.report(texts.WORKER_REPLACED)
        successor = worker.take_over(servers)  # Fences the dead worker, which aborts its transaction.
        _see(drill, place, first, end=while_open.end + 1)  # The abort marker takes one offset.
        again = worker.write_orders(successor, topic)
        successor.commit_transaction(worker.TIMEOUT_SECONDS)
    drill.report(texts.ORDERS_COMMITTED, orders=orders)
    return judge(first, while_open, _see(drill, place, first, end=again + len(worker.ORDERS) + 1))


def judge(first: int, while_open: Seen, in_the_end: Seen) -> Outcome:
    """Build the outcome from the two observations. `first` is the offset of the dead worker's first order."""
    orders = tuple(value for value in in_the_end.committed if value != PLAIN)
    answer = {worker.ORDERS * 2: ALL_SIX, worker.ORDERS: EACH_ONCE, (): NONE}.get(orders)
    was_held = while_open.stable == first and not while_open.committed  # The open transaction held read_committed back.
    facts: Facts = {
        "stable_while_open": while_open.stable,
        "end_while_open": while_open.end,
        "uncommitted_while_open": _listed(while_open.uncommitted),
        "committed_while_open": _listed(while_open.committed),
        "stable_in_the_end": in_the_end.stable,
        "uncommitted_in_the_end": _listed(in_the_end.uncommitted),
        "committed_in_the_end": _listed(in_the_end.committed),
    }
    return Outcome(answer, answer == EACH_ONCE and was_held and in_the_end.stable == in_the_end.end, facts)


@contextmanager
def _nothing_left_open(bootstrap_servers: str) -> Iterator[None]:
    try:
        yield
    except BaseException:
        # A failure of this cleanup must not hide the original error.
        with suppress(KafkaException):
            worker.take_over(bootstrap_servers)
        raise


def _write_and_die(drill: Drill, topic: str) -> int:
    """Start a worker, kill it once it has written its orders, and return the offset of the first."""
    command = (sys.executable, "-P", "-m", worker.__name__, drill.layout.bootstrap_servers, topic, drill.layout.client_file())
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            line = process.stdout.readline().strip()
            if not line.isdigit():
                raise CliError(f"the worker could not write in a transaction: {line or 'it has ended'}; see {PROGRAM} status")
            drill.report(texts.ORDERS_WRITTEN, orders=" ".join(worker.ORDERS))
            drill.report(texts.KILL, name=worker.TRANSACTIONAL_ID, pid=process.pid)
        finally:
            process.kill()
    return int(line)


def _see(drill: Drill, place: Place, first: int, *, end: int) -> Seen:
    """Wait until the log has reached `end`, and read it. Transaction markers are written after the producer's response."""

    def has_reached(snapshot: Cluster) -> bool:
        found = snapshot.partitions.get(place)
        return found is not None and found.last_stable is not None and (found.log_end or 0) >= end

    found = drill.view.watch(has_reached, SHORT_SECONDS, f"{place[0]} has reached offset {end}").partitions[place]
    assert found.last_stable is not None and found.log_end is not None
    drill.report(texts.STABLE, stable=found.last_stable, end=found.log_end)
    uncommitted, committed = (_read(drill, place, first, isolation) for isolation in ("read_uncommitted", "read_committed"))
    drill.linger()
    return Seen(found.last_stable, found.log_end, uncommitted, committed)


def _read(drill: Drill, place: Place, first: int, isolation: str) -> tuple[str, ...]:
    """Read the values from offset `first` on. With read_committed, the partition ends at the last stable offset."""
    with Tail(drill.layout.bootstrap_servers, {place: first}, isolation=isolation) as tail:
        if not tail.read_to_the_end(SHORT_SECONDS):
            raise CliError(f"{place[0]} cannot be read within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    values = tuple(record.value.decode(errors="replace") for record in tail.records)
    drill.report(texts.READER_SAW, isolation=isolation, values=_listed(values))
    return values


def _listed(values: tuple[str, ...]) -> str:
    return " ".join(values) or "–"
