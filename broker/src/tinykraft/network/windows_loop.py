"""The event loop of a node on Windows, where uvloop does not run (ADR 0134).

asyncio's default loop there cannot report that a socket has room, which `RealFileSender` needs. So this is its selector loop,
with what that lacks on Windows: more than 512 sockets, signals, and a prompt answer from a closed port.
"""

import asyncio
import contextlib
import select
import selectors
import signal
import socket
import time
from collections.abc import Callable
from typing import Any

from tinykraft_wire.client.connecting import fail_fast_on_loopback

# Python's select() takes this many sockets on Windows (FD_SETSIZE), and raises ValueError for more.
SELECT_SOCKETS_MAX = 512
# With more sockets than that, no call can wait for them all, so they are polled at this interval.
POLL_S = 0.005


class BatchingSelector(selectors.SelectSelector):
    """A selector that watches any number of sockets."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if len(self.get_map()) <= SELECT_SOCKETS_MAX:
            return super().select(timeout)
        keys, ready = list(self.get_map().values()), []
        for start in range(0, len(keys), SELECT_SOCKETS_MAX):
            batch = keys[start : start + SELECT_SOCKETS_MAX]
            readers = [key.fd for key in batch if key.events & selectors.EVENT_READ]
            writers = [key.fd for key in batch if key.events & selectors.EVENT_WRITE]
            # Windows reports a failed connection attempt in the third list.
            readable, writable, failed = select.select(readers, writers, writers, 0)
            ready += [(self.get_key(descriptor), selectors.EVENT_READ) for descriptor in readable]
            ready += [(self.get_key(descriptor), selectors.EVENT_WRITE) for descriptor in {*writable, *failed}]
        if not ready:
            time.sleep(POLL_S if timeout is None else min(timeout, POLL_S))
        return ready


class WindowsLoop(asyncio.SelectorEventLoop):
    _csock: socket.socket  # The base class wakes itself by writing to this socket.

    def __init__(self) -> None:
        super().__init__(BatchingSelector())
        self._handles_signals = False

    def add_signal_handler(self, sig: int, callback: Callable[..., object], *args: Any) -> None:  # type: ignore[override]
        # A signal does not interrupt select() on Windows, so it must write to a socket that the loop watches.
        signal.set_wakeup_fd(self._csock.fileno(), warn_on_full_buffer=False)
        self._handles_signals = True
        signal.signal(sig, lambda *_: self.is_closed() or self.call_soon_threadsafe(callback, *args))

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        fail_fast_on_loopback(sock, address[0])
        await super().sock_connect(sock, address)

    def _accept_connection(self, *args: Any, **options: Any) -> None:
        # If a client gives up while it is in the backlog, accept() reports a reset, where asyncio expects an abort.
        with contextlib.suppress(ConnectionResetError):
            super()._accept_connection(*args, **options)  # type: ignore[misc]

    def close(self) -> None:
        if self._handles_signals:
            signal.set_wakeup_fd(-1)
        super().close()
