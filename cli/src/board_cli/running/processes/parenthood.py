"""Wraps two features of Linux's prctl(2): children that die with their parent, and the adoption of orphans (subreaper).

The fork server needs this module, so it imports only the standard library.
"""

import contextlib
import ctypes
import os
import signal
from collections.abc import Callable, Iterator

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36


def _prctl() -> Callable[[int, int], int] | None:
    try:
        return ctypes.CDLL(None).prctl
    except (OSError, AttributeError):
        return None


def die_with_parent(parent: int | None = None) -> Callable[[], None]:
    """For `preexec_fn`: the kernel sends the child SIGKILL when `parent`, by default this process, dies (Linux only)."""
    expected, prctl = parent or os.getpid(), _prctl()
    if prctl is None:
        return lambda: None

    def in_child() -> None:
        prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() != expected:  # The parent died before the prctl call, so no signal will come.
            os._exit(1)

    return in_child


def can_adopt() -> bool:
    prctl = _prctl()
    return prctl is not None and prctl(PR_SET_CHILD_SUBREAPER, 0) == 0


@contextlib.contextmanager
def adopting() -> Iterator[None]:
    """During the block, orphaned descendants become children of this process, permanently. This needs `can_adopt`."""
    prctl = _prctl()
    assert prctl is not None
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    try:
        yield
    finally:
        prctl(PR_SET_CHILD_SUBREAPER, 0)
