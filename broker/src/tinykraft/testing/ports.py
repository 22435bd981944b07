"""Reserves ports for servers that must know theirs in advance, and listen on the same one after a restart.

The ports lie below the kernel's ephemeral range, where an outgoing connection could take one at any moment. A file lock keeps
other test runs from taking a port until this process releases it or exits.
"""

import errno
import os
import socket
import tempfile
import threading
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path
from random import SystemRandom

from tinykraft_wire.client.port_check import check_unused

from tinykraft.network.real import reuse_address
from tinykraft.storage.system_calls import lock_byte, unlock_byte
from tinykraft.testing.settings import HOST

FIRST_PORT = 15_000
# Linux publishes its ephemeral range. On other systems, IANA's dynamic range is assumed.
OUTGOING = Path("/proc/sys/net/ipv4/ip_local_port_range")
OUTGOING_BY_DEFAULT = 49_152
# How many random ports are tried. If fewer than this lie below the ephemeral range, the kernel chooses the ports instead.
TRIED = 300
# The ports that this process has reserved. The lock only excludes other processes, and a server may not be listening yet.
_own: set[int] = set()
_locking = threading.Lock()  # On Windows, locking a byte moves the offset of the shared descriptor.


def free_ports(count: int) -> list[int]:
    """Reserve and return `count` different free ports. Raises OSError if there are not enough."""
    found: dict[int, None] = {}
    for port in _candidates():
        with suppress(OSError):
            found[claim(port)] = None
        if len(found) == count:
            return list(found)
    raise OSError(f"found no {count} free ports on {HOST} among {TRIED} at {FIRST_PORT} and above")


def claim(port: int) -> int:
    """Reserve a port for this process and return it; 0 lets the kernel choose. Raises OSError if it is reserved or in use."""
    check_unused(socket.AF_INET, HOST, port)
    with _locking, socket.socket() as probe:
        # Bind as a server does, so that lingering connections of a killed server do not count.
        reuse_address(probe)
        probe.bind((HOST, port))
        probe.listen()
        chosen = int(probe.getsockname()[1])
        if chosen in _own:
            raise OSError(errno.EADDRINUSE, f"port {chosen} was given away before")
        lock_byte(_lock_file(), chosen)  # Locks the one byte whose offset is the port number.
        _own.add(chosen)
    return chosen


def claim_all(ports: Iterable[int]) -> ExitStack:
    """Reserve all of these ports, or raise OSError and reserve none. Closing the result releases them."""
    with ExitStack() as claimed:
        for port in ports:
            claimed.callback(_release, claim(port))
        return claimed.pop_all()


def _release(port: int) -> None:
    with _locking:
        unlock_byte(_lock_file(), port)
        _own.discard(port)


@cache
def _lock_file() -> int:
    """Return the lock file, in which each port has one byte. It is never closed, since that would release all our locks."""
    user = getattr(os, "getuid", lambda: 0)()  # On Windows, each user has a temporary directory.
    return os.open(Path(tempfile.gettempdir()) / f"tinykraft-ports-{user}", os.O_RDWR | os.O_CREAT, 0o600)


def _candidates() -> Iterator[int]:
    try:
        end = int(OUTGOING.read_text().split()[0])
    except (OSError, ValueError):
        end = OUTGOING_BY_DEFAULT
    below = range(FIRST_PORT, end)
    # Not the seeded generator: two test sessions with one seed would try the same ports at the same time.
    yield from SystemRandom().sample(below, TRIED) if len(below) >= TRIED else [0] * TRIED
