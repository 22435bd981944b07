"""`./board bench pipeline`: the cost of carrying events from the writers to the consumer groups, beside release 1.2.0.

Both boards run side by side and take turns, first on SQLite and then on PostgreSQL. Each measurement is a function that takes one
board and returns its figures.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from board_cli.services import SERVICES
from board_cli.terminal import Terminal

from bench.board.pipeline_load import GROUPS, LoadedBoard
from bench.board.postgresql_board import postgresql_board
from bench.board.size import by_process
from bench.board.two_commits import CHECKOUTS, PYTHON, Board, earlier_checkout
from bench.harness.http_load import saturate
from bench.harness.usage import process_trees, proportional_mb
from bench.report import board_table, document, table
from bench.report.board_table import AtLeast
from bench.report.table import Figures

TITLE = "The event pipeline"
RELEASE = "ca077edd"
HERE = Path(__file__).parent
DATABASES = {"sqlite": "", "postgresql": "PostgreSQL: "}  # Each has the prefix of its rows.
PEERS = {"bare": "a bare confluent-kafka loop", "quix": "Quix Streams"}
# A write counts as applied when all groups have committed it, so they commit more often than by default.
ENVIRONMENT = {"BOARD_COMMIT_INTERVAL_MS": "500"}
WARM_UP_WRITES = 90
IDLE_SECONDS = 24  # An idle worker polls every 12 seconds, so each sample has the same number of polls.
READ_SECONDS = 2
# A round of the light load has this many short turns for each board, so that a slow minute of the machine affects both alike.
LIGHT_TURNS = 4
GOALS = {
    "writes applied by all groups": AtLeast(1.3),
    "CPU of a write at saturation": 0.7,
    "popular's CPU to catch up": 0.3,
    "read-view's CPU to catch up": 0.35,
    "notification's CPU to catch up": 0.55,
    "search's CPU to catch up": 1,
    "a hot post's CPU in the relay and the brokers": 0.15,
    "a hot post's CPU in notification": 0.4,
    "seed": 0.55,
    "until a single post is listed": 1,
    "until a post is listed at 10 posts a second": 1,
    "reads of a list": AtLeast(1),
    "memory": 1,
    "idle CPU": 1,
}
BOUNDS = {f"{name}, x {RELEASE}": bound for name, bound in GOALS.items()}


def saturation(side: LoadedBoard, writes: int) -> Figures:
    """Send mixed writes as fast as possible, and meanwhile see twice a second how long a post takes to be listed."""
    events = side.published() + writes
    delays = []
    cpu_before, began = side.cpu(), time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(side.write_mixed, writes)
        while not delays or not writing.done():
            time.sleep(0.5)
            delays.append(side.listing_delay_ms())
        writing.result()
    side.wait_for_groups(events + len(delays))
    seconds, used = time.monotonic() - began, side.cpu() - cpu_before
    applied = writes + len(delays)
    cost_ms = Counter({name: cpu * 1000 / applied for name, cpu in used.items()})
    Terminal().say(f"  a write: {by_process(cost_ms)}")
    return {
        "writes applied by all groups, per s": applied / seconds,
        "CPU of a write at saturation, ms": cost_ms.total(),
        "until a post is listed at saturation, ms": statistics.median(delays),
    }


def catching_up(side: LoadedBoard, writes: int) -> Figures:
    events = side.published() + writes
    with _paused_groups(side) as resume:
        side.write_mixed(writes)
        side.wait_for_relays(events)
        return {f"{group}'s CPU to catch up, ms per event": resume(group, events) * 1000 / writes for group in GROUPS}


def hot_post(side: LoadedBoard, writes: int) -> Figures:
    """Let comments on one post collect in the outbox. Then resume the relay, and after it the notification service."""
    events_before_comments = side.published() + 1
    events = events_before_comments + writes
    article_id = side.post(0)
    side.wait_for_groups(events_before_comments)
    with _paused_groups(side) as resume:
        with side.board.stopped("comment worker"), ThreadPoolExecutor(4) as pool:
            list(pool.map(partial(side.comment, article_id), range(writes)))
            cpu_before = side.cpu()
        side.wait_for_relays(events)
        used = side.cpu() - cpu_before
        relaying = used["comment worker"] + used["brokers"]
        notifying = resume("notification", events)
    side.wait_for_groups(events)
    return {
        "a hot post's CPU in the relay and the brokers, ms per comment": relaying * 1000 / writes,
        "a hot post's CPU in notification, ms per comment": notifying * 1000 / writes,
    }


@contextmanager
def _paused_groups(side: LoadedBoard) -> Iterator[Callable[[str, int], float]]:
    """Pause the groups' workers. Yield a function that resumes one, and returns its CPU seconds until it has all events."""
    with side.unsupervised(), ExitStack() as all_pauses:
        pauses = {group: all_pauses.enter_context(ExitStack()) for group in GROUPS}
        for group, pause in pauses.items():
            pause.enter_context(side.board.stopped(f"{group} worker"))

        def resume(group: str, events: int) -> float:
            cpu_before = side.cpu()
            pauses[group].close()
            side.wait_for_group(group, events)
            side.wait_until_idle(f"{group} worker")  # Notification's fan-out goes on after the commit.
            return (side.cpu() - cpu_before)[f"{group} worker"]

        yield resume


