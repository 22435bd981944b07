"""Tests of the lists that guests share until the feed of changes invalidates them.

`services.article()` adds a post to a fake of the other services, which publishes nothing. `/b/free` is a board's list, and the
titles "하나" and "둘" mean "one" and "two".
"""

from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts import profiles, renaming
from board_web.accounts.models import User
from board_web.base import cache_invalidation
from board_web.gateway.caching import store
from board_web.gateway.caching.feed_follower import follower
from servicekit.outbox.changes import changes
from web_cache import is_hit

pytestmark = pytest.mark.usefixtures("web_cache")


def test_cached_list_is_served_until_a_live_update_arrives(guest: Any, services: BoardServices) -> None:
    for group in ("read_view", "popular", "article:subjects"):
        before = {path: guest.get(path).html for path in ("/b/free", "/v1/home")}
        services.article(title=f"after {group}")
        assert {path: guest.get(path).html for path in before} == before
        changes.invalidate(group)
        assert all(f"after {group}" in guest.get(path).html for path in before)


def test_cached_list_expires_after_its_ttl(guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    services.article(title="하나")
    guest.get("/b/free")
    services.article(title="둘")
    assert "둘" not in guest.get("/b/free").text
    monkeypatch.setattr(store, "TTL_SECONDS", 0)
    assert "둘" in guest.get("/b/free").text


def test_nothing_is_cached_while_live_updates_are_disconnected(guest: Any, services: BoardServices) -> None:
    follower.suspend()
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
    guest.get("/b/free")
    services.article(title="둘")
    members_text, guests_text = minji.get("/b/free").text, guest.get("/b/free").text
    assert "민지" in members_text and "둘" in members_text
    assert "민지" not in guests_text and "둘" not in guests_text


def test_a_new_name_or_picture_shows_at_once(join: Callable[..., Any], guest: Any, services: BoardServices) -> None:
    minji = User.objects.get(id=join("minji").id)
    services.article(writer_id=minji.id)
    assert [is_hit(guest.get("/v1/home").response) for _ in range(2)] == [False, True]
    renaming.change_own(minji, "minsu")
    assert "minsu" in guest.get("/v1/home").html
    profiles.change(minji, about="", picture=b"picture")
    assert f"/members/{minji.id}/picture/" in guest.get("/v1/home").html


def test_a_name_that_another_replica_has_changed_shows_at_once(
    join: Callable[..., Any], guest: Any, services: BoardServices
) -> None:
    services.article(writer_id=join("minji").id)
    assert "minji" in guest.get("/b/free").text
    User.objects.update(name="minsu")
    cache_invalidation.announce()
    assert "minsu" in guest.get("/b/free").text
