"""A person's data as a file that a task writes, and that waits a day for its owner (`export` has its contents).

Invariants: a person has one at most. A file's name begins with the id of its task, and a file without such a row is removed.
Backups leave the files out.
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
# In the storage of uploads, which the web process and the worker share. No web server may publish it.
DIRECTORY = "exports"
# Pages and the docs name this time.
RETENTION = timedelta(days=1)
RETRY_TIMEOUT = timedelta(hours=6)
# Without the pictures, which are added while the file is sent.
BYTES_MAX = 256 << 20
ID_LENGTH = 32


def request(user: User) -> None:
    """A new file in place of the last one, unless one is being written. Raises limits.TooMany if a rate limit is reached."""
    # The latest visits are in this process's memory, which the task cannot see.
    visits.write()
    with unit_of_work():
        # Of two clicks one is first.
        is_there = User.objects.select_for_update().filter(id=user.id).exists()
        if is_there and not _unexpired().filter(user=user, due_at__isnull=False).exists():
            limits.count_download(user)
            Export.objects.filter(user=user).delete()
            EXPORTS.begin(Export(user=user))


def latest(user: User) -> Export | None:
    """None also when its file is gone, as after a restore."""
    found = _unexpired().filter(user=user).first()
    return None if found is None or (found.file_name and not default_storage.exists(found.file_name)) else found


def open_file(user: User) -> IO[bytes] | None:
    """None unless it is complete."""
    found = latest(user)
    with suppress(FileNotFoundError):
        return default_storage.open(found.file_name) if found is not None and found.file_name else None
    return None


def _unexpired() -> QuerySet[Export]:
    return Export.objects.filter(created_at__gt=now() - RETENTION)


def prepare(wanted: Export) -> None:
    """Raises task_rows.TryAgain if the attempt failed and may succeed later."""
    name, failed = f"{DIRECTORY}/{wanted.task_id.hex}.json", f"the data of user {wanted.user_id} was not exported"
    try:
        with tempfile.TemporaryFile() as file:
            export.write(wanted.user, file, BYTES_MAX)
            remove_strays()
            # A directory chooses another name where an attempt that was killed has left a file.
            name = default_storage.save(name, File(file))
    except export.TooLarge:
        log.error("%s: it has more than %d MiB", failed, BYTES_MAX >> 20)
        return
    except (Unavailable, OSError) as error:
        raise task_rows.TryAgain(f"{failed}: {error}") from None
    with unit_of_work():
        is_wanted = Export.objects.filter(task_id=wanted.task_id, due_at__isnull=False).update(file_name=name, due_at=None)
    if not is_wanted:
        default_storage.delete(name)


EXPORTS = task_rows.Kind("board_web.tasks.export_data", Export, prepare, RETRY_TIMEOUT)


def remove_expired() -> None:
    """Raises OSError if a file operation fails."""
    if (expired := Export.objects.filter(created_at__lte=now() - RETENTION)).exists():
        with unit_of_work():
            expired.delete()
    remove_strays()


def remove_strays() -> None:
    """The files of deleted accounts, of replaced exports and of attempts that were killed.

    Raises OSError if a file operation fails.
    """
    # Before the rows: a file's row is older than the file.
    if not (files := listed(default_storage, DIRECTORY)[1]):
        return
    rows = Export.objects.values_list("task_id", "file_name", "due_at")
    kept = {task_id.hex if due_at else name for task_id, name, due_at in rows}
    for file in files:
        if not kept & {file[:ID_LENGTH], f"{DIRECTORY}/{file}"}:
            default_storage.delete(f"{DIRECTORY}/{file}")


def erase(began: datetime) -> None:
    """In a purge: earlier files may have what was deleted since. One that is being written begins again.

    Raises OSError if a file operation fails.
    """
    EXPORTS.renew(created_at__lt=began)
    EXPORTS.renew(created_at__gt=now())
    with unit_of_work():
        Export.objects.filter(written_before("created_at", began), due_at__isnull=True).delete()
    remove_strays()
    for name in hidden(default_storage, DIRECTORY):
        default_storage.delete(name)
