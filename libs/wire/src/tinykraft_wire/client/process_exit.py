"""Keeps a process from crashing at its exit while a librdkafka client is still open.

Python does not promise to destroy every object at exit, so a client's threads may run until the process ends. While no broker
is reachable, the client starts and ends such threads many times a second. OpenSSL's exit handler frees the threads' data without
a lock, and the process then dies from SIGSEGV or SIGABRT instead of ending with its exit status.
"""

import atexit
import sys


def guard_against_crash_at_exit() -> None:
    """If this process has imported confluent-kafka when it exits, skip the exit handlers of C libraries.

    Python's own shutdown is unchanged: it joins threads, runs `atexit` functions and flushes files. This needs glibc's
    `on_exit`, and does nothing on other systems.
    """
    atexit.register(_skip_c_exit_handlers)


def _skip_c_exit_handlers() -> None:
    if "confluent_kafka" not in sys.modules or sys.platform != "linux":
        return
    try:
        import ctypes  # noqa: PLC0415 - a running process should not pay for its memory
    except ImportError:  # A Python that was built without libffi has no ctypes.
        return
    libc = ctypes.CDLL(None)
    if hasattr(libc, "on_exit"):
        # The handler that is registered last runs first. This one gets the exit status, and ends the process with it.
        libc.on_exit(libc._exit, None)
