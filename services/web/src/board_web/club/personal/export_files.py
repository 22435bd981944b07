"""Writes a user's data export in a Celery task, and keeps the file for a day. `export` produces its contents.

A user has at most one `Export` row. It has a `due_at` while its task is unfinished, and a `file_name` once the file is complete.
A file's name begins with the id of its task, and a file that belongs to no row is removed. Backups leave the files out.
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
from board_web.base import task_rows
from board_web.club.personal.models import Export
from board_web.forum.visits.recording import visits
from board_web.shared.uploads.operations import hidden, listed

log = logging.getLogger(__name__)
# A directory in the upload storage, which the web process and the worker share. No web server may publish it.
DIRECTORY = "exports"
RETENTION = timedelta(days=1)  # Pages and the docs mention this duration.
RETRY_TIMEOUT = timedelta(hours=6)
BYTES_MAX = 256 << 20  # This limit excludes pictures and attachments, which are added while the file is sent.
ID_LENGTH = 32  # Of a task's id in hexadecimal.


def request(user: User) -> None:
    """Start an export that replaces the last one, unless one is in progress. Raises limits.TooMany at the rate limit."""
    visits.write_all_of(user.id)  # The task finds the record of threads read only in the database.
    with unit_of_work():
        # The row lock serializes concurrent requests.
        user_exists = User.objects.select_for_update().filter(id=user.id).exists()
        if user_exists and not _unexpired().filter(user=user, due_at__isnull=False).exists():
            limits.count_download(user)
            Export.objects.filter(user=user).delete()
            EXPORTS.begin(Export(user=user))  # Saves the row and enqueues its task.


def latest(user: User) -> Export | None:
    """Return the user's current export, or None if there is none or its file is gone, as after a restore."""
    row = _unexpired().filter(user=user).first()
    return None if row is None or (row.file_name and not default_storage.exists(row.file_name)) else row


def open_file(user: User) -> IO[bytes] | None:
    """Open the user's export, or return None unless it is complete."""
    row = latest(user)
    with suppress(FileNotFoundError):
        return default_storage.open(row.file_name) if row is not None and row.file_name else None
    return None


def _unexpired() -> QuerySet[Export]:
    return Export.objects.filter(created_at__gt=now() - RETENTION)


def prepare(wanted: Export) -> None:
    """The task's work: write and store the file. Raises task_rows.TryAgain if a retry may succeed."""
    from board_web.club.personal import export  # noqa: PLC0415 - a purge needs only `erase`, and this import takes 2 MB

    name = f"{DIRECTORY}/{wanted.task_id.hex}.json"
    failure_text = f"the data of user {wanted.user_id} was not exported"
    try:
        with tempfile.TemporaryFile() as file:
            export.write(wanted.user, file, BYTES_MAX)
            remove_strays()
            # Keep the name that `save` returns: it differs if a killed attempt has left a file with this name.
            name = default_storage.save(name, File(file))
    except export.TooLarge:
        log.error("%s: it has more than %d MiB", failure_text, BYTES_MAX >> 20)
        return
    except (Unavailable, OSError) as error:
        raise task_rows.TryAgain(f"{failure_text}: {error}") from None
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
    _directories, files = listed(default_storage, DIRECTORY)
    if not files:
        return
    rows = Export.objects.values_list("task_id", "file_name", "due_at")
    # A finished export keeps the file that it names. An unfinished one keeps every file that begins with its task's id.
    kept = {task_id.hex if due_at else name for task_id, name, due_at in rows}
    for file in files:
        if file[:ID_LENGTH] not in kept and f"{DIRECTORY}/{file}" not in kept:
            default_storage.delete(f"{DIRECTORY}/{file}")


def erase(began: datetime) -> None:
    """A purge erases deleted texts from disk. Delete the exports from before it `began`, because they may hold such texts."""
    EXPORTS.renew(created_at__lt=began)  # Restarts the unfinished exports with a new task.
    EXPORTS.renew(created_at__gt=now())  # Also those that seem to be from the future, because the clock was set back.
    with unit_of_work():
        Export.objects.filter(written_before("created_at", began), due_at__isnull=True).delete()
    remove_strays()
    for name in hidden(default_storage, DIRECTORY):  # Deleted files that a versioned bucket still keeps.
        default_storage.delete(name)
