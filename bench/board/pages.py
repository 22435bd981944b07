"""`./board bench pages`: measures the cost of reading the message board, on a seeded board that it starts itself.

CPU time is that of the process that serves a page, as a multiple of the cost of its /livez health check in the same round. That
is what Django and the web server need for any response, so results are comparable between machines and under other load. Memory
is the proportional set size, in which shared pages count once in the sum.

Each file `pages_NAME.py` in this package is a part that adds rows, and `--only NAME` runs it alone. A part defines `BOUNDS` and
one or both of `measure(board, rounds)`, which gets the seeded board, and `measure_alone(rounds)`, which runs after that board has
stopped. Both return a list of dictionaries of named results. Together, all `measure` functions are the use after which
`pages_whole.py` measures the board's memory, so removing one changes that figure.
"""

import argparse
import importlib
import statistics
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import ModuleType

import requests
from board_cli.sample import history
from board_cli.services import SERVICES
from redis import Redis
from rich.console import Console
from running_board import EmbeddedBoard, embedded_board

from bench.board import small_server
from bench.board.live_likes import likes_seen
from bench.harness.usage import cpu_seconds, process_tree, proportional_mb
from bench.report import board_table, document
from bench.report.table import FAILED, OURS, Figures, Outcome, Outcomes, succeeded

TITLE = "Pages"
# The name of the step that measures everything on the seeded board.
SEEDED = "seeded"
ROUNDS, REQUESTS = 5, 100
TIMEOUT_SECONDS = 60.0
POPULAR_MEMORY = "memory of popular in Valkey, bytes a post"


@dataclass(frozen=True)
class Page:
    """A page, and the service that serves it."""

    name: str
    service: str
    path: str


# The upper bound of each result.
BOUNDS = {
    "CPU of a list page, x /livez": 2.5,
    "CPU of an article from read-view, x /livez": 1.5,
    "CPU of 20 articles from read-view, x /livez": 2.5,
    "round trips to Valkey for an article from read-view": 1,
    "round trips to Valkey for 20 articles from read-view": 1,
    "pages that are sent again though nothing has changed": 0,
    "like to number on another page, p50, s": 0.2,
    "like to number on another page, p99, s": 1.0,
    "memory of the largest web process, MB": 90,
}


def sample_pages(board: EmbeddedBoard) -> list[Page]:
    """Return the pages to measure: a board's list, the most liked article, and the newest articles."""
    article = board.made("read-view", "GET", "articles?sort=liked&page_size=1")["items"][0]
    slug = next(
        listed["slug"] for listed in board.made("article", "GET", "boards")["items"] if listed["id"] == article["board_id"]
    )
    return [
        Page("a list page", "web", f"/b/{slug}"),
        Page("an article from read-view", "read-view", f"/v1/articles/{article['id']}"),
        Page("20 articles from read-view", "read-view", "/v1/articles?view=short"),
    ]


class Reader:
    """A guest with one open connection to each service."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self._board = board
        self._session = requests.Session()
        self._session.trust_env = False

    def get(self, service: str, path: str, **headers: str) -> requests.Response:
        answer = self._session.get(f"{self._board.urls[service]}{path}", headers=headers, timeout=TIMEOUT_SECONDS)
        answer.raise_for_status()
        return answer

    def cpu_ms(self, service: str, path: str, count: int) -> float:
        """Return the mean CPU time of the service's web process for one request."""
        pids = process_tree(self._board.pid(service))
        before = cpu_seconds(pids)
        for _ in range(count):
            self.get(service, path)
        return (cpu_seconds(pids) - before) / count * 1000


