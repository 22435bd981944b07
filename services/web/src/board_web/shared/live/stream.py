"""The endpoints for server-sent events. They run as ASGI in front of Django, so an open stream needs no thread.

- `GET /live?age=MS` streams changes to posts since the page was rendered, and a member's count of unseen notifications.
- `GET /live/page?of=PATH` streams the changed parts of a console page (`board_web.shared.live.pages`).
- `GET /v1/changes` streams events about posts and comments to programs (`board_web.shared.live.change_stream`).
"""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from http import HTTPStatus
from urllib.parse import parse_qs

from django.db import Error
from servicekit.serving.asgi import Application, Receive, Scope, Send, declared_bytes, environ_of, refuse

from board_web.shared.live import change_stream
from board_web.shared.live.badges import NotKnown, member_of
from board_web.shared.live.feed import Feed, TooMany, Viewer
from board_web.shared.live.filtering import NotAdmitted, SharedFilter, StreamFilter
from board_web.shared.live.pages import NoPage, Pages

log = logging.getLogger(__name__)
UPDATES_PATH, PAGE_PATH = "/live", "/live/page"
# Added to a page's age, because it was rendered some time before the browser received it.
ALLOWANCE_SECONDS = 3.0
# An SSE comment, which detects dead connections and keeps proxies from closing idle ones.
KEEPALIVE, KEEPALIVE_SECONDS = b":\n\n", 20.0
HEADERS = [(b"content-type", b"text/event-stream"), (b"cache-control", b"no-store"), (b"x-accel-buffering", b"no")]
# These headers are dropped, because rendering a page for its parts needs a complete, uncompressed response.
NOT_PASSED_ON = (b"accept-encoding", b"if-none-match", b"if-modified-since")


class Streams:
    """ASGI middleware that serves the streams, and passes every other request on."""

    def __init__(self, application: Application, feed: Feed, pages: Pages) -> None:
        self._application = application
        self._feed = feed
        self._pages = pages
        self._filter = SharedFilter()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["path"] == change_stream.PATH and scope["method"] == "GET":
            await change_stream.serve(self._application, scope, receive, send)
            return
        if scope["path"] not in (UPDATES_PATH, PAGE_PATH) or scope["method"] != "GET":
            await self._application(scope, receive, send)
            return
        if declared_bytes(scope) or b"transfer-encoding" in dict(scope["headers"]):  # No timer would limit its arrival.
            await refuse(send, HTTPStatus.BAD_REQUEST, "the request for a stream must have no body")
            return
        query = parse_qs(scope["query_string"].decode("latin-1"))
        try:
            if scope["path"] == UPDATES_PATH:
                rights = StreamFilter(self._filter, scope)  # Removes the posts that this viewer may not read.
                # Reject a viewer who may not read the site before the response begins.
                await rights.apply(KEEPALIVE)
                await _stream(self._updates(scope, query), receive, send, rights)
            else:
                await _stream(self._page(scope, query), receive, send)
        except NotAdmitted:
            await refuse(send, HTTPStatus.FORBIDDEN, "only members may read this site")
        except ValueError as error:
            await refuse(send, HTTPStatus.BAD_REQUEST, str(error))
        except NoPage as error:
            await refuse(send, error.status, "there is no page for you that follows the cluster")
        except TooMany:
            await refuse(send, HTTPStatus.SERVICE_UNAVAILABLE, "too many open pages")
        except NotKnown:
            await refuse(send, HTTPStatus.SERVICE_UNAVAILABLE, "the sessions or the reading policy cannot be read right now")

    @asynccontextmanager
    async def _updates(self, scope: Scope, query: dict[str, list[str]]) -> AsyncIterator[Viewer]:
        age = query.get("age", ["0"])[0]
        if not (age.isascii() and age.isdigit()):
            raise ValueError("age: milliseconds are needed, as in /live?age=0")
        member_id = await member_of(scope)
        with self._feed.viewer(int(age[:15]) / 1000 + ALLOWANCE_SECONDS, member_id) as viewer:  # The slice bounds the number.
            following = asyncio.create_task(self._follow_badge(scope, viewer))
            try:
                yield viewer
            finally:
                following.cancel()

    async def _follow_badge(self, scope: Scope, viewer: Viewer) -> None:
        """Check the session again before sending each new notification count, because a stream can outlive a log-out."""
        try:
            while True:
                await viewer.badge_changed.wait()
                if await member_of(scope) != viewer.member_id:
                    break
                viewer.badge_changed.clear()
                self._feed.send_badge(viewer)
        except NotKnown:
            pass
        except Error:  # Nobody awaits this task, so its error would be lost.
            log.exception("the session of a stream cannot be read")
        viewer.end()

    def _page(self, scope: Scope, query: dict[str, list[str]]) -> AbstractAsyncContextManager[Viewer]:
        """Register the viewer with a request for the page named by `of`, which carries the same cookies."""
        path, _, parameters = query.get("of", [""])[0].partition("?")
        if not path.startswith("/"):
            raise ValueError("of: the path of a page is needed, as in /live/page?of=/console")
        headers = [(name, value) for name, value in scope["headers"] if name not in NOT_PASSED_ON]
        asked = {"raw_path": path.encode(), "query_string": parameters.encode("utf-8"), "headers": headers}
        return self._pages.viewer(environ_of(scope | asked, b""))


async def _stream(
    viewers: AbstractAsyncContextManager[Viewer], receive: Receive, send: Send, rights: StreamFilter | None = None
) -> None:
    """Register a viewer (the message queue of one open page), and send its messages until either side ends the stream."""
    async with viewers as viewer:

        async def end_on_disconnect() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass
            viewer.end()

        leaving = asyncio.create_task(end_on_disconnect())
        try:
            await send({"type": "http.response.start", "status": HTTPStatus.OK, "headers": HEADERS})
            while (message := await _next(viewer, rights)) is not None:
                await send({"type": "http.response.body", "body": message, "more_body": True})
            await send({"type": "http.response.body"})
        finally:
            leaving.cancel()


async def _next(viewer: Viewer, rights: StreamFilter | None) -> bytes | None:
    """Return the next message or a keepalive. None ends the stream, also if the viewer's permissions are lost or unknown."""
    deadline = asyncio.get_running_loop().time() + KEEPALIVE_SECONDS
    while True:
        try:
            # `wait_for` would start a task for each message to each viewer.
            async with asyncio.timeout_at(deadline):
                message = await viewer.next()
        except TimeoutError:
            return KEEPALIVE
        if message is None or rights is None:
            return message
        try:
            if message := await rights.apply(message):
                return message
        except (NotAdmitted, NotKnown):
            return None
