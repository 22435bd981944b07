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

from board_lessons.events import Event, Kind
from confluent_kafka import KafkaException
from tinykraft_cluster.values import Cluster

from board_cli.drills import labels, playground, texts, worker
from board_cli.drills.direct import Writer
from board_cli.drills.drill import SHORT_SECONDS, Drill, Facts, Outcome
from board_cli.drills.step_events import ORDERS_LOG
from board_cli.drills.tail import Place, Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM

PLAIN = "x"  # The value of the record that is written without a transaction.
ALL_SIX, EACH_ONCE, NONE = range(3)  # Indexes of the answers in `board_lessons.drills`. ALL_SIX: the orders of both workers.


@dataclass(frozen=True)
class Seen:
    """The partition's last stable offset and end offset, and the values that each isolation level reads."""

    stable: int
    end: int
    uncommitted: tuple[str, ...]
    committed: tuple[str, ...]


_NOTHING_SEEN = Seen(0, 0, (), ())


def worker_dies(drill: Drill) -> Outcome:
    """Read the partition while the transaction is open, after its abort, and after the successor's commit."""
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure_orders(servers)
    place = topic, 0
    with _abort_on_error(servers):
        first_offset = _write_and_die(drill, topic)
        # The open transaction also hides this later, non-transactional record from read_committed consumers.
        if Writer(servers, topic).write(PLAIN.encode()) is None:
            raise CliError(f"{topic} did not take a record within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
        drill.report(texts.PLAIN_WRITTEN, value=PLAIN)
        while_open = _observe(drill, place, first_offset, end=first_offset + len(worker.ORDERS) + 1)  # Plus PLAIN.
        drill.report(texts.WORKER_REPLACED)
        successor = worker.take_over(servers)  # Fences the dead worker, which aborts its transaction.
        drill.picture.draw(Event(ORDERS_LOG, Kind.WAITING), Event(ORDERS_LOG, Kind.NOTE, labels.ABORTED))
        # The abort marker takes one offset.
        after_abort = _observe(drill, place, first_offset, end=while_open.end + 1, before=while_open)
        retry_offset = worker.write_orders(successor, topic)
        successor.commit_transaction(worker.TIMEOUT_SECONDS)
    drill.report(texts.ORDERS_COMMITTED, orders=" ".join(worker.ORDERS))
    final_end = retry_offset + len(worker.ORDERS) + 1  # Plus the commit marker.
    in_the_end = _observe(drill, place, first_offset, end=final_end, before=after_abort)
    return judge(first_offset, while_open, in_the_end)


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
def _abort_on_error(bootstrap_servers: str) -> Iterator[None]:
    try:
        yield
    except BaseException:
        with suppress(KafkaException):  # A failure of this cleanup must not hide the original error.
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


def _observe(drill: Drill, place: Place, first: int, *, end: int, before: Seen = _NOTHING_SEEN) -> Seen:
    """Wait until the log has reached `end`, because markers are written asynchronously. Then read it with both isolations."""

    def has_reached(snapshot: Cluster) -> bool:
        partition = snapshot.partitions.get(place)
        return partition is not None and partition.last_stable is not None and (partition.log_end or 0) >= end

    partition = drill.view.watch(has_reached, SHORT_SECONDS, f"{place[0]} has reached offset {end}").partitions[place]
    assert partition.last_stable is not None and partition.log_end is not None
    drill.report(texts.STABLE, stable=partition.last_stable, end=partition.log_end)
    uncommitted = _read(drill, place, first, "read_uncommitted", known=len(before.uncommitted))
    committed = _read(drill, place, first, "read_committed", known=len(before.committed))
    drill.linger()  # Pauses if a user follows the drill on a web page.
    return Seen(partition.last_stable, partition.log_end, uncommitted, committed)


def _read(drill: Drill, place: Place, first: int, isolation: str, *, known: int) -> tuple[str, ...]:
    """Read the values from offset `first` on. With read_committed, the partition ends at the last stable offset.

    The first `known` values are not reported again, because they would look like duplicates.
    """
    with Tail(drill.layout.bootstrap_servers, {place: first}, isolation=isolation) as tail:
        if not tail.read_to_the_end(SHORT_SECONDS):
            raise CliError(f"{place[0]} cannot be read within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    values = tuple(record.value.decode(errors="replace") for record in tail.records)
    drill.report(texts.READER_SAW, isolation=isolation, values=_listed(values[known:]))
    return values


def _listed(values: tuple[str, ...]) -> str:
    return " ".join(values) or "–"
