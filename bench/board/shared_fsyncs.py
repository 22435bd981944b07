"""`./board bench slow-disk`: counts the fsyncs for each event of a board and of Celery, and times both on slower disks.

Each load runs in turn with the brokers' fsync, which is the default, and without it. The databases and Valkey fsync either way.
"""

import argparse
import itertools
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from board_cli.terminal import Terminal
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from bench.board import pipeline
from bench.board.pipeline_load import GROUPS, LoadedBoard
from bench.broker import tasks
from bench.harness.http_load import CONNECTIONS
from bench.harness.slow_disk import SlowDisk, slow_disk
from bench.report import board_table, document, table
from bench.report.board_table import AtLeast
from bench.report.table import Figures

NEVER = str(2**63 - 1)  # Kafka's default of `flush.messages`.
BROKERS, DATABASES, VALKEY = "each broker", "the databases", "Valkey"
SPEED, FSYNCS = "speed, x that without the brokers' fsync", "fsyncs per event in {}"
SPEED_MIN = 0.9
COUNTDOWN_SECONDS = 3
# A load prepares itself, and does its work within the context manager that it is given. It returns its number of events.
Measured = Callable[[], AbstractContextManager[None]]
Load = Callable[[Measured, int], int]


def writes(side: LoadedBoard, measured: Measured, count: int) -> int:
    events = side.published() + count
    with measured():
        side.write_mixed(count)
        side.wait_for_groups(events)
    return count


def hot_post(side: LoadedBoard, measured: Measured, count: int) -> int:
    """Let many members view one post, comment on it, and like it or take their like back. Views are not counted as events."""
    board, turns = side.board, max(1, count // (2 * CONNECTIONS))
    events = side.published() + 1
    article_id = side.post(0)
    side.wait_for_groups(events)
    for member in range(CONNECTIONS):
        board.person(member)

    def take_part(member: int) -> None:
        for turn in range(turns):
            board.page(f"/a/{article_id}")
            board.made("comment", "POST", "comments", {"article_id": article_id, "content": f"댓글 {turn}"}, by=member)
            board.like(article_id, member, "DELETE" if turn % 2 else "PUT")

    written = 2 * turns * CONNECTIONS
    with measured(), ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(take_part, range(CONNECTIONS)))
        side.wait_for_groups(events + written)
    return written


def catch_up(side: LoadedBoard, measured: Measured, count: int) -> int:
    """Let all groups, those with an inbox and those with a projection, read a backlog at once."""
    events = side.published() + count
    with side.unsupervised(), ExitStack() as pause:
        pause.enter_context(side.board.stopped(*(f"{group} worker" for group in GROUPS)))
        side.write_mixed(count)
        side.wait_for_relays(events)
        with measured():
            pause.close()
            side.wait_for_groups(events)
    return count


def seed(side: LoadedBoard, measured: Measured, count: int) -> int:
    events_before = side.published()
    with measured():
        side.board.must("seed", "--small")
    return side.published() - events_before


def sending(side: tasks.Side, measured: Measured, count: int) -> int:
    with measured():
        journal = side.send_from_threads(count, CONNECTIONS, queue="backlog")
    side.drain(journal, count)
    return count


def draining(side: tasks.Side, measured: Measured, count: int) -> int:
    journal = side.send_from_threads(count, CONNECTIONS, queue="backlog")
    with measured():
        side.drain(journal, count)
    return count


def countdowns(side: tasks.Side, measured: Measured, count: int) -> int:
    with measured():
        tasks.starts(side.send_from_threads(count, CONNECTIONS, countdown=COUNTDOWN_SECONDS), count)
    return count


BOARD_LOADS = {"writes": writes, "hot-post": hot_post, "catch-up": catch_up, "seed": seed}
CELERY_LOADS = {"celery-send": sending, "celery-drain": draining, "celery-countdown": countdowns}
LOADS = [*BOARD_LOADS, *CELERY_LOADS]
# On average at least two events share a broker's fsync. A task with a countdown is stored twice: while it waits, and when due.
FSYNCS_MAX = dict.fromkeys(LOADS, 0.5) | {"celery-countdown": 1.0}


@dataclass(frozen=True)
class System:
    """Running servers. `stores` names the processes of the brokers and of Valkey, by id. All others count as databases."""

    bootstrap_servers: str
    stores: dict[int, str]
    loads: dict[str, Load]

    def set_fsync(self, *, is_on: bool) -> None:
        """Switch the fsync of all topics, including the internal ones."""
        admin = AdminClient({"bootstrap.servers": self.bootstrap_servers, "log_level": 0})
        entry = ConfigEntry("flush.messages", "1" if is_on else NEVER, incremental_operation=AlterConfigOpType.SET)
        topics = [ConfigResource(ResourceType.TOPIC, name, incremental_configs=[entry]) for name in admin.list_topics().topics]
        for changed in admin.incremental_alter_configs(topics).values():
            changed.result()


