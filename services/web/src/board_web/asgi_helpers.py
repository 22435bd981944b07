"""ASGI type aliases and a plain error response, for the ASGI applications that run in front of Django."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

Scope = dict[str, Any]
Message = Mapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]


async def refuse(send: Send, status: int, text: str, content_type: str = "text/plain; charset=utf-8") -> None:
    """Send an error response and close the connection, without involving Django and its translations."""
    headers = [(b"connection", b"close"), (b"content-type", content_type.encode())]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": f"{text}\n".encode()})