def costs(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    """Return, for each round, the CPU time of each page relative to /livez."""
    found: list[Figures] = []
    reader, pages = Reader(board), sample_pages(board)
    for number in range(rounds + 1):
        figures: Figures = {}
        for page in pages:
            livez = reader.cpu_ms(page.service, "/livez", REQUESTS)
            figures[f"CPU of {page.name}, x /livez"] = reader.cpu_ms(page.service, page.path, REQUESTS) / livez
            figures[f"CPU of /livez of {page.service}, ms"] = livez
        # The first round fills caches and opens connections.
        found += [figures] if number else []
    return found


def round_trips(board: EmbeddedBoard) -> Figures:
    """Count the round trips to Valkey for each page.

    The workers keep running, because without them read-view confirms its results. The median leaves out their own round trips.
    """
    reader, figures = Reader(board), Figures()
    valkey = Redis(port=board.layout.port_numbers.valkey_port)
    pages = [page for page in sample_pages(board) if page.service == "read-view"]
    for page in pages:
        counts = []
        for _ in range(REQUESTS):
            before = valkey.info("stats")["total_reads_processed"]
            reader.get(page.service, page.path)
            # Subtract the INFO request itself.
            counts.append(valkey.info("stats")["total_reads_processed"] - before - 1)
        figures[f"round trips to Valkey for {page.name}"] = statistics.median(counts)
    return figures


def sent_again(board: EmbeddedBoard) -> Figures:
    """Count the pages that do not answer 304 to their own ETag."""
    reader, count = Reader(board), 0
    for page in sample_pages(board):
        tag = reader.get(page.service, page.path).headers.get("ETag", "")
        count += reader.get(page.service, page.path, **{"If-None-Match": tag}).status_code != requests.codes.not_modified
    return {"pages that are sent again though nothing has changed": count}


def memory(board: EmbeddedBoard) -> Figures:
    """Measure the memory of every process of the board."""
    pids = {name: process_tree(board.pid(name)) for name in board.processes()} | {"supervisor": [board.supervisor_pid()]}
    found = {name: sum(map(proportional_mb, tree)) for name, tree in pids.items()}
    return {
        **{f"memory of {name}, MB": size for name, size in found.items()},
        "memory of the largest web process, MB": max(proportional_mb(pid) for name in SERVICES for pid in pids[name]),
    }


def popular_memory(board: EmbeddedBoard) -> Figures:
    """Measure popular's keys on a freshly seeded board, whose posts are all recent enough to be kept."""
    with Redis(port=board.layout.port_numbers.valkey_port) as valkey:
        sizes = [valkey.memory_usage(key, samples=0) or 0 for key in valkey.keys("popular:*")]
    assert len(sizes) >= history.POSTS, f"popular has only {len(sizes)} keys"
    return {POPULAR_MEMORY: sum(sizes) / history.POSTS}


def parts() -> dict[str, ModuleType]:
    """Import the `pages_NAME.py` modules, and return them by name. They import this module, so this cannot happen earlier."""
    paths = sorted(Path(__file__).parent.glob("pages_*.py"))
    return {path.stem.removeprefix("pages_"): importlib.import_module(f"{__package__}.{path.stem}") for path in paths}


def all_bounds() -> dict[str, float]:
    return BOUNDS | {name: bound for part in parts().values() for name, bound in part.BOUNDS.items()}


def step_names() -> list[str]:
    """Return the steps that do not depend on each other: the seeded board, and each `measure_alone`."""
    return [SEEDED, *(name for name, part in parts().items() if hasattr(part, "measure_alone"))]


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench pages", description="Measure what the board's pages cost.")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help=f"of {REQUESTS} requests for each page (default {ROUNDS})")
    parser.add_argument(
        "--only",
        choices=("small-server", *parts()),
        help="only print this part; small-server is a board under a memory limit",
    )
    parser.add_argument(
        "--memory-limit", type=int, default=small_server.LIMIT_MB, metavar="MB", help="for small-server (default %(default)s)"
    )
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    return parser.parse_args(argv)


def main(argv: list[str]) -> int:
    options, rows = arguments(argv), []
    if options.only in parts():
        part = parts()[options.only]
        board_table.report(TITLE, board_table.rows(measure_part(part, options.rounds), part.BOUNDS), write=False)
    if options.only == "small-server":
        rows = board_table.rows([small_server.measure(options.memory_limit)], small_server.BOUNDS)
        board_table.report(small_server.TITLE, rows, write=False)
    if options.only is None:
        results = dict(measure(options, step_names()))
        rows = board_table.rows_of_parts(results, all_bounds())
        board_table.report(TITLE, rows, write=False)
        if not options.no_write:
            measured = succeeded(results)
            runs = {f"`{name}`": document.circumstances() for name in measured}
            document.Manual().update_rows(TITLE, board_table.rows_of_parts(measured, all_bounds()), runs)
    return int(any(row[-1] == FAILED for row in rows))


def measure(options: argparse.Namespace, names: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
    """Run these steps, and yield the outcome of each."""
    for name in names:
        outcome = Outcome()
        if name == SEEDED:
            outcome.attempt(partial(measure_seeded, options, outcome))
        else:
            outcome.attempt(partial(parts()[name].measure_alone, options.rounds))
        yield name, {OURS: outcome}


def measure_seeded(options: argparse.Namespace, outcome: Outcome) -> list[Figures]:
    """Add each measurement of the seeded board to `outcome` itself, so that the others count if one fails."""
    console = Console(highlight=False)
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        console.print("starting a board, and seeding it")
        with embedded_board(Path(directory)) as board:
            board.must("seed")
            outcome.attempt(partial(costs, board, options.rounds))
            outcome.attempt(
                lambda: [popular_memory(board), round_trips(board), sent_again(board), likes_seen(board), memory(board)]
            )
            for name, part in parts().items():
                if hasattr(part, "measure"):
                    console.print(f"{time.strftime('%H:%M:%S')} {name}")
                    outcome.attempt(partial(part.measure, board, options.rounds))
    return []


def measure_part(part: ModuleType, rounds: int) -> list[Figures]:
    found: list[Figures] = []
    if hasattr(part, "measure"):
        with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, embedded_board(Path(directory)) as board:
            board.must("seed")
            found += part.measure(board, rounds)
    return found + (part.measure_alone(rounds) if hasattr(part, "measure_alone") else [])
