"""Web's settings of the ASGI-to-WSGI bridge that all services use, and its refusals in words for visitors.

Django's own ASGI handler starts threads for each request, and switches between them and the event loop several times. With
synchronous views, that is most of the cost of a small page.
"""

import io
import math
from collections.abc import Callable
from typing import IO, Any

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX
from django.conf import settings
from django.http import StreamingHttpResponse
from servicekit.serving.asgi import Message, Receive, Scope
from servicekit.serving.bridge import WsgiBridge, copy_body
from servicekit.serving.server import WEB_BODY_BOUNDS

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


class RequestThreads(WsgiBridge):
    """Runs the views of web, each request in one thread."""

    _body_seconds = BODY_SECONDS
    _memory_bytes_max = 0  # A body is small and stays in memory, so that a guest gets no disk space.
    _dropped_headers = ()  # The pages explain a proxy's wrong settings from its headers.
    _sets_date = False  # The server sets it, also for the responses of the other layers.
    _download_types = (StreamingHttpResponse,)

    def __init__(self, application: WsgiApplication, threads: int = REQUESTS_MAX) -> None:
        bytes_max = settings.DATA_UPLOAD_MAX_MEMORY_SIZE
        super().__init__(application, threads=threads, queue_seconds=QUEUE_SECONDS, body_bytes_max=bytes_max)

    async def render(self, environ: Environ) -> Response:
        """Run a request and return its whole response, for re-rendering live pages."""
        pieces: list[bytes] = []

        async def collect(message: Message) -> None:
            pieces.append(message.get("body", b""))

        response = await self._respond_before(math.inf, environ, collect, None)
        return response.status, response.headers, b"".join(pieces)

    async def _read_body(self, scope: Scope, receive: Receive, body: IO[bytes]) -> int:
        return await copy_body(receive, body, self._body_bytes_max, WEB_BODY_BOUNDS)

    def _explain(self, status: int, path: str) -> tuple[str, str]:
        if path.startswith("/v1/"):
            return super()._explain(status, path)
        too_long = (
            f"내용이 너무 깁니다. 글은 {CONTENT_MAX:,}자, 댓글은 {COMMENT_MAX:,}자까지 쓸 수 있습니다. 뒤로 가서 줄여 주세요.\n"
            f"This is too long. A post may have {CONTENT_MAX:,} characters, a comment {COMMENT_MAX:,}, "
            f"and a request {self._body_bytes_max:,} bytes. Go back and shorten it."
        )
        return "text/plain; charset=utf-8", {408: TOO_SLOW, 413: too_long, 503: OVERLOADED}[status]


async def read_body(receive: Receive) -> bytes | None:
    """Return the body, truncated just beyond the size limit, or None if the client disconnects."""
    body = io.BytesIO()
    try:
        await copy_body(receive, body, settings.DATA_UPLOAD_MAX_MEMORY_SIZE, WEB_BODY_BOUNDS)
    except ConnectionError:
        return None
    return body.getvalue()
