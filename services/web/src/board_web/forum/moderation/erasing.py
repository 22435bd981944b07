"""Erases the copies of reported posts and comments, with their pictures (ADR 0079).

A copy is blanked when staff ask for that, when they delete its text, or 30 days after its reports have closed. A blanked row
triggers the purge, a periodic job that erases deleted texts from disk: it deletes the row and then scrubs the remains of the text
from the database's files.
"""

import logging
import threading
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from django.db.models import Min, Q, QuerySet
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

from board_web.forum.moderation import decisions, reports
from board_web.forum.moderation.models import Report, ReportedPicture, ReportedText
from board_web.forum.pictures import uses
from board_web.forum.pictures.removing import remove_released
from board_web.shared.clients.http import Refused

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 3600.0


def erase(condition: Q) -> None:
    """Erase the copies and the notes of the reports that match. An open report stays open, and shows the present text."""
    for text_id in list(_copies_of(condition).values_list("id", flat=True)):
        _blank(text_id, among=ReportedText.objects.all())
    with_notes = Report.objects.filter(condition).exclude(note="")
    if with_notes.exists():
        with unit_of_work():
            with_notes.update(note="")


def close_and_erase(condition: Q) -> None:
    """Close the reports about texts that staff have deleted, and erase their copies."""
    with unit_of_work():
        reports.close_all(condition)
    erase(condition)


def keep(condition: Q) -> None:
    """Exempt these reports' copies from `erase_for`. Call it before the deletion, which the worker may read at once."""
    with unit_of_work():
        _copies_of(condition).update(erasable_from=None)


def erase_for(decision: Mapping[str, Any]) -> None:
    """If this decision of another service has deleted texts, erase their copies."""
    deleted = reports.deleted_by(decision["action"], decision["kind"], int(decision["subject_id"]))
    if deleted is None:
        return
    erasable = Report.objects.filter(deleted, text__erasable_from__lte=decision["created_at"])
    if report_ids := list(erasable.values_list("id", flat=True)):
        close_and_erase(Q(id__in=report_ids))


def erase_deleted() -> None:
    """Erase the copies of the texts that staff have deleted through the REST API. Raises Refused or Unavailable."""
    oldest = ReportedText.objects.filter(is_erased=False).aggregate(at=Min("erasable_from"))["at"]
    if oldest is None:
        return
    for url in decisions.service_urls():
        for decision in decisions.since(url, oldest):
            erase_for(decision)


def erase_expired() -> None:
    for text_id in list(reports.expired_texts().filter(is_erased=False).values_list("id", flat=True)):
        _blank(text_id, among=reports.expired_texts())  # A report may have come to need this copy since the list was read.


def _copies_of(condition: Q) -> QuerySet[ReportedText]:
    return ReportedText.objects.filter(id__in=Report.objects.filter(condition).values("text_id"), is_erased=False)


def _blank(text_id: int, *, among: QuerySet[ReportedText]) -> None:
    """Blank a copy if it is still `among` these, and delete the files that were kept only as its evidence."""
    pictures = ReportedPicture.objects.filter(text_id=text_id)
    released = list(pictures)
    with unit_of_work():
        if not among.filter(id=text_id).update(title="", content="", is_erased=True):
            return
        Report.objects.filter(text_id=text_id).update(text=None)
        pictures.delete()
    if not released:
        return
    owner_id = released[0].owner_id  # All have the same owner.
    picture_ids = {picture.picture_id for picture in released}
    uses.end_drafts(owner_id, picture_ids)
    try:
        remove_released(owner_id, picture_ids)
    except OSError as error:  # The files are no longer served, so staff's decision need not fail.
        log.warning("the files of copy %d are left to the next sweep of pictures: %s", text_id, error)


def needs_purge() -> bool:
    """Tell the periodic purge whether a copy has expired or was erased, because no event announces that."""
    return reports.expired_texts().exists()


def erase_due(began: datetime) -> None:
    """Purge hook: blank the copies whose time has come, before the purge looks for unused pictures."""
    erase_expired()
    try:
        erase_deleted()
    except (Refused, Unavailable) as error:
        raise NotErased(f"it is not known which reported texts staff have deleted: {error}") from error


def delete_erased(began: datetime) -> None:
    """Purge hook: delete the blanked rows before the database's files are scrubbed."""
    with unit_of_work():
        ReportedText.objects.filter(is_erased=True).delete()


class Sweeper(LeaderPeriodic):
    """Erases the copies that are due once an hour, in the one worker process that is the leader."""

    name = "reported texts"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(Refused, Unavailable))

    def run_once(self, stop: threading.Event) -> None:
        erase_expired()
        erase_deleted()


def make_sweeper() -> Sweeper:
    return Sweeper()
