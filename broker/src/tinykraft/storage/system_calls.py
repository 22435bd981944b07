"""The calls on files that differ between POSIX systems and Windows (ADR 0134).

Windows does not rename, replace or remove a file that is open, in this process or in another one, such as a virus scanner. It has
no reads and writes at a position, and its locks also block reading. Its usual paths cannot name every topic's directory.
"""

import errno
import ntpath
import os
import sys
import time
from collections.abc import Callable
from typing import TypeVar

from tinykraft.storage.port import InUseError

WINDOWS = sys.platform == "win32"
# How long another program may keep a file open before a call on it fails, and the pause between two attempts.
IN_USE_TIMEOUT_S, IN_USE_POLL_S = 2.0, 0.01
# The errors with which Windows reports an open file. A directory is not empty while a removed file in it is still open.
IN_USE = frozenset({errno.EACCES, errno.ENOTEMPTY} if WINDOWS else ())
EXTENDED_PREFIX = "\\\\?\\"
_T = TypeVar("_T")

if sys.platform == "win32":
    import ctypes
    import msvcrt

    OPEN_FLAGS = os.O_BINARY  # Without it, each byte 0x0A is written as two.

    def pread(descriptor: int, length: int, position: int) -> bytes:
        """Read at a position. This moves the descriptor's offset, so threads must not share it, or a duplicate of it."""
        os.lseek(descriptor, position, os.SEEK_SET)
        return os.read(descriptor, length)

    def pwrite(descriptor: int, data: bytes | bytearray | memoryview, position: int) -> int:
        """Write at a position, with the restriction of `pread`."""
        os.lseek(descriptor, position, os.SEEK_SET)
        return os.write(descriptor, data)

    def lock_byte(descriptor: int, position: int) -> None:
        """Lock one byte, which may lie beyond the end of the file. Raises OSError if it is locked already."""
        os.lseek(descriptor, position, os.SEEK_SET)
        msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)

    def unlock_byte(descriptor: int, position: int) -> None:
        os.lseek(descriptor, position, os.SEEK_SET)
        msvcrt.locking(descriptor, msvcrt.LK_UNLCK, 1)

    def flush_directory(path: str) -> None:
        """Make a directory's entries durable where that is possible. NTFS does it for a user who may write to the directory."""
        kernel = ctypes.windll.kernel32
        # GENERIC_WRITE, all three FILE_SHARE flags, OPEN_EXISTING, and FILE_FLAG_BACKUP_SEMANTICS, which opens a directory.
        if (handle := kernel.CreateFileW(native_path(path), 0x40000000, 7, None, 3, 0x02000000, None)) != -1:
            kernel.FlushFileBuffers(ctypes.c_void_p(handle))
            kernel.CloseHandle(ctypes.c_void_p(handle))

else:
    import fcntl

    OPEN_FLAGS = os.O_CLOEXEC
    pread, pwrite = os.pread, os.pwrite

    def lock_byte(descriptor: int, position: int) -> None:
        """Lock one byte, which may lie beyond the end of the file. Raises OSError if another process has locked it."""
        fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, position)

    def unlock_byte(descriptor: int, position: int) -> None:
        fcntl.lockf(descriptor, fcntl.LOCK_UN, 1, position)


def native_path(path: str) -> str:
    """Return the path to pass to the system, which on Windows is an extended-length path.

    Only such a path may have more than 260 characters, or a name that begins like a device's, as `con.events-0` does.
    """
    if not WINDOWS:
        return path
    # `abspath` would turn the name of a device into that device's path.
    path = ntpath.normpath(ntpath.join(os.getcwd(), path))
    is_share = path.startswith("\\\\")
    return path if path.startswith(EXTENDED_PREFIX) else EXTENDED_PREFIX + (f"UNC{path[1:]}" if is_share else path)


def retry_while_in_use(call: Callable[..., _T], *arguments: object, timeout_s: float = IN_USE_TIMEOUT_S) -> _T:
    """Make a call on a file, and repeat it for `timeout_s` while Windows refuses it because the file is open."""
    # Counting the attempts, rather than the time, leaves them all to a process that was suspended meanwhile.
    attempts_left = int(timeout_s / IN_USE_POLL_S)
    while True:
        try:
            return call(*arguments)
        except OSError as error:
            if error.errno not in IN_USE:
                raise
            if (attempts_left := attempts_left - 1) < 0:
                raise InUseError(error.errno, error.strerror, error.filename) from error
        time.sleep(IN_USE_POLL_S)
