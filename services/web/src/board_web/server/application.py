"""Starts and stops web's `layers` under any ASGI server, with or without the lifespan protocol.

Importing this module sets up nothing, so a server may fork afterwards.
"""

import asyncio
import atexit
import signal
import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

import django
from django.apps import apps
from servicekit.serving.asgi import Receive, Scope, Send

if TYPE_CHECKING:
    from board_web.server.layers import Layers

_END_AGAIN_SECONDS = 1.0  # A server may still accept a stream just after its stop signal.


class WebApplication:
    """The ASGI application. It starts when the server tells it to, or else at its first request."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._layers: Layers | None = None
        self._tasks: list[asyncio.Task[None]] = []

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._follow_lifespan(receive, send)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close"})  # The board has no WebSocket route, so the server answers 403.
        else:
            layers = await self.start()
            await layers.application(scope, receive, send)

    def preload(self) -> None:
        """Do the part of `prepare` that forked processes can share. Django must be set up."""
        from board_web.server.layers import preload  # noqa: PLC0415 - it imports models

        preload()

    def prepare(self) -> "Layers":
        """Set up Django and build the layers, once. This blocks, so it must not run in the event loop."""
        with self._lock:
            if self._layers is None:
                if not apps.ready:
                    django.setup(set_prefix=False)
                from board_web.server.layers import Layers  # noqa: PLC0415 - it imports models

                atexit.register(self.close)
                self._layers = Layers()
            return self._layers

    async def start(self) -> "Layers":
        """Return the layers, with the tasks of their live updates running."""
        layers = self._layers
        if layers is None:
            layers = await asyncio.to_thread(self.prepare)
        if not self._tasks:
            self._tasks = [asyncio.create_task(follower.run()) for follower in layers.followers]
        return layers

    def end_streams(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._layers is not None:
            self._layers.gateway.close()
            for follower in self._layers.followers:
                follower.end()

    def close(self) -> None:
        """Finish what the process would lose or leave behind at its exit."""
        from board_web.server.layers import clean_up  # noqa: PLC0415 - it imports models

        clean_up()

    async def _follow_lifespan(self, receive: Receive, send: Send) -> None:
        await receive()  # The server sends lifespan.startup, and later lifespan.shutdown.
        try:
            await self.start()
        except (Exception, SystemExit) as error:  # noqa: BLE001 - a server would take it for a lack of this protocol
            await send({"type": "lifespan.startup.failed", "message": repr(error)})
            return
        _call_at_stop_signal(self._keep_ending_streams)
        await send({"type": "lifespan.startup.complete"})
        await receive()
        self.end_streams()
        await asyncio.to_thread(self.close)
        await send({"type": "lifespan.shutdown.complete"})

    def _keep_ending_streams(self) -> None:
        """A server sends lifespan.shutdown only after its last connection has closed, which an open stream would prevent."""
        self.end_streams()
        asyncio.get_running_loop().call_later(_END_AGAIN_SECONDS, self._keep_ending_streams)


def _call_at_stop_signal(callback: Callable[[], None]) -> None:
    """Run the callback in the event loop at SIGTERM or SIGINT, in addition to the server's own handlers."""
    loop = asyncio.get_running_loop()

    def handle(server_handler: Callable[..., object], *arguments: object) -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(callback)
        server_handler(*arguments)

    if threading.current_thread() is threading.main_thread():  # No other thread may set a handler.
        for number in (signal.SIGTERM, signal.SIGINT):
            if callable(server_handler := signal.getsignal(number)):
                signal.signal(number, partial(handle, server_handler))


web = WebApplication()
