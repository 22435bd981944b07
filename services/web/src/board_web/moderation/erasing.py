"""Erases the saved copies of reported posts and comments, with their pictures, 30 days after the reports close (ADR 0079).

The background worker blanks the rows hourly. A blanked row triggers the purge, a periodic job that erases deleted texts from
disk: it deletes the row and then scrubs the remains of the text from the database's files.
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
    """Blank the expired copies, and delete the files of pictures that were deleted but kept as evidence for those copies."""
    for text_id in list(reports.expired_texts().filter(is_erased=False).values_list("id", flat=True)):
        pictures = ReportedPicture.objects.filter(text_id=text_id)
        released = list(pictures)
        with unit_of_work():
            if not reports.expired_texts().filter(id=text_id).update(title="", content="", is_erased=True):
                continue  # A report has come to need this copy since the list was read.
            pictures.delete()
        if released:  # All have the same owner. After an OSError here, the hourly sweep of pictures removes the files.
            remove_released(released[0].owner_id, {picture.picture_id for picture in released})


def needs_purge() -> bool:
    """Tell the periodic purge whether a copy has expired, because no event announces that."""
    return reports.expired_texts().exists()


def purge_expired(began: datetime) -> None:
    """Purge hook: delete the expired copies before the database's files are scrubbed."""
    erase_expired()
    with unit_of_work():
        ReportedText.objects.filter(is_erased=True).delete()


class Sweeper(LeaderPeriodic):
    """Erases the expired copies once an hour, in the one worker process that is the leader."""

    name = "reported texts"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(OSError,))

    def run_once(self, stop: threading.Event) -> None:
        erase_expired()


def make_sweeper() -> Sweeper:
    return Sweeper()
