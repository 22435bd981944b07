"""A cache of the number of unsent events in each producing service's outbox, for the console's diagram.

The diagram is rendered twice a second, and must keep moving while a service hangs. So the services are asked in the background,
and the last result is served until the next one arrives (stale-while-revalidate).
"""

import math
import threading
import time
from concurrent.futures import Future, wait
from functools import partial

from django.conf import settings
from servicekit.outbox import backlog
from servicekit.runtime.outages import suppress_database_outage

from board_web.shared.clients import board
from board_web.shared.clients.http import part

REFRESH_SECONDS = 2.0
STALE_SECONDS = 8.0  # Older counts are not shown.
WAIT_SECONDS = 0.1  # How long the page that starts a refresh waits for it.


class OutboxCounts:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._asked_at = -math.inf
        self._requests: dict[str, Future[int]] = {}
        self._counts: dict[str, int | None] = {}

    def get(self) -> dict[str, int | None]:
        """Return the counts by service name. A count is None or missing if its service has not responded."""
        with self._lock:
            age = time.monotonic() - self._asked_at
            self._collect()
            if age > STALE_SECONDS:
                self._counts.clear()
            if age > REFRESH_SECONDS:
                self._refresh()
            return dict(self._counts)

    def _refresh(self) -> None:
        self._asked_at = time.monotonic()
        for service, url in (("article", settings.ARTICLE_URL), ("comment", settings.COMMENT_URL)):
            if service not in self._requests:
                self._requests[service] = part(partial(_unsent, url))
        self._counts["web"] = None
        with suppress_database_outage():
            self._counts["web"] = backlog.waiting().unsent
        wait(self._requests.values(), WAIT_SECONDS)
        self._collect()

    def _collect(self) -> None:
        for service, request in list(self._requests.items()):
            if request.done():
                self._counts[service] = None if request.exception() else request.result()
                del self._requests[service]


def _unsent(service_url: str) -> int:
    return int(board.outbox(service_url)["unsent"])


counts = OutboxCounts()
