"""`./board bench console`: measures what viewers of the web console's cluster map cost, and how soon it shows a new leader.

The cost of viewers is the CPU time of all the board's processes, minus that of an interval without viewers in the same round.
That is a small difference of two large numbers, so every interval has the same requests, and nothing else may run on the machine.
The sampler is the part of the web service that polls the brokers while the console has viewers.
"""

import argparse
import selectors
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import count, cycle, islice
from pathlib import Path
from urllib.parse import urlsplit

from board_cli.drills import drill_lock
from board_cli.drills.journal import Journal
from board_web.base.valkey_names import SAMPLER_WORKING, SNAPSHOTS_WANTED
from board_web.kafka.console.offsets import store
from browser.visitor import BrowserMissing, Visitor, open_chromium
from confluent_kafka import ElectionType
from confluent_kafka.admin import AdminClient
from playwright.sync_api import Page, expect
from redis import Redis
from rich.console import Console
from running_board import EmbeddedBoard, embedded_board
from waiting import wait_until

from bench.board import standalone
from bench.harness.requirements import NotRun
from bench.harness.usage import cpu_seconds, process_trees, resident_mb
from bench.report import board_table
from bench.report.table import Figures

TITLE = "Console"
ROUNDS, SECONDS, KILLS = 9, 5, 20
# MANY viewers are measured in every third round. One viewer is closest to the noise, so it is measured in all rounds.
MANY_EVERY = 3
RATE, MANY = 20, 200
STREAMS = ("/live/page?of=/console", "/live?age=0")
# How long the sampler takes to notice that viewers came or left, and that the cluster is idle.
SETTLE_SECONDS, QUIET_SECONDS = 1, 6
TIMEOUT_SECONDS = 60.0
RECEIVE_BYTES = 1 << 20
BOUNDS = {
    "CPU for 1 viewer, busy, %": 3.0,
    f"CPU for {MANY} viewers, busy, %": 15.0,
    f"CPU for {MANY} viewers, quiet, %": 1.0,
    "kill -9 to new leaders on the page, worst, s": 1.0,
    "CPU for the history of offsets, idle, %": 0.5,
    "memory for a day of that history, MB": 5.0,
    **standalone.BOUNDS,
}
# The page records the time itself, so that polling it adds no delay. A broker's column index is its node id.
NOTE_NEW_LEADERS = """(killed) => {
  window.movedAt = null;
  const hasMoved = (row) => row.querySelector(".leader") && !row.cells[killed].querySelector(".leader");
  new MutationObserver((changes, observer) => {
    if (![...document.querySelectorAll(".map tbody tr")].every(hasMoved)) return;
    window.movedAt = Date.now();
    observer.disconnect();
  }).observe(document.querySelector(".map"), { subtree: true, childList: true, attributes: true });
}"""
Traffic = Iterator[object]


def traffic(board: EmbeddedBoard) -> Traffic:
    """Send one request for each step: three reads for two writes, as in `./board load`, but in a fixed order."""
    while True:
        article_id = board.post()["id"]
        yield article_id
        yield board.comment(article_id)
        for method in ("PUT", "DELETE"):
            yield board.made("read-view", "GET", "articles")
            yield board.made("popular", "GET", "popular")
            yield board.like(article_id, 2, method)
            yield board.made("read-view", "GET", f"articles/{article_id}")


@contextmanager
def viewers(board: EmbeddedBoard, number: int) -> Iterator[Callable[[], None]]:
    """Open the event streams of `number` viewers, and yield a function that drains them."""
    address = urlsplit(board.urls["web"])
    with selectors.DefaultSelector() as streams, ExitStack() as stack:
        for path in STREAMS * number:
            stream = stack.enter_context(socket.create_connection((address.hostname, address.port or 80), TIMEOUT_SECONDS))
            stream.sendall(f"GET {path} HTTP/1.1\r\nHost: {address.netloc}\r\n\r\n".encode())
            answer = stream.recv(RECEIVE_BYTES)
            assert answer.startswith(b"HTTP/1.1 200"), answer
            streams.register(stream, selectors.EVENT_READ, stream)

        def read() -> None:
            for key, _ in streams.select(0):
                data = key.data.recv(RECEIVE_BYTES)
                assert data and not data.endswith(b"\r\n0\r\n\r\n"), "a viewer was sent away"

        yield read


