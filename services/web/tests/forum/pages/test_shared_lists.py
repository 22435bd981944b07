"""Tests of the lists that members share on the pages and in the API: each has their own view of them, and no outage stays."""

from collections.abc import Callable
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from board_web.forum.pages import member_cache
from board_web.gateway.caching import store
from board_web.gateway.caching.feed_follower import follower
from page_visitor import Visitor
from service_suite import client_of
from servicekit.outbox.changes import changes

Join = Callable[..., Visitor]
pytestmark = [pytest.mark.usefixtures("web_cache"), pytest.mark.ci]


@pytest.fixture(autouse=True)
def _keep_entries(monkeypatch: pytest.MonkeyPatch) -> None:
    """No entry expires during a test, however slow the machine is."""
    monkeypatch.setattr(store, "TTL_SECONDS", 600)
    monkeypatch.setattr(member_cache, "RENEW_SECONDS", 600)


@pytest.mark.full
@pytest.mark.parametrize(
    ("route", "path"),
    [
        ("/v1/home?page_size=25&ranking=true", "/"),
        ("/v1/home?page_size=40&board_id=1", "/b/free"),
        ("/v1/lists/popular", "/popular"),
    ],
)
def test_page_shares_the_entries_of_the_api_until_a_post_changes(
    route: str, path: str, join: Join, services: BoardServices
) -> None:
    minji, jun, post = join("minji"), join("jun"), services.article(title="before", like_count=1)
    assert client_of(int(jun.id)).get(route).status_code == 200
    services.asked.clear()
    assert "before" in minji.get(path).text and services.asked == []
    post["title"] = "after"
    changes.invalidate("read_view")
    assert "before" not in minji.get(path).text and "after" in minji.get(path).text


@pytest.mark.full
@pytest.mark.parametrize("path", ["/", "/b/free", "/popular"])
def test_marks_and_blocks_of_one_member_reach_no_other(path: str, join: Join, services: BoardServices) -> None:
    minji, jun, hana = join("minji"), join("jun"), join("hana")
    services.article(title="by minji", writer_id=minji.id, like_count=1)
    jun.post("/u/minji/block", form_at="/u/minji")
    for _ in range(2):
        assert "by minji" not in jun.get(path).html
        assert 'class="unread"' in hana.get(path).html
        html = minji.get(path).html
        assert "by minji" in html and 'class="unread"' not in html


@pytest.mark.full
@pytest.mark.parametrize("path", ["/", "/b/free"])
def test_own_new_post_is_added_to_the_shared_list_for_its_writer_only(path: str, join: Join, services: BoardServices) -> None:
    minji, jun = join("minji"), join("jun")
    services.hold()
    jun.get(path)
    assert minji.post("/b/free/new", board="free", title="my own", content="text").status == 303
    assert "my own" in minji.get(path).text and "my own" not in jun.get(path).text


@pytest.mark.parametrize("down", ["read-view", "popular"])
def test_outage_is_not_shared(down: str, join: Join, services: BoardServices) -> None:
    minji = join("minji")
    services.article(like_count=1)
    services.down = {down}
    assert minji.get("/").status == 200
    services.down = set()
    services.asked.clear()
    minji.get("/")
    assert [service for service, _, _ in services.asked] == [down]


def test_reading_entries_costs_no_probe_beyond_that_of_the_server(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    minji = join("minji")
    services.article(like_count=1)
    minji.get("/")
    monkeypatch.setattr(follower, "catch_up_in_thread", catch_up := Mock(wraps=follower.catch_up_in_thread))
    minji.get("/")
    minji.get("/")
    assert catch_up.call_count == 0
