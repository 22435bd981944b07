"""Moves the calling thread between Linux's network and mount namespaces, and runs commands in them."""

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000
COMMAND_TIMEOUT_SECONDS = 60
_libc = ctypes.CDLL(None, use_errno=True)


def run(*command: str | Path, stdin: str = "") -> str:
    """Run a command in the namespaces of this thread, and return its output."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, f"{command} with {stdin!r} failed: {done.stderr}"
    return done.stdout


def _check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def unshare(kind: int) -> None:
    _check(_libc.unshare(kind))


def open_namespace(kind: str) -> int:
    return os.open(f"/proc/thread-self/ns/{kind}", os.O_RDONLY)


def join(network: int, mounts: int) -> None:
    directory = Path.cwd()
    # The kernel lets a thread change its mount namespace only if it shares its working directory with no other thread.
    unshare(CLONE_FS)
    _check(_libc.setns(mounts, CLONE_NEWNS))
    _check(_libc.setns(network, CLONE_NEWNET))
    os.chdir(directory)


@contextmanager
def returning() -> Iterator[None]:
    """Put this thread back into its present namespaces at the end of the block."""
    network, mounts = open_namespace("net"), open_namespace("mnt")
    try:
        yield
    finally:
        join(network, mounts)
        os.close(network)
        os.close(mounts)


@contextmanager
def private_mounts() -> Iterator[None]:
    """Put this thread into a new mount namespace during the block. What it mounts there is invisible to the machine."""
    with returning():
        unshare(CLONE_NEWNS)
        run("mount", "--make-rprivate", "/")
        yield
