"""Writes a user's data export in a Celery task, and keeps the file for a day. `export` produces its contents.

Invariants: a user has at most one export. A file's name begins with the id of its task, and a file without such a row is removed.
Backups leave the files out. An `Export` row has a `due_at` while its task is unfinished, and a `file_name` once the file is
complete.
"""

import logging
import tempfile
from contextlib import suppress
from datetime import datetime, timedelta
from typing import IO

from django.core.files import File
from django.core.files.storage import default_storage
from django.db.models import QuerySet
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.erasing.batches import written_before

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.personal import export, task_rows
from board_web.personal.models import Export
from board_web.uploads.operations import hidden, listed
from board_web.visits.recording import visits

log = logging.getLogger(__name__)
# A directory in the upload storage, which the web process and the worker share. No web server may publish it.
DIRECTORY = "exports"
RETENTION = timedelta(days=1)  # Pages and the docs mention this duration.
RETRY_TIMEOUT = timedelta(hours=6)
# This limit excludes pictures and attachments, which are added while the file is sent.
BYTES_MAX = 256 << 20
ID_LENGTH = 32  # Of a task's id in hexadecimal.


def request(user: User) -> None:
    """Start an export that replaces the last one, unless one is in progress. Raises limits.TooMany at the rate limit."""
    # The latest visits are in this process's memory, which the task cannot see.
    visits.write()
    with unit_of_work():
        # The row lock serializes concurrent requests.
        is_there = User.objects.select_for_update().filter(id=user.id).exists()
        if is_there and not _unexpired().filter(user=user, due_at__isnull=False).exists():
            limits.count_download(user)
            Export.objects.filter(user=user).delete()
            EXPORTS.begin(Export(user=user))  # Saves the row and enqueues its task.


def latest(user: User) -> Export | None:
    """Return the user's current export, or None if there is none or its file is gone, as after a restore."""
    found = _unexpired().filter(user=user).first()
    return None if found is None or (found.file_name and not default_storage.exists(found.file_name)) else found


def open_file(user: User) -> IO[bytes] | None:
    """Open the user's export, or return None unless it is complete."""
    found = latest(user)
    with suppress(FileNotFoundError):
        return default_storage.open(found.file_name) if found is not None and found.file_name else None
    return None


def _unexpired() -> QuerySet[Export]:
    return Export.objects.filter(created_at__gt=now() - RETENTION)


def prepare(wanted: Export) -> None:
    """The task's work: write and store the file. Raises task_rows.TryAgain if a retry may succeed."""
    name, failed = f"{DIRECTORY}/{wanted.task_id.hex}.json", f"the data of user {wanted.user_id} was not exported"
    try:
        with tempfile.TemporaryFile() as file:
            export.write(wanted.user, file, BYTES_MAX)
            remove_strays()
            # A directory storage chooses another name if a killed attempt has left a file.
            name = default_storage.save(name, File(file))
    except export.TooLarge:
        log.error("%s: it has more than %d MiB", failed, BYTES_MAX >> 20)
        return
    except (Unavailable, OSError) as error:
        raise task_rows.TryAgain(f"{failed}: {error}") from None
    with unit_of_work():
        is_wanted = Export.objects.filter(task_id=wanted.task_id, due_at__isnull=False).update(file_name=name, due_at=None)
    if not is_wanted:  # The export was replaced or deleted meanwhile.
        default_storage.delete(name)


EXPORTS = task_rows.Kind("board_web.tasks.export_data", Export, prepare, RETRY_TIMEOUT)


def remove_expired() -> None:
    """Delete the expired exports and their files."""
    if (expired := Export.objects.filter(created_at__lte=now() - RETENTION)).exists():
        with unit_of_work():
            expired.delete()
    remove_strays()


def remove_strays() -> None:
    """Delete the files without a row: those of deleted accounts, replaced exports and killed attempts."""
    # List the files before reading the rows, because a row is always created before its file.
    if not (files := listed(default_storage, DIRECTORY)[1]):
        return
    rows = Export.objects.values_list("task_id", "file_name", "due_at")
    kept = {task_id.hex if due_at else name for task_id, name, due_at in rows}  # An unfinished task keeps all its files.
    for file in files:
        if not kept & {file[:ID_LENGTH], f"{DIRECTORY}/{file}"}:
            default_storage.delete(f"{DIRECTORY}/{file}")


def erase(began: datetime) -> None:
    """When deleted texts are purged from disk, delete earlier exports, which may hold them, and restart unfinished ones."""
    EXPORTS.renew(created_at__lt=began)
    EXPORTS.renew(created_at__gt=now())  # Created before the clock was set back.
    with unit_of_work():
        Export.objects.filter(written_before("created_at", began), due_at__isnull=True).delete()
    remove_strays()
    for name in hidden(default_storage, DIRECTORY):  # Deleted files that a versioned bucket still keeps.
        default_storage.delete(name)
