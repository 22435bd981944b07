"""Erases the copies of reported texts, with their pictures, 30 days after their reports were closed (ADR 0079).

The worker empties the rows hourly. An emptied row makes the periodic purge run, which deletes it and then removes what the
database's files still have of the text.
"""

import threading
from datetime import datetime

from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import unit_of_work

from board_web.moderation import reports
from board_web.moderation.models import ReportedPicture, ReportedText
from board_web.pictures.removing import remove_released

INTERVAL_SECONDS = 3600.0


def erase_expired() -> None:
    """Raises DatabaseError if the database fails, and OSError if a file operation fails.

    Files that a failure leaves behind are removed by the sweep of pictures.
    """
    for text_id in list(reports.expired_texts().filter(is_erased=False).values_list("id", flat=True)):
        pictures = ReportedPicture.objects.filter(text_id=text_id)
        released = list(pictures)
        with unit_of_work():
            ReportedText.objects.filter(id=text_id).update(title="", content="", is_erased=True)
            pictures.delete()
        if released:
            remove_released(released[0].owner_id, {one.picture_id for one in released})


def needs_purge() -> bool:
    """No event tells that a copy has expired, so the periodic purge asks here."""
    return reports.expired_texts().exists()


def purge_expired(began: datetime) -> None:
    """In a purge, before the database's files are scrubbed.

    Raises DatabaseError if the database fails, and OSError if a file operation fails.
    """
    erase_expired()
    with unit_of_work():
        ReportedText.objects.filter(is_erased=True).delete()


class Sweeper(LeaderPeriodic):
    """Erases the expired copies once an hour."""

    name = "reported texts"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(OSError,))

    def run_once(self, stop: threading.Event) -> None:
        erase_expired()


def make_sweeper() -> Sweeper:
    return Sweeper()
