"""Runs TCP proxies between brokers on a background thread, so that a test can cut the network from one broker to another.

While a route is cut, its data and new connections stall without an error. If the target is not listening, they close at once.
"""

import asyncio
import contextlib
import socket
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from tinykraft.network.windows_loop import WindowsLoop
from tinykraft.testing.settings import HOST

CHUNK_BYTES = 256 * 1024
START_TIMEOUT_S = 10.0


@dataclass
class _Route:
    """The route from one broker to one listener of another."""

    source: int
    target: int
    target_port: int
    listening: socket.socket
    open: asyncio.Event = field(default_factory=asyncio.Event)  # Cleared while the route is cut.


class Proxies:
    """The proxies of one cluster. Add all routes before `start`."""

    def __init__(self) -> None:
        self._routes: list[_Route] = []
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stop: asyncio.Event | None = None
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._run, name="proxies", daemon=True)

    def add(self, source: int, target: int, target_port: int) -> int:
        """Add a proxy through which `source` reaches `target_port` of `target`, and return the proxy's port."""
        listening = socket.create_server((HOST, 0))
        listening.setblocking(False)
        self._routes.append(_Route(source, target, target_port, listening))
        return int(listening.getsockname()[1])

    def start(self) -> None:
        self._thread.start()
        if not self._ready.wait(START_TIMEOUT_S):
            raise RuntimeError("the proxies did not start")

    def stop(self) -> None:
        if self._loop is not None and self._stop is not None:
            self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join(START_TIMEOUT_S)
        for route in self._routes:
            route.listening.close()

    def cut(self, source: int, target: int) -> None:
        self._each(lambda route: route.open.clear() if (route.source, route.target) == (source, target) else None)

    def heal(self) -> None:
        self._each(lambda route: route.open.set())

    def _each(self, change: Callable[[_Route], object]) -> None:
        """Apply a change to every route on the proxies' thread, and wait until that is done."""
        done = threading.Event()

        def run() -> None:
            for route in self._routes:
                change(route)
            done.set()

        assert self._loop is not None
        self._loop.call_soon_threadsafe(run)
        done.wait(START_TIMEOUT_S)

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=WindowsLoop if sys.platform == "win32" else None) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        servers = []
        for route in self._routes:
            route.open.set()
            servers.append(await asyncio.start_server(partial(self._connected, route), sock=route.listening))
        self._ready.set()
        await self._stop.wait()
        for server in servers:
            server.close()
        for task in asyncio.all_tasks():
            if task is not asyncio.current_task():
                task.cancel()

    async def _connected(self, route: _Route, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # `stop` may cancel this task at any await, also while it waits for a cut route.
        with contextlib.closing(writer):
            await route.open.wait()
            await self._forward(route, reader, writer)

    async def _forward(self, route: _Route, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Connect to the route's target, and copy data in both directions until one side closes."""
        try:
            onward_reader, onward_writer = await asyncio.open_connection(HOST, route.target_port)
        except OSError:
            return
        pumps = [
            asyncio.create_task(self._pump(route, reader, onward_writer)),
            asyncio.create_task(self._pump(route, onward_reader, writer)),
        ]
        try:
            await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for pump in pumps:
                pump.cancel()
            onward_writer.close()

    @staticmethod
    async def _pump(route: _Route, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(CHUNK_BYTES):
                # While the route is cut, data waits, as it would in a TCP sender that retransmits.
                await route.open.wait()
                writer.write(data)
                await writer.drain()
