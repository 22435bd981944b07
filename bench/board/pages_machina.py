"""Part of `./board bench pages`: compares a member's page of a post with 100 comments with the django-machina forum.

CPU time is that of all processes of each side, from a request to its response. There are four cases. Back-to-back requests ("in a
crowd") let the web service reuse the other services' responses. A lone reader pauses between requests. After an edit the thread
is rendered again. For the first view all comments get new texts, so that no cache has them.
"""

import json
import os
import re
import secrets
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import requests
from running_board import EmbeddedBoard

from bench.board import pages_post
from bench.board.pages_post import COMMENTS, LONE_PAUSE_SECONDS, TEXT, TIMEOUT_SECONDS, WRITERS
from bench.harness.usage import cpu_seconds, process_trees
from bench.report.table import Figures

HERE = Path(__file__).parent
REQUESTS = 20
BACK_TO_BACK, ALONE, EDITED, FIRST = CASES = ("in a crowd", "alone", "after an edit", "at the first view")
ROW = "CPU of a member's post page {}, all processes, {}"
BOUNDS = {ROW.format(case, "x django-machina"): 1 for case in CASES}


@dataclass(frozen=True)
class Side:
    """A forum's processes, a member's session, and the address of the thread."""

    pids: list[int]
    session: requests.Session
    address: str

    def cpu_ms(self, before_each: Callable[[], object] = lambda: None, count: int = REQUESTS) -> float:
        """Return the CPU time of one view. Every response has to show all comments, with their Markdown rendered."""
        used = 0.0
        for _ in range(count):
            before_each()
            began = cpu_seconds(self.pids)
            response = self.session.get(self.address, timeout=TIMEOUT_SECONDS)
            used += cpu_seconds(self.pids) - began
            shown = sorted(map(int, re.findall(r"댓글 (\d+): [^<]*<strong>", response.text)))
            assert shown == list(range(COMMENTS)), f"{self.address} shows {len(shown)} comments, status {response.status_code}"
        return used / count * 1000


def measure(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    pages_post.member_session(board)  # The first who signs up may become staff.
    article_id, found = pages_post.create_discussed_post(board), []
    pids = [board.supervisor_pid(), *process_trees(process["pid"] for process in board.processes().values())]
    ours = Side(pids, pages_post.member_session(board), f"{board.urls['web']}/a/{article_id}")
    article = board.made("article", "GET", f"articles/{article_id}")
    comments = board.made("comment", "GET", "comments", article_id=article_id, page_size=COMMENTS)["items"]

    def pause() -> None:
        time.sleep(LONE_PAUSE_SECONDS)

    def edit(count: int = 1) -> None:
        for number, comment in enumerate(comments[:count]):
            body = {"content": f"{comment['content']} {time.time_ns()}"}
            board.made("comment", "PATCH", f"comments/{comment['id']}", body, by=number % WRITERS)
        pause()

    with (
        tempfile.TemporaryDirectory(prefix="board-bench-") as name,
        _machina(Path(name), article["title"], article["content"]) as theirs,
    ):
        for _ in range(rounds + 1):
            edit(COMMENTS)
            pages_post.wait_until_idle(pids)
            costs = {
                FIRST: ours.cpu_ms(count=1),
                ALONE: ours.cpu_ms(pause),
                EDITED: ours.cpu_ms(edit),
                BACK_TO_BACK: ours.cpu_ms(),
            }
            # django-machina does the same work in every case, and is measured without pauses, which is its cheapest.
            peer = theirs.cpu_ms()
            figures = {ROW.format(case, "ms"): cost for case, cost in costs.items()} | {
                ROW.format("in django-machina", "ms"): peer
            }
            found.append(figures | {ROW.format(case, "x django-machina"): cost / peer for case, cost in costs.items()})
    # The first round fills caches and opens connections.
    return found[1:]


def _install(directory: Path) -> Path:
    """Return the interpreter of a new virtual environment with django-machina."""
    subprocess.run([sys.executable, "-m", "venv", directory], check=True)
    python = directory / "bin/python"
    options = ["--quiet", "--no-deps", "--no-compile", "--disable-pip-version-check"]
    subprocess.run([python, "-I", "-m", "pip", "install", *options, "-r", HERE / "machina-requirements.txt"], check=True)
    return python


@contextmanager
def _machina(directory: Path, title: str, content: str) -> Iterator[Side]:
    """Serve the thread with Gunicorn and one worker."""
    python = _install(directory / "venv")
    environment = os.environ | {"PYTHONPATH": str(HERE), "DJANGO_SETTINGS_MODULE": "machina_site", "HOME": str(directory)}
    environment |= {"FORUM_DATABASE": str(directory / "db"), "FORUM_SECRET_KEY": secrets.token_hex(32)}
    texts = [content, *(TEXT.format(number=number) for number in range(COMMENTS))]
    thread = json.dumps({"title": title, "texts": texts, "writer_count": WRITERS})
    path, key = json.loads(subprocess.check_output([python, "-m", "machina_site"], input=thread, text=True, env=environment))
    session = pages_post.guest_session()
    session.cookies.set("sessionid", key)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address, descriptor = f"http://127.0.0.1:{listener.getsockname()[1]}{path}", listener.fileno()
        command = [python, "-m", "gunicorn", f"--bind=fd://{descriptor}", "--log-level=warning"]
        command.append("django.core.wsgi:get_wsgi_application()")
        with subprocess.Popen(command, env=environment, cwd=directory, pass_fds=[descriptor]) as server:
            try:
                session.get(address, timeout=TIMEOUT_SECONDS).raise_for_status()
                workers = Path(f"/proc/{server.pid}/task/{server.pid}/children").read_text().split()
                yield Side([server.pid, *map(int, workers)], session, address)
            finally:
                server.terminate()
