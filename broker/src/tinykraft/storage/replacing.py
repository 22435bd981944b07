"""Replaces a file atomically without blocking the event loop: write a temporary file, fsync, rename, and fsync the directory.

Raft votes, snapshots and checkpoints use this. `done` is called exactly once, whatever fails. `lane` selects the fsync queue.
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
    """Replace a small file; `done` gets None once that is durable, or the error. The file is never left half written.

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
            # FsyncError would mean that data is lost. Here only the temporary file is, which a retry rewrites, so downgrade it.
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
