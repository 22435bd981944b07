"""Keeps other machines, also those behind a proxy or tunnel, away from the debug pages of web and of the services behind it."""

from http import HTTPStatus

from servicekit.config import debug_mode
from servicekit.serving.asgi import Application, Receive, Scope, Send, refuse

from board_web.forum.pages.proxy_problems import PROXY_HEADERS

REFUSAL = "This board shows debug pages, so it refuses requests through a proxy or tunnel. Start it without reloading."
REMOTE_REFUSAL = "This board shows debug pages, so it refuses requests from other machines. Start it without reloading."


class RefuseProxies:
    def __init__(self, application: Application) -> None:
        self._application = application
        self._proxy_headers = {name.lower().encode() for name in PROXY_HEADERS}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        client_address, _port = scope.get("client") or ("", 0)
        if any(name in self._proxy_headers for name, _ in scope["headers"]):
            await refuse(send, HTTPStatus.FORBIDDEN, REFUSAL)
        elif not debug_mode.is_local_client(client_address):  # The services behind the gateway see only its own address.
            await refuse(send, HTTPStatus.FORBIDDEN, REMOTE_REFUSAL)
        else:
            await self._application(scope, receive, send)
