"""Removes pictures that no text (post or comment) of their owner uses, and stray files, which have no `Picture` row.

It runs hourly in the worker, and in each purge, the job that erases deleted content from all files. A report to staff keeps a
copy of the reported text. Until that copy is erased, its pictures' files stay as evidence (`holds`), even without a
`Picture` row. `Picture.seen_at` is when a text last used the picture, or None for a draft. A file is stored as
`pictures/<owner id>/<picture id>…`. A failing storage raises OSError, and a failing service Refused or Unavailable.

A sweep may stall between looking and deleting, so each deletion checks its condition again.
"""

import threading
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime, timedelta

from django.core.files.storage import default_storage
from django.db import transaction
from django.db.models import Q
from servicekit.outbox.faults import NOT_EXAMINED, Fault
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

from board_web.accounts.models import Departure, User
from board_web.forum.pictures import holds, uses
from board_web.forum.pictures.models import DIRECTORY, Picture
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.markup.picture_addresses import ID_LENGTH
from board_web.shared.uploads.operations import hidden, listed, walk

# The grace period for drafts, and for a picture that is moved between texts. Pages and the docs mention this duration.
UNUSED_RETENTION = timedelta(days=2)
STRAY_RETENTION = timedelta(minutes=10)  # A younger stray file may be an upload that is about to get its row.
FIRST_SECONDS, INTERVAL_SECONDS = 60.0, 3600.0  # The delay of the first sweep, and the time between sweeps.


def remove(picture: Picture) -> None:
    """Delete a picture's row, and its files unless a report retains them."""
    with transaction.atomic():
        Picture.objects.filter(id=picture.id).delete()
    remove_files(picture)


def remove_files(picture: Picture) -> None:
    """Delete the files of a picture whose row is gone or has another owner now, unless a report retains them."""
    for path in {picture.address.path, picture.address.page_path}:
        if not _is_needed(picture.owner_id, picture.id):  # A repeated upload gets the same id, and may have a row by now.
            default_storage.delete(picture.file_name(path))


def _is_needed(owner_id: int, picture_id: str) -> bool:
    """Return whether a row or a report needs this picture's files in this owner's directory."""
    if Picture.objects.filter(id=picture_id, owner_id=owner_id).exists():
        return True
    return owner_id in holds.reported_owner_ids(picture_id)


def remove_unused(owner: User, *, at_once: bool = False) -> None:
    """Remove the owner's unused pictures. With `at_once`, those that were once posted get no grace period."""
    # Read the pictures before the texts, so that a picture posted in between still counts as a draft.
    pictures = list(Picture.objects.filter(owner=owner).select_related("owner"))
    if holds.is_held(owner.id):
        return
    used_ids = uses.ids_used_by(owner)
    uses.note_seen(owner, used_ids & {picture.id for picture in pictures})
    removable = [picture for picture in pictures if picture.id not in used_ids and _is_due(picture, at_once=at_once)]
    if not removable:
        return
    _require_intact_databases()
    # The texts are read a page at a time, so one reading can miss a picture that is moved from one text to another.
    used_ids = uses.ids_used_by(owner)
    for picture in removable:
        if picture.id not in used_ids and _delete_row_if_unchanged(picture):
            remove_files(picture)


@transaction.atomic
def _delete_row_if_unchanged(picture: Picture) -> bool:
    """Delete the row unless the picture was posted, handed over or imported again since it was read. Return whether it was."""
    owner = User._base_manager.select_for_update().filter(id=picture.owner_id).first()
    if owner is None or owner.version != picture.owner.version or holds.is_held(owner.id):
        return False
    unchanged = Picture.objects.filter(id=picture.id, owner=owner, seen_at=picture.seen_at, created_at=picture.created_at)
    deleted_count, _ = unchanged.delete()
    return deleted_count > 0


def has_no_texts(owner: User) -> bool:
    """Return whether it is certain that no post or comment is the owner's. Raises Refused or Unavailable."""
    if uses.has_texts(owner):
        return False
    _require_intact_databases()
    return True


def _is_due(picture: Picture, *, at_once: bool) -> bool:
    return (at_once and picture.seen_at is not None) or (picture.seen_at or picture.created_at) < now() - UNUSED_RETENTION


def _require_intact_databases() -> None:
    """Raise Unavailable if a service may have lost its database, because all pictures would then seem unused."""
    for kind in uses.KINDS:  # The article service and the comment service.
        state = board.outbox(uses.service_url(kind)).get("log")  # How that service's database compares with its Kafka log.
        if state in (Fault.LOST_DATABASE, Fault.OLDER_DATABASE, NOT_EXAMINED):
            raise Unavailable(f"the database of {kind} may be incomplete ({state}), so no picture is removed")