def stop_sampler(board: EmbeddedBoard) -> None:
    """Stop the sampler now; otherwise it continues for 15 seconds after the last viewer has left."""
    with Redis(port=board.layout.port_numbers.valkey_port) as valkey:

        def has_stopped() -> bool:
            valkey.delete(SNAPSHOTS_WANTED)
            return not valkey.exists(SAMPLER_WORKING)

        wait_until(has_stopped, "a sampler that rests")


def pids_of(board: EmbeddedBoard) -> list[int]:
    return [board.supervisor_pid(), *process_trees(process["pid"] for process in board.processes().values())]


def cpu_percent(board: EmbeddedBoard, number: int, steps: Traffic, seconds: int, settle_seconds: int = SETTLE_SECONDS) -> float:
    """Return the CPU use of the whole board with `number` viewers, in percent of a core."""
    pids = pids_of(board)
    if not number:
        stop_sampler(board)
    with viewers(board, number) as read:

        def span(length: int) -> float:
            began, before = time.monotonic(), cpu_seconds(pids)
            for step, _ in enumerate(islice(steps, RATE * length), 1):
                read()
                time.sleep(max(0.0, began + step / RATE - time.monotonic()))
            return 100 * (cpu_seconds(pids) - before) / (time.monotonic() - began)

        span(settle_seconds)
        return span(seconds)


def busy(board: EmbeddedBoard, seconds: int, *, with_many: bool) -> Figures:
    """Measure one round of the viewers' cost under traffic."""
    without, with_one_viewer = (cpu_percent(board, number, traffic(board), seconds) for number in (0, 1))
    figures = {"CPU for 1 viewer, busy, %": with_one_viewer - without, "CPU without viewers, busy, %": without}
    if with_many:
        figures[f"CPU for {MANY} viewers, busy, %"] = cpu_percent(board, MANY, traffic(board), seconds) - without
    return figures


def quiet(board: EmbeddedBoard, seconds: int) -> Figures:
    """Measure one round without traffic. By default it lasts the 20 seconds between two keep-alives of a stream."""
    many = cpu_percent(board, MANY, count(), 4 * seconds, QUIET_SECONDS)
    without = cpu_percent(board, 0, count(), 2 * seconds)
    return {f"CPU for {MANY} viewers, quiet, %": many - without}


def history(seconds: int) -> Figures:
    """Measure an idle learner's board, which records the offsets, at the same time as an idle club's, which does not."""
    with (
        tempfile.TemporaryDirectory(prefix="board-bench-") as directory,
        embedded_board(Path(directory, "learner"), environment={"BOARD_MODE": "learner"}) as learner,
        embedded_board(Path(directory, "club"), environment={"BOARD_MODE": "club"}) as club,
    ):
        learner_pids, club_pids = pids_of(learner), pids_of(club)
        time.sleep(6 * seconds)  # The workers stay awake for a while after their start.
        before = cpu_seconds(learner_pids) - cpu_seconds(club_pids)
        idle_seconds = 12 * seconds
        time.sleep(idle_seconds)
        after = cpu_seconds(learner_pids) - cpu_seconds(club_pids)
        learner_mb, club_mb = (resident_mb([board.processes()["web worker"]["pid"]]) for board in (learner, club))
        return {
            "CPU for the history of offsets, idle, %": 100 * (after - before) / idle_seconds,
            "memory for a day of that history, MB": learner_mb - club_mb + full_history_mb(learner),
        }


def full_history_mb(board: EmbeddedBoard) -> float:
    """Fill each resolution with copies of the newest sample, and return the memory that they take in Valkey."""
    with Redis(port=board.layout.port_numbers.valkey_port) as valkey:
        newest = store.samples(valkey, store.RESOLUTIONS[0], 0, int(time.time() * 1000))[-1]
        for resolution in store.RESOLUTIONS:
            for age_seconds in range(resolution.kept_seconds, 0, -resolution.step_seconds):
                store.add_sample(valkey, replace(newest, at_ms=newest.at_ms - 1000 * age_seconds), [resolution])
        return sum(valkey.memory_usage(resolution.key, samples=0) for resolution in store.RESOLUTIONS) / 1e6


