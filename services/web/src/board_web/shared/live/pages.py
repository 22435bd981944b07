"""Re-renders the open Kafka monitoring pages (the console) after each poll of the cluster (a snapshot), and pushes changes.

Only a page's live parts are pushed: the HTML fragments that its template wraps in the `live` tag. A viewer is one browser's
event stream. Viewers with the same URL, language and permissions share one rendering. It is made with each viewer's request in
turn, so a viewer who has lost access is eventually disconnected.
"""

import asyncio
import json
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from http import HTTPStatus

from board_web.base.request_threads import Environ, Response
from board_web.shared.live.feed import TooMany, Viewer
from board_web.shared.live.parts import PARTS_ALONE, Parts, parts_of

log = logging.getLogger(__name__)
# Limits on distinct pages, in total and for one client address, because each is rendered after every snapshot.
PAGES_MAX, PAGES_OF_A_CLIENT_MAX = 100, 25
# After rendering has failed for this long, viewers are disconnected, and their page shows that it is out of date.
TROUBLE_SECONDS = 3.0
# Pages are also rendered this often without a snapshot. That keeps the cluster's poller active, and shows if it has stopped.
RENEWAL_SECONDS = 5.0
Render = Callable[[Environ], Awaitable[Response]]


class NoPage(Exception):
    """The URL does not give this viewer a page with live parts."""

    def __init__(self, status: int) -> None:
        super().__init__(status)
        self.status = status


@dataclass
class _Page:
    """A page that several viewers share."""

    key: object  # From `_key`.
    client: str  # The IP address of its first viewer.
    viewers: dict[Viewer, Environ] = field(default_factory=dict)
    html: dict[str, str] = field(default_factory=dict)  # By part name.
    order: int = 0  # The sequence number of the rendering in `html`. Renderings can finish out of order.
    is_old: bool = False  # The page has to be rendered again.
    failing_since: float | None = None
    renewing: asyncio.Task[None] | None = None


class Pages:
    """The registry of open live pages. Everything but the rendering runs in one event loop."""

    def __init__(self, render: Render, viewers_max: int) -> None:
        self._render = render
        self._viewers_max = viewers_max
        self._pages: dict[object, _Page] = {}
        self._viewers = 0
        self._order = 0
        self._wake_up = asyncio.Event()

    async def run(self) -> None:
        """Render the pages after each snapshot, until cancelled."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RENEWAL_SECONDS):
                    await self._wake_up.wait()
            self._wake_up.clear()
            for page in self._pages.values():
                page.is_old = True
                if page.renewing is None or page.renewing.done():
                    page.renewing = asyncio.create_task(self._renew(page))

    def wake_up(self) -> None:
        """Signal that there is a new snapshot."""
        self._wake_up.set()

    def end(self) -> None:
        for page in self._pages.values():
            _end(page)

    async def _renew(self, page: _Page) -> None:
        """Render the page until it is current. A slow page skips snapshots, and does not delay other pages."""
        while page.is_old and page.viewers:
            page.is_old = False
            viewer, environ = next(iter(page.viewers.items()))
            # Move this viewer to the end, so that each viewer's request is used, and its permissions are checked, in turn.
            page.viewers[viewer] = page.viewers.pop(viewer)
            try:
                order, parts = await self._render_parts(environ)
            except NoPage as error:
                if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                    log.info("an open page could not be renewed: %d", error.status)
                    now = time.monotonic()
                    if page.failing_since is None:
                        page.failing_since = now
                    elif now - page.failing_since >= TROUBLE_SECONDS:
                        _end(page)
                    continue
            else:
                page.failing_since = None
                if _key(environ, parts) == page.key:
                    _send_changes(page, order, parts)
                    continue
            # A status below 500, or another key: this viewer's permissions or language have changed. Retry with the next viewer.
            page.viewers.pop(viewer, None)
            page.is_old = True
            viewer.end()

    async def _render_parts(self, environ: Environ) -> tuple[int, Parts]:
        self._order += 1
        order = self._order
        parts_environ = environ | {PARTS_ALONE: True}  # The flag asks the view for the live parts only.
        status, _, _ = await self._render(parts_environ)
        parts = parts_of(parts_environ)  # Rendering has recorded them in the request's environment.
        if status != HTTPStatus.OK or parts is None:
            raise NoPage(HTTPStatus.NOT_FOUND if status == HTTPStatus.OK else status)
        return order, parts

    @asynccontextmanager
    async def viewer(self, environ: Environ) -> AsyncIterator[Viewer]:
        """Register a viewer of this page, and queue all its live parts as the first message.

        Raises TooMany at the limit of viewers or pages, and NoPage if the URL has no live page for this viewer.
        """
        if self._viewers >= self._viewers_max:
            raise TooMany
        self._viewers += 1
        try:
            order, parts = await self._render_parts(environ)
            key = _key(environ, parts)
            page = self._pages.get(key) or self._new_page(key, environ["REMOTE_ADDR"])
            _send_changes(page, order, parts)  # The page's earlier viewers also get this fresh rendering.
            viewer = Viewer()
            viewer.send(_message(page.html))
            page.viewers[viewer] = environ
            try:
                yield viewer
            finally:
                page.viewers.pop(viewer, None)
                if not page.viewers and self._pages.get(key) is page:
                    del self._pages[key]
        finally:
            self._viewers -= 1

    def _new_page(self, key: object, client: str) -> _Page:
        if len(self._pages) >= PAGES_MAX or sum(page.client == client for page in self._pages.values()) >= PAGES_OF_A_CLIENT_MAX:
            raise TooMany
        self._pages[key] = _Page(key, client)
        return self._pages[key]


def _key(environ: Environ, parts: Parts) -> object:
    """Return a key that is equal for viewers who can share a rendering."""
    return environ["PATH_INFO"], environ["QUERY_STRING"], parts.audience


def _send_changes(page: _Page, order: int, parts: Parts) -> None:
    """Send the parts that changed to the page's viewers, unless a newer rendering was already sent."""
    if order < page.order:
        return
    changed_parts = {name: html for name, html in parts.html.items() if page.html.get(name) != html}
    page.order, page.html = order, parts.html
    if changed_parts:
        message = _message(changed_parts)
        for viewer in page.viewers:
            viewer.send(message)


def _end(page: _Page) -> None:
    for viewer in page.viewers:
        viewer.end()


def _message(html: dict[str, str]) -> bytes:
    return f"data: {json.dumps(html, ensure_ascii=False, separators=(',', ':'))}\n\n".encode()
