"""Tests of live console pages: a page is rendered once for all of its viewers, who receive only the parts that changed.

`pages.viewer(request)` connects an open browser page, and `pages.wake_up()` makes all pages render again. A message maps the
names of a page's parts to their HTML.

Each test defines an async `scenario`, and `play` runs it. A request is a WSGI environ, whose made-up key "reader" names the
viewer for the fake site. A test calls `__aenter__()` directly where connecting must fail.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import quote

import pytest
from board_web.shared.live import pages as module
from board_web.shared.live.feed import Feed, TooMany, Viewer
from board_web.shared.live.pages import NoPage, Pages
from board_web.shared.live.parts import KEY, Parts
from board_web.shared.live.stream import PAGE_PATH, Streams


class Site:
    """A fake renderer that holds the pages' present content, and records in `rendered` for whom they were rendered.

    `refused` maps readers to the HTTP status that they get. A rendering for a reader in `slow` notifies `stuck`, and then blocks
    until that reader's event is set. The path /plain has no live parts.
    """

    def __init__(self) -> None:
        self.html = {"map": "one", "lines": "nothing"}
        self.rendered: list[str] = []
        self.refused: dict[str, int] = {}
        self.slow: dict[str, asyncio.Event] = {}
        self.stuck = asyncio.Condition()

    async def render(self, environ: dict[str, Any]) -> tuple[int, list[tuple[str, str]], bytes]:
        reader = environ["reader"]
        self.rendered.append(reader)
        if reader in self.slow:
            async with self.stuck:
                self.stuck.notify()
            await self.slow[reader].wait()
        if reader in self.refused:
            return self.refused[reader], [], b""
        if environ["PATH_INFO"] != "/plain":
            language, is_staff = environ.get("language", "ko"), environ.get("is_staff", False)
            # A real view also hands over its live parts by storing them in the environ.
            environ[KEY] = Parts(language, is_staff, dict(self.html), environ.get("may_read_console", True))
        return 200, [], b""


def request(reader: str, path: str = "/console", **more: Any) -> dict[str, Any]:
    return {"PATH_INFO": path, "QUERY_STRING": "", "REMOTE_ADDR": "192.0.2.1", "reader": reader, **more}


async def next_message(viewer: Viewer) -> Any:
    """Return the viewer's next message, or None once it is disconnected."""
    message = await viewer.next()
    return None if message is None else json.loads(message.removeprefix(b"data: "))


def play(scenario: Callable[[Site, Pages], Awaitable[None]], viewers_max: int = 9) -> None:
    """Run an async scenario with a fake site and a running `Pages`."""

    async def run() -> None:
        site = Site()
        pages = Pages(site.render, viewers_max)
        rendering_task = asyncio.create_task(pages.run())
        await scenario(site, pages)
        rendering_task.cancel()

    asyncio.run(asyncio.wait_for(run(), 60))


def test_page_is_rendered_once_for_all_viewers_and_only_changes_are_sent() -> None:
    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")) as viewer, pages.viewer(request("b")) as other:
            assert await next_message(viewer) == await next_message(other) == {"map": "one", "lines": "nothing"}
            site.rendered.clear()
            for number in range(4):
                site.html["map"] = f"{number}"
                pages.wake_up()
                assert await next_message(viewer) == await next_message(other) == {"map": f"{number}"}
            # The viewers take turns at rendering, so that each one's access is checked.
            assert site.rendered == ["a", "b", "a", "b"]

    play(scenario)


def test_page_is_rendered_separately_per_language_and_access_level() -> None:
    async def scenario(site: Site, pages: Pages) -> None:
        async with (
            pages.viewer(request("a")),
            pages.viewer(request("b", language="en")),
            pages.viewer(request("d", may_read_console=False)),
            pages.viewer(request("c", is_staff=True)) as last,
        ):
            await next_message(last)
            site.rendered.clear()
            site.html["map"] = "two"
            pages.wake_up()
            assert await next_message(last) == {"map": "two"}
            assert sorted(site.rendered) == ["a", "b", "c", "d"]

    play(scenario)


def test_viewer_who_loses_access_is_disconnected() -> None:
    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")) as viewer, pages.viewer(request("b")) as other:
            await next_message(viewer)
            await next_message(other)
            site.refused["a"] = 403
            site.html["map"] = "two"
            pages.wake_up()
            assert await next_message(other) == {"map": "two"}
            assert await next_message(viewer) is None

    play(scenario)


