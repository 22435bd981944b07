"""Sends a response's head and body in one system call (write coalescing).

Uvicorn writes them separately. For a small response, the second write and the client's second wake-up cost as much as all the
work of a cache hit.
"""

import asyncio


class CoalescingWriter:
    """Stands in for a transport. It holds a write back until the next one, but only for the current turn of the event loop."""

    def __init__(self, transport: asyncio.Transport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._held = b""

    def write(self, data: bytes) -> None:
        if self._held:
            self._held += data
            self.flush()
        else:
            self._held = data
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        data, self._held = self._held, b""
        if data and not self._transport.is_closing():
            self._transport.write(data)

    def is_closing(self) -> bool:
        return self._transport.is_closing()

    def close(self) -> None:
        self.flush()
        self._transport.close()
