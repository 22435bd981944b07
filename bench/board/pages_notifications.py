"""Part of `./board bench pages`: measures how long a comment takes to appear in the post author's notification badge.

Each author has a page open under a steady load of comments. The n-th comment has appeared when the page's event stream reports n
unseen notifications.
"""

import json
import re
import secrets
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import requests
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from running_board import ORIGINS, RunningBoard
from waiting import wait_until

from bench.report.table import Figures

RATE, SECONDS_A_ROUND, SECONDS_MAX = 50, 4, 20
AUTHORS, WRITERS = 8, 16
TIMEOUT_SECONDS = 60.0
P50, P99 = "comment to the author's badge, p50, s", "comment to the author's badge, p99, s"
BOUNDS = {P99: 0.5}


class Author:
    """A member with a post and an open page. `updates` collects each unseen count with its arrival time."""

    def __init__(self, board: RunningBoard) -> None:
        account = {"name": f"author-{secrets.token_hex(5)}", "password": secrets.token_urlsafe(12)}
        headers = {"Authorization": f"Bearer {board.ask('web', 'POST', 'accounts', account).json()['token']}"}
        post = {"board_id": "1", "title": "알림", "content": "본문"}
        self.article_id = board.ask("article", "POST", "articles", post, headers=headers).json()["id"]
        browser, url = requests.Session(), board.urls["web"]
        token = re.findall(
            r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(f"{url}/login", timeout=TIMEOUT_SECONDS).text
        )[0]
        browser.post(f"{url}/login", {"csrfmiddlewaretoken": token, **account}, timeout=TIMEOUT_SECONDS).raise_for_status()
        self._stream = browser.get(f"{url}/live", params={"age": 0}, stream=True, timeout=TIMEOUT_SECONDS)
        self.updates: list[tuple[int, float]] = []
        self.written: list[float] = []
        self.is_done = False
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        with self._stream:
            for line in self._stream.iter_lines(chunk_size=None):
                if self.is_done:
                    return
                if line.startswith(b"data: ") and "unseen" in (message := json.loads(line[6:])):
                    self.updates.append((message["unseen"], time.monotonic()))

    def delays(self) -> list[float]:
        """Wait until the badge counts all comments, and return the delay of each in seconds."""
        expected = len(self.written)
        wait_until(lambda: self.updates and self.updates[-1][0] >= expected, f"a badge that shows {expected}", TIMEOUT_SECONDS)
        self.is_done = True
        assert self.updates[-1][0] == len(self.written), "there are more notifications than comments"
        numbered = enumerate(sorted(self.written), 1)
        return [next(at for count, at in self.updates if count >= number) - began for number, began in numbered]


def measure(board: RunningBoard, rounds: int) -> list[Figures]:
    authors = [Author(board) for _ in range(AUTHORS)]
    for number in range(WRITERS):
        board.person(number)
    # Earlier writes, such as the seed's, may not have been consumed yet.
    wait_until(lambda: not any(board.made(name, "GET", "outbox")["unsent"] for name in ORIGINS), "empty outboxes")
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == [], "the groups do not catch up"

    def comment(number: int) -> None:
        author = authors[number % AUTHORS]
        author.written.append(time.monotonic())
        board.made("comment", "POST", "comments", {"article_id": author.article_id, "content": "댓글"}, by=number % WRITERS)

    began, writes = time.monotonic(), []
    with ThreadPoolExecutor(WRITERS) as pool:
        for number in range(RATE * min(SECONDS_MAX, SECONDS_A_ROUND * rounds)):
            time.sleep(max(0.0, began + number / RATE - time.monotonic()))
            writes.append(pool.submit(comment, number))
    for write in writes:
        write.result()
    delays = sorted(delay for author in authors for delay in author.delays())
    return [{P50: delays[len(delays) // 2], P99: delays[len(delays) * 99 // 100]}]
