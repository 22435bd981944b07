"""Uvicorn's server, with a shutdown that lets clients move to another replica without a failed request."""

import asyncio
import signal
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from types import FrameType

import uvicorn
from django.conf import settings

DRAIN_POLL_SECONDS = 0.05


class DrainingServer(uvicorn.Server):
    """While idle it wakes once in `tick_seconds`, which is also how often uvicorn refreshes its Date header."""

    def __init__(self, config: uvicorn.Config, tick_seconds: float) -> None:
        super().__init__(config)
        self.on_stop: Callable[[], None] = lambda: None  # It is called when the shutdown begins.
        self._tick_seconds = tick_seconds
        self._on_exit: Callable[[], object] = lambda: None

    def handle_stop_signals(self) -> None:
        """Make SIGTERM and SIGINT end `run` in an orderly way, even if they come before it."""

        def end(number: int, frame: FrameType | None) -> None:
            self.should_exit = True

        # Uvicorn has handlers of its own while it runs, and hands the signal to these afterwards.
        signal.signal(signal.SIGTERM, end)
        signal.signal(signal.SIGINT, end)

    async def main_loop(self) -> None:
        """Sleep until a stop signal sets an asyncio event. Uvicorn's own loop polls for the signal ten times a second."""
        signalled, loop = asyncio.Event(), asyncio.get_running_loop()
        self._on_exit = lambda: loop.call_soon_threadsafe(signalled.set)
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                async with asyncio.timeout(self._tick_seconds):
                    await signalled.wait()

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        super().handle_exit(sig, frame)
        self._on_exit()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self.on_stop()
        await self.drain()
        await super().shutdown(sockets)

    async def drain(self) -> None:
        """Serve the open connections for DRAIN_SECONDS at most. Uvicorn would close idle ones while a request is on its way."""
        self.server_state.default_headers.append((b"connection", b"close"))
        # First accept the connections in the kernel's backlog, which closing the listener would reset.
        await asyncio.sleep(DRAIN_POLL_SECONDS)
        for server in self.servers:
            server.close()
        deadline = time.monotonic() + getattr(settings, "DRAIN_SECONDS", 0)
        while True:
            await asyncio.sleep(DRAIN_POLL_SECONDS)  # Uvicorn has no event for the end of its connections.
            if not self.server_state.connections or time.monotonic() >= deadline:
                return