def remove_files_of(owner_id: int, *, kept: Iterable[str] = (), before: datetime | None = None) -> None:
    """Delete a user's files, except those of `kept` and of reported pictures.

    With `before`, delete only stray files that are older than that.
    """
    directory = f"{DIRECTORY}/{owner_id}"
    kept = set(kept)
    for name in listed(default_storage, directory)[1]:  # Like `Storage.listdir`, `listed` returns (directories, files).
        path = f"{directory}/{name}"
        picture_id = name[:ID_LENGTH]
        if picture_id in kept or owner_id in holds.reported_owner_ids(picture_id):
            continue
        with suppress(FileNotFoundError):
            if before is None or (default_storage.get_modified_time(path) < before and _is_stray(path)):
                default_storage.delete(path)


def remove_released(owner_id: int, picture_ids: set[str]) -> None:
    """A report no longer needs these pictures: delete the files of those that have neither a row nor another report."""
    directory = f"{DIRECTORY}/{owner_id}"
    for name in listed(default_storage, directory)[1]:
        path = f"{directory}/{name}"
        if name[:ID_LENGTH] in picture_ids and _is_stray(path):
            default_storage.delete(path)


def _remove_strays() -> None:
    """Delete the stray files that a crash leaves. Those of unknown users stay, because the accounts' database may be lost."""
    for owner_id in (int(name) for name in listed(default_storage, DIRECTORY)[0] if name.isdecimal()):
        if _is_known_owner(owner_id):
            kept = Picture.objects.filter(owner_id=owner_id).values_list("id", flat=True)
            remove_files_of(owner_id, kept=kept, before=now() - STRAY_RETENTION)


def sweep(*, at_once: bool = False, stop: threading.Event | None = None) -> None:
    """Remove the unused pictures of all users, and then the files without a row."""
    # Without `at_once`, skip the owners all of whose pictures were recently seen in a text (`seen_at`).
    may_be_unused = Q() if at_once else Q(seen_at=None) | Q(seen_at__lt=now() - uses.SEEN_PRECISION)
    for owner in User._base_manager.filter(id__in=Picture.objects.filter(may_be_unused).values("owner_id")):
        if stop is not None and stop.is_set():
            return
        remove_unused(owner, at_once=at_once)
    _remove_strays()


def erase_unused(began: datetime) -> None:
    """Purge hook: remove the pictures of deleted and edited texts. Raises NotErased if that cannot be completed."""
    try:
        sweep(at_once=True)
    except (Refused, Unavailable) as error:
        raise NotErased(f"the pictures of deleted texts were not removed: {error}") from error
    for name in filter(_is_stray, hidden(default_storage, DIRECTORY)):  # Old versions that a versioned S3 bucket keeps.
        default_storage.delete(name)
    # The sweep spares young stray files, but one from before the purge `began` may be deleted content, so the purge must fail.
    picture_ids = set(Picture.objects.values_list("id", flat=True))
    for name in walk(default_storage, [DIRECTORY]):
        with suppress(FileNotFoundError):
            if (
                name.rpartition("/")[2][:ID_LENGTH] not in picture_ids
                and _is_stray(name)
                and default_storage.get_modified_time(name) < began
            ):
                raise NotErased(f"{name} belongs to no picture, but may be an unfinished upload; purge again in 10 minutes")


def _is_stray(name: str) -> bool:
    """Return whether a file belongs to an account, existing or deleted (a `Departure` row), but to no picture or report."""
    _, directory, file = name.split("/")
    owner_id = int(directory)
    # A hand-over changes the row before it ends its hold, so the hold has to be read first.
    if holds.is_held(owner_id) or _is_needed(owner_id, file[:ID_LENGTH]):
        return False
    return _is_known_owner(owner_id)


def _is_known_owner(owner_id: int) -> bool:
    return User._base_manager.filter(id=owner_id).exists() or Departure.objects.filter(user_id=owner_id).exists()


class Sweeper(LeaderPeriodic):
    """Removes unused pictures once an hour. Until then they take space, but are not served."""

    name = "pictures"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, initial_delay_seconds=FIRST_SECONDS, errors=(Refused, Unavailable, OSError))

    def run_once(self, stop: threading.Event) -> None:
        sweep(stop=stop)


def make_sweeper() -> Sweeper:
    return Sweeper()
