"""Takes from pages that somebody reads an article. No page waits for it; what does not fit into the queue is not counted."""

import logging
import queue
import re
import threading
import time

from django.http import HttpRequest
from django.utils.crypto import salted_hmac
from redis import RedisError

from board_web.counting import valkey

log = logging.getLogger(__name__)
QUEUE_MAX = 1000
# The pause of counting after a failure.
BACKOFF_SECONDS = 2.0
# Programs that say so.
BOT = re.compile(r"bot\b|crawl|spider|slurp", re.IGNORECASE)


class Readers:
    """Hands views to Valkey in a thread of its own, which begins with the first one."""

    def __init__(self) -> None:
        self._queue: queue.Queue[tuple[int, str]] = queue.Queue(QUEUE_MAX)
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def reads(self, request: HttpRequest, article_id: int) -> None:
        """Whoever sent this request reads this article, unless it is a bot, or a script: a page that is open renews itself."""
        headers = request.headers
        if BOT.search(headers.get("User-Agent", "")) or "prefetch" in headers.get("Sec-Purpose", ""):
            return
        if headers.get("Sec-Fetch-Dest") == "empty":
            return
        with self._lock:
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="readers", daemon=True)
                self._thread.start()
        try:
            self._queue.put_nowait((article_id, reader_of(request)))
        except queue.Full:
            log.warning("too many views at once; one of article %d is not counted", article_id)

    def _run(self) -> None:
        client = valkey.connect()
        while True:
            article_id, reader = self._queue.get()
            try:
                valkey.see(client, article_id, reader)
            except RedisError as error:
                log.warning("views are not counted: %s", error)
                time.sleep(BACKOFF_SECONDS)


def reader_of(request: HttpRequest) -> str:
    """The same text for the same reader: an account, else a browser at an address. Nobody learns either from it."""
    user_id = getattr(request.user, "id", None)
    who = f"user {user_id}" if user_id else f"{request.META.get('REMOTE_ADDR')} {request.headers.get('User-Agent')}"
    return salted_hmac("reader", who, algorithm="sha256").hexdigest()[:32]


readers = Readers()
