"""Finds the newest backup that web can read: a nightly archive, or the file that `board backup FILE` wrote last."""

import os
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from django.conf import settings

from board_web.base.site import set_up_note
from board_web.club.staff import health_notes

# `board_cli.upkeep.backups.retention` gives these names.
NIGHTLY_PATTERN, NIGHTLY_STEM, INCOMPLETE_SUFFIX = "nightly-*.zip", "nightly-%Y-%m-%dT%H%M%SZ", ".incomplete.zip"


@dataclass(frozen=True)
class Backup:
    """It has every write from before `began_at`, a Unix time. An incomplete one lacks uploads that the board has lost."""

    path: Path
    began_at: float
    is_complete: bool


def newest() -> Backup | None:
    """Return None unless one is newer than the set-up. One from the future does not count: the clock was set back since."""
    set_up_at, now = set_up_note.moment(), time.time()
    backups = [backup for backup in (*_nightly(), *_manual()) if set_up_at <= backup.began_at <= now]
    return max(backups, key=lambda backup: backup.began_at, default=None)


def _nightly() -> list[Backup]:
    """The time comes from the name, because copying a file changes its own."""
    directory = Path(os.environ.get("BOARD_BACKUPS", "").strip() or Path(settings.DATA_DIRECTORY, "backups"))
    backups = []
    for path in directory.glob(NIGHTLY_PATTERN) if directory.is_absolute() else ():
        with suppress(ValueError):  # The board has not given this name.
            began = datetime.strptime(path.name.partition(".")[0], NIGHTLY_STEM).replace(tzinfo=UTC)
            backups.append(Backup(path, began.timestamp(), is_complete=not path.name.endswith(INCOMPLETE_SUFFIX)))
    return backups


def _manual() -> list[Backup]:
    """The file may be anywhere, also where others write. So it must still be this user's, and unchanged."""
    note = health_notes.read_note("manual-backup")
    with suppress(OSError, KeyError, TypeError, ValueError):
        path = Path(note["path"])
        status = path.lstat()
        if (status.st_uid, status.st_size, status.st_mtime_ns) == (os.geteuid(), note["size"], note["modified_ns"]):
            return [Backup(path, float(note["at"]), bool(note["is_complete"]))]
    return []
