"""Closes the reports that staff have settled through the REST API, by reading the services' moderation logs (ADR 0143)."""

import threading
from contextlib import suppress
from datetime import datetime, timedelta

from django.conf import settings
from django.utils import timezone
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.rest import service_key
from servicekit.rest.problems import Unavailable

from board_web.clients.http import Refused, ask
from board_web.moderation import reports

INTERVAL_SECONDS = 2.0
OVERLAP = timedelta(minutes=1)  # A decision gets its time before it is committed, so the log's end is read again.


class ReportCloser(LeaderPeriodic):
    name = "closing reports"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS)
        self._oldest: datetime | None = None  # No earlier decision can close a report. None while no report is open.
        self._read_until: dict[str, datetime] = {}  # By the URL of a service.

    def needs_polling(self) -> bool:
        return self._oldest is not None  # A new report wakes the worker.

    def run_once(self, stop: threading.Event) -> None:
        self._oldest, began = reports.first_closable_time(), timezone.now()
        if self._oldest is None:
            return
        for url in (settings.ARTICLE_URL, settings.COMMENT_URL):
            with suppress(Refused, Unavailable):  # The next run catches up, and the other service need not wait for it.
                _apply_log(url, since=max(self._oldest, self._read_until.get(url, self._oldest)))
                self._read_until[url] = began - OVERLAP


def _apply_log(url: str, *, since: datetime) -> None:
    """Read a service's decisions from the newest back to `since`. The service key includes those on private boards."""
    cursor = None
    while True:
        page = ask("GET", f"{url}/v1/decisions", query={"cursor": cursor, "page_size": 20}, headers=service_key.headers()).body
        for decision in page["items"]:
            if datetime.fromisoformat(decision["created_at"]) < since:
                return
            reports.close_for(decision)
        if (cursor := page["next_cursor"]) is None:
            return
