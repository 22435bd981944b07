"""An asyncio protocol for one end of a simulated connection, which records the bytes that it receives."""

import asyncio


class End(asyncio.BufferedProtocol):
    """One end of a simulated connection, which records what arrives."""

    def __init__(self) -> None:
        self.received = bytearray()
        self.transport: asyncio.Transport
        self.ended = False
        self._buffer = memoryview(bytearray(1 << 16))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport  # type: ignore[assignment]

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self._buffer[:nbytes]

    def connection_lost(self, exc: Exception | None) -> None:
        self.ended = True
