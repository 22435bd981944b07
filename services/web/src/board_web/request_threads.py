"""An ASGI-to-WSGI bridge: it reads a whole request, runs Django in a thread pool, and sends the response.

Django's own ASGI handler starts threads for each request, and switches between them and the event loop several times. With
synchronous views, that is most of the cost of a small page.
"""

import asyncio
import json
import time
from collections.abc import Callable
from typing import Any, TypeVar

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX
from django.conf import settings
from django.core.exceptions import RequestDataTooBig
from django.http import StreamingHttpResponse
from servicekit.rest import problems
from servicekit.rest.server import WEB_BODY_BOUNDS
from servicekit.rest.serving.asgi import WITHOUT_BODY, Message, Receive, Scope, Send, environ_of, refuse, response_start
from servicekit.runtime.elastic_threads import ElasticThreads
from servicekit.telemetry.middleware import count_request

T = TypeVar("T")
REQUESTS_MAX = 32  # The default number of threads, and so of concurrent requests.
BODY_SECONDS = 30.0  # The time limit for receiving a request's body.
TOO_SLOW = "요청이 너무 느립니다. This request took too long."
QUEUE_SECONDS = 10.0  # A request that has waited this long for a thread gets 503.
OVERLOADED = "요청이 너무 많습니다. 잠시 후 새로 고쳐 주세요. The board is busy. Please reload in a moment."
Headers = list[tuple[str, str]]
Environ = dict[str, Any]
Response = tuple[int, Headers, bytes]
# A WSGI callable takes the environment and `start_response`. Its result is iterable, and has to be closed if it can be.
WsgiApplication = Callable[[Environ, Any], Any]


class RequestThreads:
    """Runs one request in each thread. Bodies are read beforehand, so that slow clients do not occupy threads."""

    def __init__(self, application: WsgiApplication, threads: int = REQUESTS_MAX) -> None:
        self._application = application
        self._threads = ElasticThreads(threads, "request")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            async with asyncio.timeout(BODY_SECONDS):
                body = await read_body(receive)
        except TimeoutError:
            await refuse(send, 408, TOO_SLOW)
            return
        if body is None:
            return
        if len(body) > settings.DATA_UPLOAD_MAX_MEMORY_SIZE:
            await _refuse_large(scope, send)
            return
        await self.respond(environ_of(scope, body), send)

    async def respond(self, environ: Environ, send: Send) -> None:
        """Run a request whose body has been read, and send its response."""
        status, headers, content = await self.in_thread(self._begin_before, time.monotonic() + QUEUE_SECONDS, environ)
        if isinstance(content, bytes):
            await send(response_start(status, headers, len(content)))
            await send({"type": "http.response.body", "body": b"" if status in WITHOUT_BODY else content})
        else:
            await send(response_start(status, headers, None))
            await self._send_pieces(content, send)

    async def render(self, environ: Environ) -> Response:
        """Run a request and return its whole response, for re-rendering live pages."""
        status, headers, content = await self.in_thread(self._begin, environ)
        return status, headers, content if isinstance(content, bytes) else await self.in_thread(_whole, content)

    async def in_thread(self, function: Callable[..., T], *arguments: Any) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._threads, function, *arguments)

    def _begin_before(self, deadline: float, environ: Environ) -> tuple[int, Headers, bytes | StreamingHttpResponse]:
        """Run the request, or return 503 if it has waited for a thread past the deadline. The liveness probe always runs."""
        path = environ["PATH_INFO"]
        if time.monotonic() < deadline or path == "/livez":
            return self._begin(environ)
        count_request(environ["REQUEST_METHOD"], 503)
        return _overloaded(path)

    def _begin(self, environ: Environ) -> tuple[int, Headers, bytes | StreamingHttpResponse]:
        """Call Django, and return the status, the headers and the body. A streaming body is returned unread."""
        started: list[tuple[str, Headers]] = []
        response = self._application(environ, lambda status, headers, *_: started.append((status, headers)))
        content = response if isinstance(response, StreamingHttpResponse) else _whole(response)
        status, headers = started[0]
        return int(status.partition(" ")[0]), headers, content

    async def _send_pieces(self, response: StreamingHttpResponse, send: Send) -> None:
        """Stream a response. One chunk is in memory at a time, and no thread waits for a slow client."""
        try:
            pieces = iter(response)
            while (piece := await self.in_thread(next, pieces, None)) is not None:
                await send({"type": "http.response.body", "body": piece, "more_body": True})
            await send({"type": "http.response.body", "body": b""})
        finally:
            await self.in_thread(response.close)


def _overloaded(path: str) -> Response:
    content_type, text = "text/plain; charset=utf-8", OVERLOADED
    if path.startswith("/v1/"):
        content_type, text = problems.CONTENT_TYPE, json.dumps(problems.as_json(503, "unavailable", problems.OVERLOADED))
    return 503, [("Content-Type", content_type), ("Retry-After", str(problems.RETRY_AFTER_SECONDS))], text.encode()


def _whole(response: Any) -> bytes:
    try:
        return b"".join(response)
    finally:
        if hasattr(response, "close"):  # A refusal in front of Django is a plain list.
            response.close()  # Closing lets Django release the request's resources, such as its database connection.


async def _refuse_large(scope: Scope, send: Send) -> None:
    if scope["path"].startswith("/v1/"):
        problem = problems.as_json(413, "too_large", problems.what_is_allowed(RequestDataTooBig()) or "")
        await refuse(send, 413, json.dumps(problem), problems.CONTENT_TYPE)
        return
    text = (
        f"내용이 너무 깁니다. 글은 {CONTENT_MAX:,}자, 댓글은 {COMMENT_MAX:,}자까지 쓸 수 있습니다. 뒤로 가서 줄여 주세요.\n"
        f"This is too long. A post may have {CONTENT_MAX:,} characters, a comment {COMMENT_MAX:,}, "
        f"and a request {settings.DATA_UPLOAD_MAX_MEMORY_SIZE:,} bytes. Go back and shorten it."
    )
    await refuse(send, 413, text)


async def read_body(receive: Receive) -> bytes | None:
    """Return the body, truncated just beyond the size limit, or None if the client disconnects.

    Some more is read and discarded, because a browser that is still sending would show a broken connection instead of the error.
    """
    parts, size = [], 0
    while size <= WEB_BODY_BOUNDS * settings.DATA_UPLOAD_MAX_MEMORY_SIZE:  # Read up to this multiple of the limit.
        message: Message = await receive()
        if message["type"] != "http.request":
            return None
        part = message.get("body", b"")
        if size <= settings.DATA_UPLOAD_MAX_MEMORY_SIZE:
            parts.append(part)
        size += len(part)
        if not message.get("more_body", False):
            break
    return b"".join(parts)
