"""Replaces a file atomically without blocking the event loop: write a temporary file, fsync, rename, and fsync the directory.

Votes, snapshots and checkpoints use this, on any `Storage`. `done` is called exactly once, whatever fails.
"""

import posixpath
from collections.abc import Callable

from tinykraft.storage.port import File, FsyncError, Lane, Storage

TEMPORARY = ".tmp"
Done = Callable[[OSError | None], None]


def replace_soon(
    storage: Storage,
    path: str,
    data: bytes,
    done: Done,
    *,
    lane: Lane = Lane.PARTITIONS,
    temporary: str = "",
    is_wanted: Callable[[], bool] = lambda: True,
) -> None:
    """Replace a small file; `done` is called when that is durable, or with the error, and the old file is unchanged.

    Writes to one path that overlap need different names for the `temporary` file. `is_wanted`: as in `put_in_place`.
    """
    file = None
    try:
        file = storage.open(temporary or path + TEMPORARY)
        file.truncate(0)
        file.append([data])
    except OSError as error:
        if file is not None:
            file.close()
        done(error)
        return
    put_in_place(storage, file, path, done, lane=lane, is_wanted=is_wanted)


def put_in_place(
    storage: Storage,
    file: File,
    path: str,
    done: Done,
    *,
    lane: Lane = Lane.PARTITIONS,
    is_wanted: Callable[[], bool] = lambda: True,
) -> None:
    """Make a written file durable, close it and rename it to `path`.

    If `is_wanted` returns False after the fsync, because a later write has replaced this one, nothing is renamed.
    """

    def synced(error: OSError | None) -> None:
        file.close()
        if isinstance(error, FsyncError):
            # Only the new file is lost, and the next attempt writes all of it again, so a full disk is harmless here.
            error = OSError(error.errno, error.strerror, error.filename)
        if error is None and is_wanted():
            try:
                storage.rename(file.path, path)
            except OSError as failure:
                error = failure
            else:
                storage.fsync_soon((), done, [posixpath.dirname(path)], lane=lane)
                return
        done(error)

    storage.fsync_soon([file], synced, lane=lane)