def light_load(side: LoadedBoard) -> Figures:
    def median_delay(posts: int, interval_seconds: float) -> float:
        delays = []
        for _ in range(posts):
            next_post_at = time.monotonic() + interval_seconds
            delays.append(side.listing_delay_ms())
            time.sleep(max(0, next_post_at - time.monotonic()))
        return statistics.median(delays)

    return {
        "until a single post is listed, ms": median_delay(5, 0.7),
        "until a post is listed at 10 posts a second, ms": median_delay(15, 0.1),
        "reads of a list, per s": saturate(f"{side.list_url}?page_size=20", READ_SECONDS) / READ_SECONDS,
    }


def at_rest(side: LoadedBoard) -> Figures:
    cpu_before = side.cpu()
    time.sleep(IDLE_SECONDS)
    used = side.cpu() - cpu_before
    cost_ms = {name: cpu * 1000 / IDLE_SECONDS for name, cpu in used.items()}
    Terminal().say(f"  an idle second of {side.board.checkout.name}: {by_process(cost_ms)}")
    pids = process_trees(process["pid"] for process in side.board.processes().values())
    return {"idle CPU, % of a core": 100 * used.total() / IDLE_SECONDS, "memory, MB": sum(map(proportional_mb, pids))}


def seed(side: LoadedBoard) -> Figures:
    began = time.monotonic()
    side.board.must("seed")
    return {"seed, s": time.monotonic() - began}


def peers(side: LoadedBoard) -> Figures:
    """Let each peer read the board's whole log. Quix Streams needs an older confluent-kafka, so it is installed apart."""
    quix_packages = CHECKOUTS / "quix-streams"
    if not quix_packages.exists():
        options = ["--quiet", "--no-deps", "--target", quix_packages, "-r", HERE / "quix-requirements.txt"]
        subprocess.run([sys.executable, "-I", "-m", "pip", "install", *options], check=True)
    environment = side.board.layout.service_env(SERVICES["popular"]) | {"DJANGO_SETTINGS_MODULE": "popular.settings"}
    events = side.published()
    figures = {}
    for peer, name in PEERS.items():
        path = {"PYTHONPATH": str(quix_packages)} if peer == "quix" else {}
        command = [sys.executable, "-P", HERE / "pipeline_peers.py", peer, str(events)]
        output = subprocess.check_output(command, env=environment | path, timeout=300)
        figures[f"popular's job in {name}, events per CPU-s"] = events / float(output.splitlines()[-1])
    return figures


@contextmanager
def running(checkout: Path, database: str) -> Iterator[LoadedBoard]:
    python = _python_of(checkout)
    _compile_bytecode(python, checkout)
    if database == "postgresql":
        with postgresql_board(python, ENVIRONMENT) as on_postgresql:
            yield LoadedBoard(on_postgresql, on_postgresql.cpu)
        return
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        board = Board(checkout, Path(directory))
        board.environment |= ENVIRONMENT
        try:
            board.up()
            yield LoadedBoard(board, lambda: Counter({name: ms / 1000 for name, ms in board.cpu_ms().items()}))
        finally:
            board.down()
            board.reserved_ports.close()


