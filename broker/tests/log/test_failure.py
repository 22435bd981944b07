"""Tests of `LogDirFailure`: its message names the file, and only certain I/O errors fail the whole log directory.

`is_of_directory(error)` tells whether an error fails the whole directory, rather than only one operation.
"""

import errno

import pytest
from tinykraft.log.failure import LogDirFailure, is_of_directory
from tinykraft.storage.port import FsyncError, ReadError


def test_message_names_the_error_and_the_path() -> None:
    failure = LogDirFailure("/d/t-0", OSError(errno.EIO, "Input/output error"))
    assert str(failure) == f"[Errno {errno.EIO}] Input/output error on /d/t-0: this log directory has failed"
    assert (failure.path, failure.errno) == ("/d/t-0", errno.EIO)


def test_file_name_of_the_error_replaces_the_directory_path() -> None:
    failure = LogDirFailure("/d/t-0", OSError(errno.EIO, "Input/output error", "/d/t-0/0.log"))
    assert failure.path == "/d/t-0/0.log"


def test_error_without_errno_keeps_its_message() -> None:
    assert "torn on /d: this log directory has failed" in str(LogDirFailure("/d", OSError("torn")))


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT, errno.EMFILE, errno.ENFILE])
def test_lack_of_space_or_descriptors_does_not_fail_the_directory(number: int) -> None:
    assert not is_of_directory(OSError(number, "lacking"))


@pytest.mark.parametrize("number", [errno.EIO, errno.ENOSPC, errno.EDQUOT, errno.EFBIG])
def test_failed_fsync_always_fails_the_directory(number: int) -> None:
    """After a failed fsync the kernel may have dropped the dirty pages, so even a lack of space means lost data."""
    assert is_of_directory(FsyncError(number, "lost"))


def test_write_error_fails_the_directory_but_read_error_does_not() -> None:
    assert is_of_directory(OSError(errno.EIO, "Input/output error"))
    assert is_of_directory(FileNotFoundError(errno.ENOENT, "gone"))
    assert not is_of_directory(ReadError(errno.EIO, "Input/output error", "/d/t-0/0.log"))
