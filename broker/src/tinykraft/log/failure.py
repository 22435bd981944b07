"""Classifies disk errors: do they concern one operation, or has the whole log directory failed?

After a failed fsync the kernel may have dropped the dirty pages, so no data in the directory is known to be durable. The node is
notified once, and stops: a second fsync could succeed although the data is lost. A failed write is treated the same way.

Four kinds of errors fail only the one operation: a lack of space or of file descriptors, which may be temporary; a `ReadError`
(docs/adr/0017); a `NameCollision`; and an `InUseError`. An fsync that fails for lack of space still fails the directory.
"""

import contextlib
import errno
from collections.abc import Iterator

from tinykraft.storage.port import FsyncError, InUseError, ReadError

NO_SPACE = frozenset({errno.ENOSPC, errno.EDQUOT})
# The disk, a quota or a file is full, or the process or the machine has run out of file descriptors.
LACKING = NO_SPACE | frozenset({errno.EFBIG, errno.EMFILE, errno.ENFILE})


class NameCollision(OSError):
    """A partition's directory cannot be created: the file system ignores case, and another topic differs only in case."""


def is_of_directory(error: OSError) -> bool:
    """Return whether the error means that the whole log directory has failed, rather than one operation."""
    is_local = error.errno in LACKING or isinstance(error, ReadError | NameCollision | InUseError)
    return isinstance(error, FsyncError) or not is_local


@contextlib.contextmanager
def unless_disk_is_full() -> Iterator[None]:
    """Ignore a lack of space, around a write whose content stays in memory and is written later."""
    try:
        yield
    except OSError as error:
        if error.errno not in NO_SPACE or isinstance(error, FsyncError):
            raise


class LogDirFailure(OSError):
    """A log directory has failed. The attribute `path` is the file that `cause` names, or else the `path` that was given."""

    def __init__(self, path: str, cause: OSError) -> None:
        self.path = str(cause.filename or path)
        super().__init__(cause.errno, f"{cause.strerror or cause} on {self.path}: this log directory has failed")
