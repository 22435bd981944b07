"""ASGI type aliases, the start of a response and a plain error, for the ASGI applications that run in front of Django."""

from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any

Scope = dict[str, Any]
Message = Mapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]
WITHOUT_BODY = (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED)


def response_start(status: int, headers: list[tuple[str, str]], body_bytes: int | None) -> Message:
    """Return the message that starts a response, with the right Content-Length. `body_bytes` is None if it is not known.

    Without a length, uvicorn would send chunks even to a client of HTTP/1.0, which does not know them. A 204 must not have a
    length (RFC 9110, 8.6), and in a 304 uvicorn would take it for the length of a body that is still to come.
    """
    encoded = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
    if status in WITHOUT_BODY:
        encoded = [(name, value) for name, value in encoded if name != b"content-length"]
    elif body_bytes is not None and b"content-length" not in dict(encoded):
        encoded.append((b"content-length", b"%d" % body_bytes))
    return {"type": "http.response.start", "status": status, "headers": encoded}


async def refuse(send: Send, status: int, text: str, content_type: str = "text/plain; charset=utf-8") -> None:
    """Send an error response and close the connection, without involving Django and its translations."""
    body = f"{text}\n".encode()
    await send(response_start(status, [("connection", "close"), ("content-type", content_type)], len(body)))
    await send({"type": "http.response.body", "body": body})
