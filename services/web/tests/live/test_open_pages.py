"""Tests of live console pages: a page is rendered once for all of its viewers, who receive only the parts that changed.

The console is the part of the site that shows the Kafka cluster. `pages.viewer(request)` connects an open browser page, and
`pages.wake_up()` makes all pages render again. A message maps the names of a page's parts to their HTML.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import quote

import pytest
from board_web.live import pages as module
from board_web.live.feed import Feed, TooMany, Viewer
from board_web.live.pages import NoPage, Pages
from board_web.live.parts import KEY, Parts
from board_web.live.stream import PAGE_PATH, Streams


class Site:
    """A fake renderer that holds the pages' present content, and records in `rendered` for whom they were rendered.

    A reader in `refused` gets that status. For a reader in `slow`, it notifies `stuck` and waits for the reader's event. The path
    /plain has no live parts.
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
        following = asyncio.create_task(pages.run())
        await scenario(site, pages)
        following.cancel()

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
            site.refused["a"], site.slow["b"] = 503, asyncio.Event()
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


@pytest.mark.parametrize("lasts", [True, False])
def test_viewers_are_disconnected_from_a_page_that_keeps_failing(lasts: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the duration counts, so many failures within a short time disconnect nobody."""
    monkeypatch.setattr(module, "TROUBLE_SECONDS", 0 if lasts else 3600)

    async def scenario(site: Site, pages: Pages) -> None:
        async with pages.viewer(request("a")) as viewer:
            await next_message(viewer)
            site.refused["a"], site.slow["a"] = 503, asyncio.Event()
            site.slow["a"].set()  # Nothing blocks, but `stuck` now signals each rendering.
            for _ in range(2):
                pages.wake_up()
                async with site.stuck:
                    await site.stuck.wait()
            if not lasts:
                site.refused.clear()
                site.html["map"] = "two"
                pages.wake_up()
            assert await next_message(viewer) == (None if lasts else {"map": "two"})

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
    asked: list[dict[str, Any]] = []

    class Asked(Pages):
        def viewer(self, environ: dict[str, Any]) -> Any:
            asked.append(environ)
            raise NoPage(404)

    async def run(of: str) -> None:
        async def nothing(*_: Any) -> Any:
            """No request has a body, and nobody reads the refusal."""

        streams = Streams(nothing, Feed(1), Asked(nothing, 1))
        scope = {"path": PAGE_PATH, "method": "GET", "query_string": f"of={quote(of, safe='')}".encode(), "headers": []}
        more = {"server": ("localhost", 80), "client": None, "http_version": "1.1", "scheme": "http"}
        await streams(scope | more, nothing, nothing)

    asyncio.run(run("/console/groups/%ED%95%9C%20x?topic=a%26b"))
    assert asked[0]["PATH_INFO"].encode("latin-1").decode() == "/console/groups/한 x"  # WSGI's encoding of paths.
    assert asked[0]["QUERY_STRING"] == "topic=a%26b"


def test_viewer_is_rejected_without_access_or_beyond_the_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PAGES_MAX", 1)

    async def scenario(site: Site, pages: Pages) -> None:
        site.refused["stranger"] = 302
        for reader, path, status in (("stranger", "/console", 302), ("a", "/plain", 404)):
            with pytest.raises(NoPage) as refusal:
                await pages.viewer(request(reader, path)).__aenter__()
            assert refusal.value.status == status
        async with pages.viewer(request("a")):
            with pytest.raises(TooMany):
                await pages.viewer(request("b", "/another")).__aenter__()
            async with pages.viewer(request("b")):
                with pytest.raises(TooMany):
                    await pages.viewer(request("c")).__aenter__()
        async with pages.viewer(request("b", "/another")):
            pass

    play(scenario, viewers_max=2)
