"""Measures how long a like takes to appear on other readers' open pages, under a steady load of likes.

Likes are sent to the article service as a click would send them. A like has appeared when the page's event stream delivers it.
"""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import cycle, islice

import requests
from running_board import RunningBoard
from waiting import wait_until

from bench.report.table import Figures

RATE, SECONDS = 50, 20
MEMBERS = 16
# Each article is liked and unliked every four seconds.
ARTICLES = 200
TIMEOUT_SECONDS = 30.0


class OpenPage:
    """Listens to a page's server-sent events. `updates` collects (article id, like version, arrival time)."""

    def __init__(self, board: RunningBoard) -> None:
        self._stream = requests.get(f"{board.urls['web']}/live", params={"age": 0}, stream=True, timeout=TIMEOUT_SECONDS)
        self.updates: list[tuple[str, int, float]] = []
        self.is_done = False
        threading.Thread(target=self._listen, daemon=True).start()

    def arrival(self, article_id: str, version: int) -> float | None:
        """Return when the page first received this version of the article's likes or a later one, or None if it has not."""
        return next((at for updated_id, latest, at in list(self.updates) if updated_id == article_id and latest >= version), None)

    def _listen(self) -> None:
        for line in self._stream.iter_lines(chunk_size=1):
            if self.is_done:
                # A board with an open page is not idle.
                self._stream.close()
                return
            if line.startswith(b"data: "):
                now = time.monotonic()
                for article_id, counts in json.loads(line[6:])["articles"].items():
                    self.updates.append((article_id, counts.get("like_version", 0), now))


def likes_seen(board: RunningBoard) -> Figures:
    """Send RATE likes a second, and measure the seconds until each reaches an open page."""
    articles: list[str] = []
    cursor = None
    while len(articles) < ARTICLES:
        page = board.made("read-view", "GET", "articles", page_size=100, cursor=cursor)
        articles += [item["id"] for item in page["items"]]
        cursor = page["next_cursor"]
    for number in range(MEMBERS):
        board.person(number)
    page, liked = OpenPage(board), set[str]()
    clicks: list[tuple[str, int, float]] = []

    def click(article_id: str, person: int) -> None:
        method = "DELETE" if article_id in liked else "PUT"
        liked.symmetric_difference_update({article_id})
        began = time.monotonic()
        answer = board.like(article_id, person, method)
        clicks.append((article_id, answer["like_version"], began))

    began = time.monotonic()
    with ThreadPoolExecutor(MEMBERS) as pool:
        # The same person always returns to the same article.
        turns = [(article_id, place % MEMBERS) for place, article_id in enumerate(articles[:ARTICLES])]
        for number, turn in enumerate(islice(cycle(turns), RATE * SECONDS)):
            time.sleep(max(0.0, began + number / RATE - time.monotonic()))
            pool.submit(click, *turn)
    return _delays(clicks, page)


def _delays(clicks: list[tuple[str, int, float]], page: OpenPage) -> Figures:
    """Return the median and the 99th percentile of the delays of `clicks`, each an (article id, like version, time)."""
    assert len(clicks) == RATE * SECONDS, "some likes failed"
    delays = []
    for article_id, version, clicked_at in clicks:
        arrival = partial(page.arrival, article_id, version)
        wait_until(arrival, f"the likes of {article_id} on the page", TIMEOUT_SECONDS)
        delays.append(arrival() - clicked_at)
    page.is_done = True
    delays.sort()
    p50, p99 = delays[len(delays) // 2], delays[len(delays) * 99 // 100]
    return {"like to number on another page, p50, s": p50, "like to number on another page, p99, s": p99}