def test_temporary_failure_is_retried_and_a_slow_page_delays_no_other() -> None:
    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")) as viewer, pages.viewer(request("b", "/slow")) as slow:
            await next_message(viewer)
            await next_message(slow)
            # The page of reader a fails once, and that of reader b hangs. Wait until b's rendering has begun.
            site.refused["a"] = 503
            site.slow["b"] = asyncio.Event()
            pages.wake_up()
            async with site.stuck:
                await site.stuck.wait()
            site.refused.clear()
            site.html["map"] = "two"
            pages.wake_up()
            assert await next_message(viewer) == {"map": "two"}
            site.slow.pop("b").set()
            assert await next_message(slow) == {"map": "two"}

    play(scenario)


@pytest.mark.parametrize("is_lasting", [True, False], ids=["lasting failure", "brief failure"])
def test_viewers_are_disconnected_only_if_a_failure_lasts(is_lasting: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Rendering fails twice in both cases. Viewers are disconnected only if the failures span TROUBLE_SECONDS."""
    monkeypatch.setattr(module, "TROUBLE_SECONDS", 0 if is_lasting else 3600)

    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")) as viewer:
            await next_message(viewer)
            site.refused["a"] = 503
            site.slow["a"] = asyncio.Event()
            site.slow["a"].set()  # Nothing blocks, but `stuck` now signals each rendering.
            for _ in range(2):
                pages.wake_up()
                async with site.stuck:
                    await site.stuck.wait()
            if not is_lasting:
                site.refused.clear()
                site.html["map"] = "two"
                pages.wake_up()
            assert await next_message(viewer) == (None if is_lasting else {"map": "two"})

    play(scenario)


def test_one_client_cannot_use_up_all_live_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PAGES_OF_A_CLIENT_MAX", 1)

    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")), pages.viewer(request("a")):
            with pytest.raises(TooMany):
                await pages.viewer(request("a", "/another")).__aenter__()
            async with pages.viewer(request("b", "/another", REMOTE_ADDR="192.0.2.2")):
                pass

    play(scenario)


def test_rendered_page_has_the_path_and_query_that_the_browser_sent() -> None:
    """`Streams` is the ASGI application of the event streams. A browser names its page in the query parameter `of`."""
    environs: list[dict[str, Any]] = []

    class RecordingPages(Pages):
        def viewer(self, environ: dict[str, Any]) -> Any:
            environs.append(environ)
            raise NoPage(404)

    async def run(page_url: str) -> None:
        async def nothing(*_: Any) -> Any:
            """Stand in for every callback that this test does not need, such as ASGI's `receive` and `send`."""

        streams = Streams(nothing, Feed(viewers_max=1), RecordingPages(nothing, viewers_max=1))
        scope = {"path": PAGE_PATH, "method": "GET", "query_string": f"of={quote(page_url, safe='')}".encode(), "headers": []}
        connection = {"server": ("localhost", 80), "client": None, "http_version": "1.1", "scheme": "http"}
        await streams(scope | connection, nothing, nothing)

    asyncio.run(run("/console/groups/%ED%95%9C%20x?topic=a%26b"))
    assert environs[0]["PATH_INFO"].encode("latin-1").decode() == "/console/groups/한 x"  # WSGI's encoding of paths.
    assert environs[0]["QUERY_STRING"] == "topic=a%26b"


def test_viewer_is_rejected_without_access_or_beyond_the_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PAGES_MAX", 1)

    async def scenario(site: Site, pages: Pages) -> None:
        site.refused["stranger"] = 302
        for reader, path, status in (("stranger", "/console", 302), ("a", "/plain", 404)):
            with pytest.raises(NoPage) as refusal:
                await pages.viewer(request(reader, path)).__aenter__()
            assert refusal.value.status == status
        # The limits are one distinct page and two viewers. A page's slot is free again when its viewers have left.
        async with pages.viewer(request("a")):
            with pytest.raises(TooMany):
                await pages.viewer(request("b", "/another")).__aenter__()
            async with pages.viewer(request("b")):
                with pytest.raises(TooMany):
                    await pages.viewer(request("c")).__aenter__()
        async with pages.viewer(request("b", "/another")):
            pass

    play(scenario, viewers_max=2)
