"""Checks and locks the directory that a backup is restored into, and cleans it up after a failure.

`paths.restore_marker` exists from before the first change until everything is on disk. No board starts on such a directory, and
the next restore replaces its content. The directory is filled in place, because it may be the root of a file system.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tinykraft_wire.macos import fsync_path

from board_cli.deployment import lock, privacy
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.preconditions import DISK_HAS, FREE_BYTES_MIN
from board_cli.services import SERVICES
from board_cli.upkeep.backups.archive import KEYS, UPLOADS


def check(layout: Layout) -> None:
    """Check the directory without changing it. Raises CliError if it is in use or not empty, and OSError if it is unreadable."""
    if layout.data.exists() and not layout.data.is_dir():
        raise CliError(f"{layout.data} is not a directory; choose a new or an empty one with --data DIR")
    if (pid := lock.holder(layout.paths.lock_file)) is not None:
        raise _in_use(layout, pid)
    _check_empty(layout)


def _check_empty(layout: Layout) -> None:
    # On a server, each database says itself whether it is empty.
    if not deployment().has_database_files or not layout.data.exists():
        return
    allowed = {layout.data / DISK_HAS, layout.paths.lock_file.parent}  # DISK_HAS is "lost+found".
    if layout.paths.restore_marker.exists():
        allowed |= {layout.paths.restore_marker, *_restored(layout)}
    if others := set(layout.data.iterdir()) - allowed:
        raise CliError(
            f"{layout.data} is not empty: it holds {min(others).name}. Nothing was changed; "
            "move the directory away, or choose a new one with --data DIR"
        )


def check_space(layout: Layout, needed: int) -> None:
    """Raises CliError unless the disk has room for `needed` bytes and a reserve, and OSError if it cannot be read."""
    free = shutil.disk_usage(next(path for path in (layout.data, *layout.data.parents) if path.exists())).free
    if layout.paths.restore_marker.exists():
        free += sum(file.stat().st_size for path in _restored(layout) for file in path.rglob("*") if file.is_file())
    if free < needed + FREE_BYTES_MIN:
        raise CliError(
            f"the disk of {layout.data} has {free // 2**20} MiB free, and {(needed + FREE_BYTES_MIN) // 2**20 + 1} MiB are "
            "needed. Nothing was changed; free some space, or choose another place with --data DIR"
        )


@contextmanager
def filling(layout: Layout) -> Iterator[None]:
    """Lock the directory while the block fills it, and remove the new files if the block fails.

    Raises CliError if the directory is in use or not empty, and OSError if it cannot be written.
    """
    is_new = not layout.data.exists()
    layout.data.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        held = lock.take(layout.paths.lock_file)
    except lock.Held as other:
        raise _in_use(layout, other.pid) from None
    try:
        _check_empty(layout)  # Checked again, now that the lock keeps other processes out.
        if deployment().has_database_files:  # A volume's mode is left to Compose or Kubernetes.
            privacy.restrict(layout.data)
        with _marked(layout):
            yield
    finally:
        held.release()
        with suppress(OSError):  # These directories are removed only if they are empty.
            layout.paths.lock_file.parent.rmdir()
            if is_new:
                layout.data.rmdir()


@contextmanager
def _marked(layout: Layout) -> Iterator[None]:
    """Keep the restore marker on disk during the block, after clearing what an interrupted restore has left."""
    if layout.paths.restore_marker.exists():
        _clear(layout)
    layout.paths.restore_marker.touch()
    try:
        fsync_path(layout.data)
        yield
        layout.paths.republish_marker.touch()  # Makes the next start fill the Kafka log from the restored databases.
        fsync_path(layout.data)
    except BaseException:
        # In containers the rows are in PostgreSQL, which this cannot clear, so the restore marker stays.
        if deployment().has_database_files:
            with suppress(OSError):
                _clear(layout)
                layout.paths.restore_marker.unlink()
        raise
    layout.paths.restore_marker.unlink()
    fsync_path(layout.data)


def _restored(layout: Layout) -> list[Path]:
    """Return the paths that a restore creates."""
    names = (KEYS, UPLOADS, *(service.name for service in SERVICES.values() if service.database))
    return [layout.paths.republish_marker, *(layout.data / name for name in names)]


def _clear(layout: Layout) -> None:
    for path in _restored(layout):
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)


def _in_use(layout: Layout, pid: int) -> CliError:
    if layout.paths.restore_marker.exists():
        return CliError(f"another restore into {layout.data} is running (process {pid}); wait for its end")
    return CliError(
        f"a board runs on {layout.data} (process {pid}). Nothing was changed; choose a new directory with --data DIR, "
        f"or end it with {PROGRAM} down and move the directory away"
    )
