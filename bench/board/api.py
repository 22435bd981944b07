"""`./board bench api`: requests a second at the board's address, beside a plain Django REST framework project.

That project runs with default settings, and tuned. The three take turns, so that other load on the machine slows all alike.
"""

import argparse
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import urllib3
from board_cli.clients.groups import group_lags
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, RunningBoard, embedded_board
from waiting import wait_until

from bench.harness.http_load import saturate
from bench.report import board_table
from bench.report.board_table import AtLeast
from bench.report.table import Figures

TITLE = "The REST API"
DELAY = "from a post's 201 until read-view lists it, median, ms"
BOUNDS = {"a post, ratio to plain Django": AtLeast(1.3), "a list of 20, ratio to plain Django": AtLeast(1), DELAY: 40}
POST = {"board_id": "1", "title": "제목 title", "content": "본문 content of a post. " * 20}
PAGE_SIZE = 20
WARM_UP_SECONDS = 1.0
POSTS_PER_SECOND = 10
POLL_SECONDS = 0.002
# The groups commit their offsets only every two seconds. A longer round of writes keeps that wait a small part of it.
WRITING_FACTOR = 4
HERE = Path(__file__).parent


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench api", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=4, help="the length of one measurement of reads")
    parser.add_argument("--no-write", action="store_true", help="only print the table")
    options = parser.parse_args(argv)
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    board_table.report(TITLE, board_table.rows(measure(options), BOUNDS), write=not options.no_write)
    return 0


def measure(options: argparse.Namespace) -> list[Figures]:
    with (
        tempfile.TemporaryDirectory(prefix="board-bench-") as directory,
        embedded_board(Path(directory) / "board") as board,
        _plain_site(is_tuned=False) as plain,
        _plain_site(is_tuned=True) as tuned,
    ):
        peers = {"plain Django": plain, "tuned Django": tuned}
        for _ in range(2 * PAGE_SIZE):
            post = board.made("article", "POST", "articles", POST)
            peer_posts = {peer: _create_post(url) for peer, url in peers.items()}
        _wait_for_groups(board)
        ours = f"{board.urls['web']}/read-view/v1/articles"
        rounds, seconds = range(options.rounds), options.seconds
        return [
            *(_reads("a post", f"{ours}/{post['id']}", peer_posts, seconds) for _ in rounds),
            *(_reads("a list of 20", f"{ours}?page_size={PAGE_SIZE}", peers, seconds) for _ in rounds),
            *({DELAY: _delay_ms(board, f"{ours}?page_size=1", seconds)} for _ in rounds),
            *(_writes(board, peers, seconds) for _ in rounds),
        ]


def _create_post(url: str) -> str:
    """Create a post in the plain project, and return its URL."""
    post = urllib3.request("POST", url, json=POST, timeout=ANSWER_TIMEOUT_SECONDS).json()
    return f"{url}/{post['id']}"


@contextmanager
def _plain_site(*, is_tuned: bool) -> Iterator[str]:
    """Serve the plain project with Gunicorn, and yield the URL of its posts."""
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, socket.create_server(("127.0.0.1", 0)) as listener:
        subprocess.run([sys.executable, "-P", HERE / "plain_site.py"], cwd=directory, check=True)
        command = [sys.executable, "-m", "gunicorn", "--workers=2", "--threads=4", "--no-control-socket", "--log-level=warning"]
        command += [f"--env=PLAIN_SITE_TUNED={is_tuned:d}"]
        command += [f"--bind=fd://{listener.fileno()}", f"--pythonpath={HERE.parents[1]}", "bench.board.plain_site"]
        with subprocess.Popen(command, cwd=directory, pass_fds=[listener.fileno()]) as server:
            try:
                yield f"http://127.0.0.1:{listener.getsockname()[1]}/posts"
            finally:
                server.terminate()


def _reads(name: str, our_url: str, peer_urls: dict[str, str], seconds: int) -> Figures:
    return _compared(name, _rate(our_url, seconds), {peer: _rate(url, seconds) for peer, url in peer_urls.items()})


def _writes(board: RunningBoard, peer_urls: dict[str, str], seconds: int) -> Figures:
    """The board's time ends when every consumer group has committed the last post."""
    _, token = board.person(AUTHOR)
    started = time.monotonic()
    count = saturate(f"{board.urls['web']}/v1/articles", WRITING_FACTOR * seconds, POST, token)
    _wait_for_groups(board)
    our_rate = count / (time.monotonic() - started)
    return _compared("writing a post", our_rate, {peer: _rate(url, seconds, POST) for peer, url in peer_urls.items()})


def _delay_ms(board: RunningBoard, list_url: str, seconds: int) -> float:
    delays = []
    for _ in range(seconds * POSTS_PER_SECOND):
        next_post_at = time.monotonic() + 1 / POSTS_PER_SECOND
        post = board.made("article", "POST", "articles", POST)
        created_at = time.monotonic()
        while urllib3.request("GET", list_url, timeout=ANSWER_TIMEOUT_SECONDS).json()["items"][0]["id"] != post["id"]:
            assert time.monotonic() - created_at < ANSWER_TIMEOUT_SECONDS, "read-view does not list the post"
            time.sleep(POLL_SECONDS)
        delays.append((time.monotonic() - created_at) * 1000)
        time.sleep(max(0, next_post_at - time.monotonic()))
    return statistics.median(delays)


def _rate(url: str, seconds: int, body: object = None) -> float:
    saturate(url, WARM_UP_SECONDS, body)
    started = time.monotonic()
    return saturate(url, seconds, body) / (time.monotonic() - started)


def _compared(name: str, ours: float, peer_rates: dict[str, float]) -> Figures:
    figures = {f"{name}, per s": ours}
    for peer, rate in peer_rates.items():
        figures[f"{name}, ratio to {peer}"] = ours / rate
        figures[f"{name} in {peer}, per s"] = rate
    return figures


def _wait_for_groups(board: RunningBoard) -> None:
    wait_until(lambda: not any(group_lags(board.bootstrap_servers).values()), "all groups to have the posts")
