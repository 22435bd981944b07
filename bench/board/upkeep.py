"""Part of `./board bench pages`: measures the commands backup, restore, republish, purge and verify at two board sizes.

CPU time is that of the command and of all the board's processes, until the consumers have read what the command published. Memory
is the peak of the command's largest process. Two posts a second are written during a backup, a republish and a purge.
Before each purge one post is deleted. `purge --job` is the periodic purge, which copies only that post's partition.
"""

import random
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path

import requests
from board_cli.commands.seed import import_records
from board_cli.running.clients.groups import wait_for_groups
from board_cli.running.clients.people import log_in
from board_cli.sample.history import EPOCH_MS, LOW_BITS, Record
from board_cli.sample.texts import chosen, comments, names, posts
from board_cli.services import GROUPS, TOPICS
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import cluster
from running_board import EmbeddedBoard, embedded_board

from bench.harness.usage import cpu_seconds, process_trees
from bench.report.table import Figures

TITLE = "Upkeep"
SIZES = (4_000, 40_000)
JOB = "purge --job"
COMMANDS = ("backup", "restore", "republish", "purge", JOB, "verify")
WITH_CONCURRENT_WRITES = ("backup", "republish", "purge")
BOUNDS = {
    **{f"{command}: growth of CPU per post": 1.25 for command in COMMANDS},
    **{f"{command}: growth of memory": 1.25 for command in COMMANDS if command != "verify"},
    **{f"{command}: writes refused": 0.0 for command in WITH_CONCURRENT_WRITES},
    f"{JOB}: records written, x a whole purge": 0.333,  # One of three partitions, in one of the topics.
    "verify: CPU per post, ms": 3.8,
}
# One import is one transaction, and has a time limit.
IMPORTED_AT_ONCE = 2_000
BETWEEN_POSTS = timedelta(minutes=10)
BETWEEN_WRITES_SECONDS = 0.5
POLL_SECONDS = 0.5
TIMEOUT_SECONDS = 3600.0
# Runs a command and prints its CPU time and peak memory. A direct child would inherit the peak of this large process.
MEASURED = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], stdout=sys.stderr, check=True)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""


def measure(sizes: Sequence[int]) -> Figures:
    """Return the results at the larger size, and their growth from the smaller one."""
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, embedded_board(Path(directory, "data")) as board:
        first = datetime.now(UTC).replace(microsecond=0) - BETWEEN_POSTS * (sizes[-1] + 1)
        people, found = list(log_in(board.layout, *names())), []
        for previous_size, size in zip((0, *sizes), sizes, strict=False):
            for begin in range(previous_size, size, IMPORTED_AT_ONCE):
                numbers = range(begin, min(size, begin + IMPORTED_AT_ONCE))
                import_records(board.layout, records([first + BETWEEN_POSTS * number for number in numbers], people))
            wait_for_consumers(board)
            found.append({command: cost(board, command, size) for command in COMMANDS})
    small, large = found
    figures: Figures = {}
    for command in COMMANDS:
        before, after = small[command], large[command]
        figures |= {f"{command}: {name}": value for name, value in after.items()}
        figures[f"{command}: growth of CPU per post"] = after["CPU per post, ms"] / before["CPU per post, ms"]
        figures[f"{command}: growth of memory"] = after["memory, MB"] / before["memory, MB"]
        if command in WITH_CONCURRENT_WRITES:
            figures[f"{command}: writes refused"] += before["writes refused"]
    # This would be 1 if the cost followed the deletions alone (ADR 0049).
    figures[f"{JOB}: growth of CPU for one deletion"] = figures[f"{JOB}: growth of CPU per post"] * sizes[1] / sizes[0]
    figures[f"{JOB}: records written, x a whole purge"] = large[JOB]["records written"] / large["purge"]["records written"]
    return figures


