"""Tests of the cache of list pages, which guests share until a live update invalidates it.

A live update is a message that some post has changed. `updates` counts them, and a cached page is valid only while the count
stays the same. `services.article()` adds a post to a fake of the other services, without a live update. `/b/free` is a board's
list, and the titles "하나" and "둘" mean "one" and "two".
"""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_services import BoardServices
from board_web.caching import guest_pages
from board_web.live.update_counter import updates


@pytest.fixture(autouse=True)
def _live_updates_connected() -> Iterator[None]:
    """Simulate a connected stream of live updates, which the cache requires."""
    updates.increment()
    yield
    updates.disconnect()


def test_cached_list_is_served_until_a_live_update_arrives(guest: Any, services: BoardServices) -> None:
    services.article(title="하나")
    first = guest.get("/b/free")
    services.article(title="둘")
    assert guest.get("/b/free").html == first.html
    updates.increment()
    assert "둘" in guest.get("/b/free").text


def test_cached_list_expires_after_its_ttl(guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guest_pages, "TTL_SECONDS", 0)
    services.article(title="하나")
    guest.get("/b/free")
    services.article(title="둘")
    assert "둘" in guest.get("/b/free").text


def test_nothing_is_cached_while_live_updates_are_disconnected(guest: Any, services: BoardServices) -> None:
    updates.disconnect()
    guest.get("/b/free")
    services.article(title="하나")
    assert "하나" in guest.get("/b/free").text


def test_each_url_theme_and_language_is_cached_separately(guest: Any, services: BoardServices) -> None:
    services.article(title="하나", like_count=1)
    pages = {guest.get(path).html for path in ("/", "/b/free", "/b/free?sort=liked", "/popular")}
    guest.client.cookies["theme"] = "dark"
    pages.add(guest.get("/b/free").html)
    guest.client.cookies["language"] = "en"
    pages.add(guest.get("/b/free").html)
    assert len(pages) == 6


def test_logged_in_member_bypasses_the_guest_cache(join: Callable[..., Any], guest: Any, services: BoardServices) -> None:
    minji = join("민지")
    services.article(title="하나")
    assert "민지" not in guest.get("/b/free").text and "민지" in minji.get("/b/free").text
    services.article(title="둘")
    assert "둘" in minji.get("/b/free").text and "둘" not in guest.get("/b/free").text
