"""Advances the watermark of an outbox (see `watermarks`) after the rounds of its relay."""

import math
import time

from django.conf import settings

from servicekit.config.project import service_name
from servicekit.outbox import databases
from servicekit.outbox.models import TASK_QUEUE, OutboxEvent
from servicekit.outbox.version_notes import VersionNotes
from servicekit.outbox.watermarks import Watermarks

INTERVAL_SECONDS = 0.5  # A busy relay has many rounds in this time, and reports only one of them.


class RelayWatermark:
    """The watermark of the database `alias`. A service has one, so the relays of secondary databases report nothing."""

    def __init__(self, alias: str) -> None:
        self._is_enabled = getattr(settings, "OUTBOX_NOTES_CHANGES", False) and alias == databases.main()
        self._watermarks = Watermarks()
        self._notes = VersionNotes()
        self._due_at = -math.inf

    def advance_if_due(self, *, is_empty: bool) -> None:
        """Store the time of the oldest unsent event, or else the current time. `is_empty` saves an idle relay the query."""
        if not self._is_enabled or time.monotonic() < self._due_at:
            return
        self._due_at = time.monotonic() + INTERVAL_SECONDS
        watermark = time.time()
        if not is_empty:
            unsent_events = OutboxEvent.objects.filter(sent_at__isnull=True).exclude(topic=TASK_QUEUE)
            if oldest_at := unsent_events.order_by("id").values_list("created_at", flat=True).first():
                watermark = oldest_at.timestamp()
        self._watermarks.store(service_name(), watermark)
        if getattr(settings, "OUTBOX_NOTED_VERSIONS", None):
            self._notes.cover(service_name(), watermark)
