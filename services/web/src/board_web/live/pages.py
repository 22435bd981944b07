"""Pages that people have open and that follow the cluster: each is rendered once for all its viewers, and they get what has
changed.

Viewers share a page when its address, their language and what they may see are the same. It is an ordinary page, rendered for
one of its viewers in turn: who may not see it any longer leaves then. So a page needs no code for this but the tag `live`.
"""

import asyncio
import json
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from http import HTTPStatus

from board_web.live.feed import TooMany, Viewer
from board_web.live.parts import PARTS_ALONE, Parts, parts_of
from board_web.request_threads import Environ, Response

log = logging.getLogger(__name__)
# Different ones: each is rendered after each snapshot. Nobody opens all of them.
PAGES_MAX, PAGES_OF_A_CLIENT_MAX = 100, 25
# After renderings have failed for this long, viewers leave. Until they return, their page says that it is old.
TROUBLE_SECONDS = 3.0
# Pages are also rendered without a new snapshot: so the sampler learns that somebody still looks, and they say when it is gone.
RENEWAL_SECONDS = 5.0
Render = Callable[[Environ], Awaitable[Response]]


class NoPage(Exception):
    """The address leads to no page with live parts for this viewer."""

    def __init__(self, status: int) -> None:
        super().__init__(status)
        self.status = status


@dataclass
class _Page:
    """`client` opened it first. `html` is what its viewers have; `order` counts renderings, as an earlier one may end later."""

    key: object
    client: str
    viewers: dict[Viewer, Environ] = field(default_factory=dict)
    html: dict[str, str] = field(default_factory=dict)
    order: int = 0
    is_old: bool = False
    failing_since: float | None = None
    renewing: asyncio.Task[None] | None = None


class Pages:
    """Everything but the rendering runs in one event loop."""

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
        """There is a new snapshot."""
        self._wake_up.set()

    def end(self) -> None:
        """Send all viewers away."""
        for page in self._pages.values():
            _end(page)

    async def _renew(self, page: _Page) -> None:
        """Once more when a snapshot came meanwhile: a slow page misses snapshots, and holds no other one up."""
        while page.is_old and page.viewers:
            page.is_old = False
            viewer, environ = next(iter(page.viewers.items()))
            # Viewers rotate, so that the rights of each are checked now and then.
            page.viewers[viewer] = page.viewers.pop(viewer)
            try:
                order, parts = await self._parts(environ)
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
            # This one sees something else by now.
            page.viewers.pop(viewer, None)
            page.is_old = True
            viewer.end()

    async def _parts(self, environ: Environ) -> tuple[int, Parts]:
        self._order += 1
        order, asked = self._order, environ | {PARTS_ALONE: True}
        status, _, _ = await self._render(asked)
        parts = parts_of(asked)
        if status != HTTPStatus.OK or parts is None:
            raise NoPage(HTTPStatus.NOT_FOUND if status == HTTPStatus.OK else status)
        return order, parts

    @asynccontextmanager
    async def viewer(self, environ: Environ) -> AsyncIterator[Viewer]:
        """Somebody who has opened this page; the first message is the whole picture.

        Raises TooMany if there is no room for another viewer or page, and NoPage if the address has no live page for this viewer.
        """
        if self._viewers >= self._viewers_max:
            raise TooMany
        self._viewers += 1
        try:
            order, parts = await self._parts(environ)
            key = _key(environ, parts)
            page = self._pages.get(key) or self._new_page(key, environ["REMOTE_ADDR"])
            _send_changes(page, order, parts)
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
        """Raises TooMany if there is no room for another viewer or page."""
        if len(self._pages) >= PAGES_MAX or sum(one.client == client for one in self._pages.values()) >= PAGES_OF_A_CLIENT_MAX:
            raise TooMany
        self._pages[key] = _Page(key, client)
        return self._pages[key]


def _key(environ: Environ, parts: Parts) -> object:
    """Equal for viewers who share a page."""
    return environ["PATH_INFO"], environ["QUERY_STRING"], parts.audience


def _send_changes(page: _Page, order: int, parts: Parts) -> None:
    """What is new to its viewers."""
    if order < page.order:
        return
    new = {name: html for name, html in parts.html.items() if page.html.get(name) != html}
    page.order, page.html = order, parts.html
    if new:
        message = _message(new)
        for viewer in page.viewers:
            viewer.send(message)


def _end(page: _Page) -> None:
    for viewer in page.viewers:
        viewer.end()


def _message(html: dict[str, str]) -> bytes:
    return f"data: {json.dumps(html, ensure_ascii=False, separators=(',', ':'))}\n\n".encode()