def records(times: Sequence[datetime], people: list[str]) -> dict[str, list[Record]]:
    """Generate a post to import for each of these times. A quarter get a like, and a quarter a comment."""
    rng = random.Random(times[0].isoformat())
    made: dict[str, list[Record]] = {"articles": [], "comments": []}
    for number, when in enumerate(times):
        template, new_id = rng.choice(posts()), (int(when.timestamp() * 1000) - EPOCH_MS) << LOW_BITS
        common = {"id": str(new_id), "writer_id": rng.choice(people), "created_at": when.isoformat()}
        likes = [{"user_id": rng.choice(people), "created_at": when.isoformat()}] if number % 4 == 0 else []
        texts = {"title": chosen(template.title, rng), "content": chosen(template.text, rng)}
        made["articles"].append(common | texts | {"board_id": "1", "likes": likes})
        if number % 4 == 1:
            answer = {"id": str(new_id + 1), "article_id": str(new_id), "parent_id": None}
            made["comments"].append(common | answer | {"content": chosen(rng.choice(comments()).text, rng)})
    return made


def wait_for_consumers(board: EmbeddedBoard) -> None:
    """Wait until the outboxes are empty and the consumer groups have no lag."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while any(board.made(name, "GET", "outbox")["unsent"] for name in ("article", "comment")):
        assert time.monotonic() < deadline, "the outboxes did not become empty"
        time.sleep(POLL_SECONDS)
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []


def log_end(board: EmbeddedBoard) -> int:
    """Return how many records were ever written to the event topics."""
    return sum(cluster.ends(board.bootstrap_servers, TOPICS).values())


def cost(board: EmbeddedBoard, command: str, size: int) -> Figures:
    """Run one command on a board of `size` posts, and return its duration, CPU time and memory."""
    archive = board.layout.data.with_name(f"{size}.backup")
    arguments = {"backup": [str(archive)], "restore": [str(archive), "--data", str(archive.with_suffix(".restored"))]}
    (token,) = log_in(board.layout, "writer").values()
    headers = {"Authorization": f"Bearer {token}"}
    is_purge, end_before = command in ("purge", JOB), log_end(board)
    if is_purge:
        erased = board.ask("article", "POST", "articles", {"board_id": "1", "title": "지울 글", "content": ""}, headers=headers)
        board.ask("article", "DELETE", f"articles/{erased.json()['id']}", headers=headers).raise_for_status()
    # A restore does not use the running board.
    pids = [] if command == "restore" else process_trees(map(board.pid, board.processes()))
    figures: Figures = {}
    cpu_before, began = cpu_seconds(pids), time.monotonic()
    with writing(board, headers, figures) if command in WITH_CONCURRENT_WRITES else nullcontext():
        command_line = [sys.executable, "-S", "-c", MEASURED, *board.command(*command.split(), *arguments.get(command, []))]
        cpu, kibibytes = map(float, subprocess.check_output(command_line, env=board.environment).split())
    figures["seconds"] = time.monotonic() - began
    wait_for_consumers(board)
    figures["CPU per post, ms"] = (cpu + cpu_seconds(pids) - cpu_before) / size * 1000
    figures["memory, MB"] = kibibytes * 1024 / 1e6
    if is_purge:
        figures["records written"] = log_end(board) - end_before
    Terminal().say(f"{command} at {size} posts: " + "; ".join(f"{name} {value:.2f}" for name, value in figures.items()))
    return figures


@contextmanager
def writing(board: EmbeddedBoard, headers: dict[str, str], figures: Figures) -> Iterator[None]:
    """Write posts in a thread while the block runs, and record the refused and the slowest writes in `figures`."""
    done, post = threading.Event(), {"board_id": "1", "title": "그 사이에 쓴 글", "content": "meanwhile"}
    figures |= {"writes refused": 0, "slowest write, s": 0}

    def write() -> None:
        while not done.wait(BETWEEN_WRITES_SECONDS):
            began = time.monotonic()
            try:
                board.ask("article", "POST", "articles", post, headers=headers).raise_for_status()
            except requests.RequestException:
                figures["writes refused"] += 1
            figures["slowest write, s"] = max(figures["slowest write, s"], time.monotonic() - began)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        done.set()
        writer.join()
