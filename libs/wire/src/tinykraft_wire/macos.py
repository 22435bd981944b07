"""Makes up for two defaults of macOS: an fsync that stops at the drive's cache, and a limit of 256 open files."""

import errno
import os
import sys
from pathlib import Path

if sys.platform == "darwin":
    import fcntl
    import resource

OPEN_FILES = 1024  # Linux's usual limit, for which the servers' limits on connections are chosen. `select` takes no more.


def full_fsync(descriptor: int) -> None:
    """Make a file or a directory survive a power cut. Raises OSError."""
    os.fsync(descriptor)
    if sys.platform == "darwin":
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY):  # A network share lacks it.
                raise


def fsync_path(path: Path) -> None:
    """Like `full_fsync`, by name. Fsync a directory after creating, renaming or deleting a file in it. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        full_fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL or not path.is_dir():  # Some network file systems cannot fsync a directory.
            raise
    finally:
        os.close(descriptor)


def raise_open_files_limit() -> None:
    """On macOS, let this process and its children open OPEN_FILES files, as far as the hard limit allows."""
    if sys.platform == "darwin":
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if 0 <= soft < OPEN_FILES:  # Python may report "unlimited" as a negative number.
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard if 0 <= hard < OPEN_FILES else OPEN_FILES, hard))
