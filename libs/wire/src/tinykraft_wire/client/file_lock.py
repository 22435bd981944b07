"""An exclusive lock on an open file, for which threads and processes queue in the kernel: flock(2), or LockFileEx on Windows."""

import sys

if sys.platform == "win32":
    import ctypes
    import msvcrt

    FAIL_IMMEDIATELY, EXCLUSIVE = 1, 2
    # A lock there also blocks reads and writes, so it covers one byte far beyond the file's end.
    OVERLAPPED = bytes(2 * ctypes.sizeof(ctypes.c_void_p)) + (1 << 30).to_bytes(16, "little")
else:
    import fcntl


def lock_file(descriptor: int, *, wait: bool = True) -> None:
    """Lock a file until the descriptor and its duplicates are closed. Raises BlockingIOError if it is locked, unless `wait`."""
    if sys.platform == "win32":
        handle, flags = ctypes.c_void_p(msvcrt.get_osfhandle(descriptor)), EXCLUSIVE | (0 if wait else FAIL_IMMEDIATELY)
        if not ctypes.windll.kernel32.LockFileEx(handle, flags, 0, 1, 0, ctypes.create_string_buffer(OVERLAPPED)):
            raise BlockingIOError(ctypes.FormatError())
    else:
        fcntl.flock(descriptor, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
