"""Returns freed heap memory to the operating system. Otherwise glibc keeps a process as large as at its busiest moment."""

import ctypes
import sys
import threading
import time

INTERVAL_SECONDS = 20.0


def trim_periodically() -> None:
    """Call malloc_trim in a thread until the process ends. With another C library than glibc, do nothing."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None) if sys.platform == "linux" else None
    if trim is None:
        return

    def run() -> None:
        while True:
            time.sleep(INTERVAL_SECONDS)
            trim(ctypes.c_size_t(0))

    threading.Thread(target=run, name="heap trimmer", daemon=True).start()
