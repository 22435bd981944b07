"""Closes the reports that staff have settled through the REST API, by reading the services' moderation logs (ADR 0079)."""

import threading
from contextlib import suppress
from datetime import datetime, timedelta

from django.db.models import Min
from django.utils import timezone
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.rest.problems import Unavailable

from board_web.forum.moderation import decisions, erasing, reports
from board_web.forum.moderation.models import Report
from board_web.shared.clients.http import Refused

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
        self._oldest, began = Report.objects.filter(is_open=True).aggregate(at=Min("closable_from"))["at"], timezone.now()
        if self._oldest is None:
            return
        for url in decisions.service_urls():
            with suppress(Refused, Unavailable):  # The next run catches up, and the other service need not wait for it.
                since = max(self._oldest, self._read_until.get(url, self._oldest))
                for decision in decisions.since(url, since):
                    erasing.erase_for(decision)
                    reports.close_for(decision)
                self._read_until[url] = began - OVERLAP
