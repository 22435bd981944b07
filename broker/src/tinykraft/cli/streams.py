"""Makes the standard streams behave on Windows as on other systems: input with a timeout, and output in UTF-8 with LF."""

import errno
import io
import math
import os
import queue
import select
import sys
import threading
from contextlib import suppress
from typing import Any

READ_BYTES = 64 << 10
# Python runs a signal's handler only between waits. A signal that arrives just before a wait does not interrupt it, and on
# Windows none does. So no single wait is longer than this.
POLL_S = 0.1
STD_INPUT_HANDLE = -10


class Input:
    """Reads from a file descriptor with a timeout. On Windows, where `select` takes only sockets, a thread reads ahead."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._chunks: queue.Queue[bytes] = queue.Queue(1)
        if sys.platform == "win32":
            import ctypes  # noqa: PLC0415 - only Windows needs it

            # A library that is being loaded may inspect the standard input, and would hang while the thread waits for that.
            ctypes.windll.kernel32.SetStdHandle(STD_INPUT_HANDLE, None)
            threading.Thread(target=self._read_ahead, args=(os.dup(descriptor),), name="input", daemon=True).start()

    def read(self, timeout_s: float | None) -> bytes | None:
        """Return the next bytes, b"" at the end of the input, or None after the timeout (None waits indefinitely)."""
        left_s = math.inf if timeout_s is None else timeout_s
        while True:
            data = self._wait(min(left_s, POLL_S))
            left_s -= POLL_S
            if data is not None or left_s <= 0:
                return data

    def _wait(self, timeout_s: float) -> bytes | None:
        if sys.platform == "win32":
            with suppress(queue.Empty):
                return self._chunks.get(timeout=timeout_s)
        elif select.select([self._descriptor], [], [], timeout_s)[0]:
            return os.read(self._descriptor, READ_BYTES)
        return None

    def _read_ahead(self, descriptor: int) -> None:
        # Unlike `os.read`, a file object reads a console as UTF-8, whatever its code page.
        with suppress(OSError), open(descriptor, "rb", buffering=0) as file:
            while data := file.read(READ_BYTES):
                self._chunks.put(data)
        while True:  # As with a file, every further read finds the end.
            self._chunks.put(b"")


class _Output(io.FileIO):
    def write(self, data: Any) -> int:
        try:
            return super().write(data)
        except OSError as error:  # Windows reports a pipe without a reader as EINVAL.
            raise OSError(errno.EPIPE if error.errno == errno.EINVAL else error.errno, error.strerror) from None


def prepare_output() -> None:
    """On Windows, replace the locale's encoding, which lacks most characters, unless the caller has replaced the streams."""
    if sys.platform == "win32" and sys.stdout is sys.__stdout__:
        if sys.stdout is not None and not sys.stdout.isatty():
            sys.stdout = io.TextIOWrapper(io.BufferedWriter(_Output(sys.stdout.fileno(), "w", closefd=False)), "utf-8")
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding="utf-8", errors="backslashreplace", newline="\n")