@contextmanager
def _board(disk: SlowDisk) -> Iterator[System]:
    with pipeline.running(document.ROOT, "sqlite") as side:
        board = side.board
        disk.verify_preloaded(process["pid"] for process in board.processes().values())
        stores = {board.pid(name): BROKERS for name in board.broker_names()} | {board.pid("valkey"): VALKEY}
        yield System(board.bootstrap_servers, stores, {name: partial(load, side) for name, load in BOARD_LOADS.items()})


@contextmanager
def _celery(disk: SlowDisk) -> Iterator[System]:
    with tasks.our_side() as (broker, side):
        disk.verify_preloaded([broker.pid])
        loads = {name: partial(load, side) for name, load in CELERY_LOADS.items()}
        yield System(broker.bootstrap_servers, {broker.pid: BROKERS}, loads)


def _run(system: System, load: Load, count: int, disk: SlowDisk, delay_ms: float) -> tuple[float, Figures]:
    """Return a load's events per second, and the fsyncs per event in each kind of store."""
    fsyncs: Counter[str] = Counter()
    seconds = 0.0

    @contextmanager
    def measured() -> Iterator[None]:
        nonlocal seconds
        with disk.delayed(delay_ms), disk.listed_calls() as calls:
            began = time.monotonic()
            yield
            seconds = time.monotonic() - began
        fsyncs.update(system.stores.get(call.pid, DATABASES) for call in calls)

    events = load(measured, count)
    processes = Counter(system.stores.values())
    stores = (BROKERS, DATABASES, VALKEY) if VALKEY in processes else (BROKERS,)
    return events / seconds, {FSYNCS.format(store): fsyncs[store] / max(1, processes[store]) / events for store in stores}


def _compare(system: System, run: Callable[[], tuple[float, Figures]], number: int) -> Figures:
    """Run a load with and without the brokers' fsync. The order alternates, because the board grows with each run."""
    results = {}
    for is_on in (False, True) if number % 2 else (True, False):
        system.set_fsync(is_on=is_on)
        results[is_on] = run()
    (rate, fsyncs), (rate_without, fsyncs_without) = results[True], results[False]
    without = {FSYNCS.format(f"{BROKERS} without fsync"): fsyncs_without[FSYNCS.format(BROKERS)]}
    return {"events per s": rate, SPEED: rate / rate_without} | fsyncs | without


def _name(load: str, delay_ms: float, figure: str) -> str:
    return f"{load}, +{delay_ms:g} ms: {figure}"


def measure(options: argparse.Namespace) -> Iterator[Figures]:
    for start, loads, count in ((_board, BOARD_LOADS, options.writes), (_celery, CELERY_LOADS, options.tasks)):
        if not (names := [name for name in loads if name in options.only]):
            continue
        with slow_disk() as disk, start(disk) as system:
            for name in names:
                run = partial(_run, system, system.loads[name])
                run(pipeline.WARM_UP_WRITES, disk, 0)  # It also creates the load's topics.
                for delay_ms, number in itertools.product(options.fsync_ms, range(options.rounds)):
                    figures = _compare(system, partial(run, count, disk, delay_ms), number)
                    Terminal().say(_name(name, delay_ms, "; ".join(f"{figure} {value:.2f}" for figure, value in figures.items())))
                    yield {_name(name, delay_ms, figure): value for figure, value in figures.items()}


def bounds(options: argparse.Namespace) -> dict[str, float]:
    """Return the goals. On a fast disk an fsync ends before the next event comes, so only slow ones have to be shared."""
    speeds = {_name("writes", delay_ms, SPEED): AtLeast(SPEED_MIN) for delay_ms in options.fsync_ms}
    slow = itertools.product(LOADS, filter(None, options.fsync_ms))
    return speeds | {_name(load, delay_ms, FSYNCS.format(BROKERS)): FSYNCS_MAX[load] for load, delay_ms in slow}


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench slow-disk", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=LOADS, help="measure only these loads")
    parser.add_argument(
        "--fsync-ms", type=float, nargs="+", default=[0, 2, 10], metavar="MS", help="added to every fsync (default 0 2 10)"
    )
    parser.add_argument("--rounds", type=int, default=3, help="default %(default)s")
    parser.add_argument("--writes", type=int, default=1500, help="in each run of the board's loads; default %(default)s")
    parser.add_argument("--tasks", type=int, default=2000, help="in each run of Celery's loads; default %(default)s")
    return parser.parse_args(argv)


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows(list(measure(options)), bounds(options))
    table.show(board_table.HEADER, rows)
    return int(any(row[-1] == table.MISSED for row in rows))