def new_leaders(board: EmbeddedBoard, page: Page, kills: int) -> Figures:
    """Kill the brokers in turn, and time the page's update. Preferred leaders are restored before each kill."""
    admin = AdminClient({"bootstrap.servers": board.bootstrap_servers, "log_level": 0})
    waits, controllers = [], 0
    for node_id in islice(cycle(board.layout.broker_ids), kills):
        board.wait_ready()
        expect(page.locator(".state .trouble")).to_have_count(0)
        admin.elect_leaders(ElectionType.PREFERRED).result(TIMEOUT_SECONDS)
        expect(page.locator(f".map td:nth-of-type({node_id}) .leader").first).to_be_visible()
        controllers += "★" in page.locator(".map thead th").nth(node_id).inner_text()
        waits.append(seconds_to_new_leaders(board, page, node_id))
    return {
        "kill -9 to new leaders on the page, worst, s": max(waits),
        "kill -9 to new leaders on the page, median, s": statistics.median(waits),
        "killed brokers that were the active controller": controllers,
    }


def seconds_to_new_leaders(board: EmbeddedBoard, page: Page, node_id: int) -> float:
    """Kill a broker and time the page's update. Holding it as a drill does avoids the supervisor's restart backoff."""
    name, journal = board.layout.broker_name(node_id), Journal(board.layout.paths.drill_journal)
    taken = drill_lock.take(board.layout, "bench", by="bench", replicas=board.layout.brokers)
    try:
        journal.hold(name)
        page.evaluate(NOTE_NEW_LEADERS, node_id)
        began = time.time()
        board.kill(name)
        wait_until(lambda: page.evaluate("window.movedAt"), "new leaders on the page")
        wait_until(lambda: board.processes()[name]["status"] == "held", "the supervisor's notice")
        journal.release(name)
    finally:
        taken.lock.release()
    return float(page.evaluate("window.movedAt")) / 1000 - began


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench console", description="Measure what watching the cluster costs.")
    parser.add_argument(
        "--rounds", type=int, default=ROUNDS, help=f"with one viewer; a third as many with {MANY} (default {ROUNDS})"
    )
    parser.add_argument("--seconds", type=int, default=SECONDS, help=f"of each busy span (default {SECONDS})")
    parser.add_argument("--kills", type=int, default=KILLS, help=f"of leaders (default {KILLS})")
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    options = parser.parse_args(argv)
    if min(options.rounds, options.seconds, options.kills) < 1:
        parser.error("--rounds, --seconds and --kills must be 1 or more")
    return options


def measure(options: argparse.Namespace) -> list[Figures]:
    """Start a board and watch it. Raises NotRun without Chromium."""
    console = Console(highlight=False)
    with ExitStack() as stack:
        try:
            chromium = stack.enter_context(open_chromium())
        except BrowserMissing as missing:
            raise NotRun(str(missing)) from missing
        console.print("starting a board")
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="board-bench-"))
        board = stack.enter_context(embedded_board(Path(directory)))
        console.print("watching")
        # This warm-up creates accounts, fills caches and opens connections.
        cpu_percent(board, 1, traffic(board), options.seconds)
        found = [busy(board, options.seconds, with_many=number % MANY_EVERY == 0) for number in range(options.rounds)]
        found += [quiet(board, options.seconds) for _ in range(0, options.rounds, MANY_EVERY)]
        console.print("killing leaders")
        with Visitor(chromium, board.urls["web"]) as visitor:
            found.append(new_leaders(board, visitor.open("/console"), options.kills))
    console.print("recording offsets on an idle board")
    return [*found, history(options.seconds), standalone.measure(options.rounds * options.seconds)]


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows(measure(options), BOUNDS)
    board_table.report(TITLE, rows, write=not options.no_write, settings=f"{options.rounds * options.seconds} seconds")
    return 0
