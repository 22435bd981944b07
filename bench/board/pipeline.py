"""`./board bench pipeline`: how soon a saturated board lists a post, and the CPU time that popular needs to catch up."""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from board_cli.services import SERVICES
from running_board import embedded_board

from bench.board.pipeline_load import GROUPS, LoadedBoard
from bench.report import board_table, document
from bench.report.table import Figures

TITLE = "The event pipeline"
HERE = Path(__file__).parent
QUIX_PACKAGES = document.ROOT / "dist" / "bench" / "quix-streams"
PEERS = {"bare": "a bare confluent-kafka loop", "quix": "Quix Streams"}
# A write counts as applied when all groups have committed it, so they commit more often than by default.
# The periodic comparison between services would fall into one round.
ENVIRONMENT = {"BOARD_COMMIT_INTERVAL_MS": "500", "BOARD_COMPARE_SECONDS": "86400"}
WARM_UP_WRITES = 90
POPULAR_WORKER = "popular worker"


def saturation(side: LoadedBoard, writes: int) -> Figures:
    """Send mixed writes as fast as possible, and meanwhile see twice a second how long a post takes to be listed."""
    events = side.published() + writes
    delays = []
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(side.write_mixed, writes)
        while not delays or not writing.done():
            time.sleep(0.5)
            delays.append(side.listing_delay_ms())
        writing.result()
    side.wait_for_groups(events + len(delays))
    return {"until a post is listed at saturation, ms": statistics.median(delays)}


def catching_up(side: LoadedBoard, writes: int) -> Figures:
    """Pause the workers of all groups during the writes, and then let popular's catch up alone."""
    events = side.published() + writes
    other_workers = [f"{group} worker" for group in GROUPS if group != "popular"]
    with side.unsupervised(), side.board.stopped(*other_workers):
        with side.board.stopped(POPULAR_WORKER):
            side.write_mixed(writes)
            side.wait_for_relays(events)
            cpu_before = side.cpu_seconds(POPULAR_WORKER)
        side.wait_for_group("popular", events)
        side.wait_until_idle(POPULAR_WORKER)
        used = side.cpu_seconds(POPULAR_WORKER) - cpu_before
    side.wait_for_groups(events)
    for worker in other_workers:
        side.wait_until_idle(worker)  # Notification's fan-out goes on after the commit.
    return {"popular's job in its worker, events per CPU-s": writes / used}


def peers(side: LoadedBoard) -> Figures:
    """Let each peer read the board's whole log. Quix Streams needs an older confluent-kafka, so it is installed apart."""
    if not QUIX_PACKAGES.exists():
        options = ["--quiet", "--no-deps", "--target", QUIX_PACKAGES, "-r", HERE / "quix-requirements.txt"]
        subprocess.run([sys.executable, "-I", "-m", "pip", "install", *options], check=True)
    environment = side.board.layout.service_env(SERVICES["popular"]) | {"DJANGO_SETTINGS_MODULE": "popular.settings"}
    events = side.published()
    figures = {}
    for peer, name in PEERS.items():
        path = {"PYTHONPATH": str(QUIX_PACKAGES)} if peer == "quix" else {}
        command = [sys.executable, "-P", HERE / "pipeline_peers.py", peer, str(events)]
        output = subprocess.check_output(command, env=environment | path, timeout=300)
        figures[f"popular's job in {name}, events per CPU-s"] = events / float(output.splitlines()[-1])
    return figures


def measure(options: argparse.Namespace) -> list[Figures]:
    with (
        tempfile.TemporaryDirectory(prefix="board-bench-") as directory,
        embedded_board(Path(directory), environment=ENVIRONMENT) as board,
    ):
        side = LoadedBoard(board)
        saturation(side, WARM_UP_WRITES)
        found = []
        for _ in range(options.rounds):
            found.append(saturation(side, options.writes // 2))
            found.append(catching_up(side, options.writes))
            found.append(peers(side))
        return found


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench pipeline", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="default %(default)s")
    parser.add_argument("--writes", type=int, default=1500, help="the size of a backlog; the saturation has half as many writes")
    parser.add_argument("--no-write", action="store_true", help="only print the results")
    options = parser.parse_args(argv)
    if options.rounds < 1 or options.writes < 2:
        parser.error("--rounds must be at least 1, and --writes at least 2")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows(measure(options), bounds={})
    board_table.report(TITLE, rows, write=not options.no_write, settings=f"`--rounds {options.rounds} --writes {options.writes}`")
    return 0