def _python_of(checkout: Path) -> str:
    if checkout == document.ROOT:
        return sys.executable
    # This makes the launcher install the benchmarks' packages, as in this checkout. They add to the memory of every process.
    environment = os.environ | {"BOARD_VENV": str(checkout / ".venv"), "PYTHON": PYTHON}
    subprocess.run([checkout / "board", "help", "bench"], env=environment, capture_output=True, check=True)
    return str(checkout / ".venv/bin/python")


def _compile_bytecode(python: str, checkout: Path) -> None:
    """Compile a checkout's packages. A board that has to do that while it starts keeps more memory."""
    sources = [path for pattern in ("*/src", "libs/*/src", "services/*/src") for path in checkout.glob(pattern)]
    subprocess.run([python, "-m", "compileall", "-q", *sources], check=True)


def _compare(earlier: LoadedBoard, present: LoadedBoard, measurement: Callable[[LoadedBoard], Figures]) -> Figures:
    return _with_ratios(measurement(earlier), measurement(present))


def _compare_at_rest(earlier: LoadedBoard, present: LoadedBoard) -> Figures:
    """Measure both boards in the same seconds. Idle boards do not disturb each other, and the machine's speed affects both."""
    with ThreadPoolExecutor(2) as pool:
        return _with_ratios(*pool.map(at_rest, (earlier, present)))


def _with_ratios(before: Figures, now: Figures) -> Figures:
    """Return the present figures, and the ratio of each to the earlier one. A figure's name ends with a comma and its unit."""
    for name, value in now.items():
        Terminal().say(f"{name}: {table.rounded(before[name])} at {RELEASE}, {table.rounded(value)} now")
    return now | {f"{name.rpartition(',')[0]}, x {RELEASE}": value / before[name] for name, value in now.items()}


def _measure_on(database: str, options: argparse.Namespace) -> Iterator[Figures]:
    rounds = range(options.rounds)
    with running(earlier_checkout(RELEASE), database) as earlier, running(document.ROOT, database) as present:
        compare = partial(_compare, earlier, present)
        for side in (earlier, present):
            saturation(side, WARM_UP_WRITES)
        for _ in rounds:
            yield compare(partial(saturation, writes=options.writes // 2))
            caught_up = compare(partial(catching_up, writes=options.writes))
            yield caught_up
            if database == "sqlite":
                own_rate = 1000 / caught_up["popular's CPU to catch up, ms per event"]
                yield {"popular's job in its worker, events per CPU-s": own_rate} | peers(present)
        for _ in rounds:
            yield compare(partial(hot_post, writes=options.writes // 2))
        if database == "sqlite":
            yield from (compare(light_load) for _ in range(options.rounds * LIGHT_TURNS))
            time.sleep(IDLE_SECONDS)  # The processes poll more often for a while after their last work.
            yield from (_compare_at_rest(earlier, present) for _ in rounds)
        yield compare(seed)


def measure(options: argparse.Namespace) -> list[Figures]:
    return [
        {prefix + name: value for name, value in figures.items()}
        for database, prefix in DATABASES.items()
        if options.only in (None, database)
        for figures in _measure_on(database, options)
    ]


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench pipeline", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="default %(default)s")
    parser.add_argument("--writes", type=int, default=1500, help="the size of a backlog; other loads have half as many writes")
    parser.add_argument("--only", choices=DATABASES, help="measure only on this database; the results have SQLite's rows")
    parser.add_argument("--no-write", action="store_true", help="only print the results")
    options = parser.parse_args(argv)
    if options.rounds < 1 or options.writes < 2:
        parser.error("--rounds must be at least 1, and --writes at least 2")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows(measure(options), BOUNDS)
    table.show(board_table.HEADER, rows)
    if not options.no_write:
        run = f"{document.circumstances()}, `--rounds {options.rounds} --writes {options.writes}`"
        document.Manual().update_rows(TITLE, rows, {f"`{name}`": run for name in DATABASES if options.only in (None, name)})
    return 0
