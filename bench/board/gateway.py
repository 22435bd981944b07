"""`./board bench gateway`: what forwarding adds to a request, compared with the same request at the service's own port."""

import argparse
import statistics
import tempfile
import time
from pathlib import Path

import urllib3
from board_routes import public_path
from rich.console import Console
from running_board import ANSWER_TIMEOUT_SECONDS, RunningBoard, embedded_board
from waiting import wait_until

POSTS = 20
ROUNDS = 500
console = Console(highlight=False, soft_wrap=True)


def main(argv: list[str]) -> int:
    argparse.ArgumentParser(prog="./board bench gateway", description=__doc__).parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, embedded_board(Path(directory), brokers=1) as board:
        report(board)
    return 0


def report(board: RunningBoard) -> None:
    posts = [board.post() for _ in range(POSTS)]
    newest = f"articles/{posts[-1]['id']}"
    wait_until(lambda: board.ask("read-view", "GET", newest).headers.get("X-Source") == "projection", "the last post")
    console.print(f"medians of {ROUNDS} requests, one at a time")
    compare(board, "a post", "read-view", f"/v1/{newest}")
    compare(board, "a post", "article", f"/v1/{newest}")
    compare(board, "a list", "article", "/v1/articles")


def compare(board: RunningBoard, name: str, service: str, path: str) -> None:
    """The two addresses take turns, so that other load on the machine slows both alike."""
    direct_url = board.urls[service] + path
    forwarded_url = f"{board.urls['web']}{public_path(service, path)}"
    samples: dict[str, list[float]] = {direct_url: [], forwarded_url: []}
    with urllib3.PoolManager(timeout=ANSWER_TIMEOUT_SECONDS) as client:
        for _ in range(ROUNDS):
            for url, milliseconds in samples.items():
                started = time.perf_counter()
                response = client.request("GET", url)
                milliseconds.append((time.perf_counter() - started) * 1000)
                assert response.status == 200, f"{url}: {response.status}"
    direct = statistics.median(samples[direct_url])
    forwarded = statistics.median(samples[forwarded_url])
    console.print(f"{name} from {service}: {direct:.2f} ms direct, {forwarded:.2f} ms forwarded, ratio {forwarded / direct:.2f}")
