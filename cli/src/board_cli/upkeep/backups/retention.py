"""Decides how much of a disk the nightly backups may take, and which older archives a new one replaces (docs/backups.md)."""

import shutil
from datetime import UTC, datetime
from pathlib import Path

from board_cli.running.startup import preconditions

PATTERN = "nightly-*.zip"  # Web offers the newest for download (`board_web.club.staff.backup_files`).
STEM = "nightly-%Y-%m-%dT%H%M%SZ"  # The time, in UTC, at which the backup began.
INCOMPLETE_SUFFIX = ".incomplete.zip"  # Such an archive can be restored, but lacks uploads that the board has lost.
KEPT = 7
# The smaller of these two stays free. Below that, /mod/system warns of the disk.
FREE_SHARE_MIN = 0.1
FREE_BYTES_MIN = 5 << 30
GROWTH_FACTOR = 1.25  # The next archive gets this many times the room of the newest.


def archives(directory: Path) -> list[Path]:
    """Return the nightly archives, the oldest first."""
    return sorted(directory.glob(PATTERN))


def began_at(archive: Path) -> float:
    """Return the Unix time in an archive's name, or 0 if the board has not given that name."""
    try:
        return datetime.strptime(archive.name.partition(".")[0], STEM).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return 0.0


def reserve_bytes(directory: Path) -> int:
    """Return how much of this directory's disk a nightly backup must leave free. It is never less than a board needs to start."""
    share = int(shutil.disk_usage(directory).total * FREE_SHARE_MIN)
    warning_level = min(share, FREE_BYTES_MIN)
    return max(warning_level, preconditions.FREE_BYTES_MIN)


def room_bytes(directory: Path) -> int:
    """Return the free space beyond the reserve. It is negative if part of the reserve is used."""
    return shutil.disk_usage(directory).free - reserve_bytes(directory)


def delete_replaced_by(new: Path) -> None:
    """Delete the archives that `new` replaces. It must be on disk, and have been read back.

    Raises OSError if a file cannot be deleted, or if `new` has gone, in which case nothing is deleted.
    """
    next_bytes = int(new.stat().st_size * GROWTH_FACTOR)
    # The new archive is not the last by name if the clock was set back.
    others = [archive for archive in archives(new.parent) if archive != new]
    recent = others[-(KEPT - 1) :]
    spare = []
    for archive in others:
        if not _can_replace(new, archive):
            continue
        if archive in recent:
            spare.append(archive)
        else:
            archive.unlink(missing_ok=True)
    # Nothing may be deleted while the next backup is written. So on a disk that holds fewer than KEPT, its room is made now.
    _free(next_bytes - room_bytes(new.parent), spare)


def _can_replace(new: Path, old: Path) -> bool:
    """An incomplete archive replaces no complete one, which may have the only copy of the lost uploads."""
    return old.name.endswith(INCOMPLETE_SUFFIX) or not new.name.endswith(INCOMPLETE_SUFFIX)


def _free(lacking_bytes: int, spare: list[Path]) -> None:
    """Delete the first of the spare archives until this much is freed, or none if all of them would not suffice."""
    sizes = {archive: archive.stat().st_size for archive in spare}
    if sum(sizes.values()) < lacking_bytes:
        return
    for archive, size in sizes.items():
        if lacking_bytes <= 0:
            return
        archive.unlink(missing_ok=True)
        lacking_bytes -= size
