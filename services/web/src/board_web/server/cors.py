"""CORS for the whole REST API at the board's address, by the rules of `servicekit.rest.cors`.

Many responses never pass Django's middleware: forwarded ones, refused uploads, and the 503 of an overloaded server. A front end
must be able to read those too, so an ASGI layer around all of them sets the headers.
"""

from http import HTTPStatus

from servicekit.rest import cors
from servicekit.serving.asgi import Application, Message, Receive, Scope, Send

from board_web.base.site import mode


class CorsMiddleware(cors.CorsMiddleware):
    """Decides from memory, so that the event loop may call it."""

    def is_internal(self, path: str) -> bool:
        return False  # The board's address serves no internal route.

    def is_club(self) -> bool:
        return mode.is_club()


class CrossOrigin:
    """Answers the preflight requests of the API, also for a service that is down, and adds the headers to its responses."""

    def __init__(self, application: Application) -> None:
        self._application = application

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request_headers = dict(scope["headers"])
        cors_headers = _cors_headers(scope, request_headers.get(b"origin"))
        if not cors_headers:
            await self._application(scope, receive, send)
            return
        if scope["method"] == "OPTIONS" and b"access-control-request-method" in request_headers:
            headers = [*cors_headers, (b"content-length", b"0")]
            await send({"type": "http.response.start", "status": HTTPStatus.OK, "headers": headers})
            await send({"type": "http.response.body", "body": b""})
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start" and not _is_error_page(message):
                message = {**message, "headers": [*message["headers"], *cors_headers]}
            await send(message)

        # Browsers refuse a response that has the headers twice. Without an origin, neither Django nor a service adds them.
        other_headers = [(name, value) for name, value in scope["headers"] if name != b"origin"]
        await self._application(scope | {"headers": other_headers}, receive, send_with_headers)


def _cors_headers(scope: Scope, origin: bytes | None) -> list[tuple[bytes, bytes]]:
    """Return no headers outside the API or without an origin, and only Vary for an origin that is not allowed."""
    if origin is None:
        return []
    headers = CorsMiddleware.headers_for(scope["method"], scope["path"], origin.decode("latin-1"))
    return [(name.lower().encode(), value.encode("latin-1")) for name, value in headers]


def _is_error_page(start: Message) -> bool:
    headers = {name.lower(): value for name, value in start["headers"]}
    return cors.is_error_page(start["status"], headers.get(b"content-type", b"").decode("latin-1"))
