"""read-view's lists reflect moves, pins and locks, whether they arrive by event, by fallback request or by the comparison.

The fallback ("origin") asks the article service directly, and `at_least=<version>` forces it if the stored version is older. The
comparison is a periodic task that repairs the projection from that service.

A `History`'s `pin` and `lock` toggle, and `update` also restores a hidden article.
"""

from typing import Any

import pytest
from django.test import Client
from event_histories import History, deliveries
from fake_owners import FakeOwners
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from read_view import projection, tasks
from read_view.projection import SHAPE, SORTS
from reading_suite import Feed, contents
from redis import Redis
from servicekit.projections import comparing
from servicekit.projections.projecting import configured_projection
from servicekit.projections.store import ProjectionStore

LIVE = f"read_view:{SHAPE}.1"


@pytest.fixture
def post(owners: FakeOwners, feed: Feed, store: ProjectionStore) -> History:
    """A pinned article on board 1, in a projection that is complete."""
    history = History("100")
    owners.know(history)
    feed.deliver(history.create(), history.pin())
    store.mark_ends(configured_projection().partitions)
    return history


def get(path: str) -> Any:
    return Client().get(f"/v1/articles{path}").json()


def ids(items: list[dict[str, Any]]) -> list[str]:
    return [item["id"] for item in items]


def listed(board_id: str) -> list[tuple[list[str], int, list[str]]]:
    """Return the item ids, the total and the pinned ids of the board's list in each sort order."""
    pages = [get(f"?board_id={board_id}&sort={sort}") for sort in SORTS]
    return [(ids(page["items"]), page["total"], ids(page["pinned"])) for page in pages]


# What `listed` returns for a board with the pinned article 100, and for an empty board.
THERE, GONE = [(["100"], 1, ["100"])] * len(SORTS), [([], 0, [])] * len(SORTS)


def compare(monkeypatch: pytest.MonkeyPatch) -> int:
    """Run the comparison without waiting for events, and return the number of document parts that it has repaired."""
    monkeypatch.setattr(comparing, "EVENT_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(tasks, "is_read", lambda *_: True)
    tasks.compare()
    return int(Client().get("/v1/comparison").json()["repaired"])


@pytest.mark.parametrize("way", ["event", "origin", "comparison"])
def test_a_moved_article_leaves_every_list_of_its_old_board(
    post: History, feed: Feed, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    moved = post.move("2")
    if way == "origin":
        get(f"/100?at_least={post.version}")
    elif way == "comparison":
        assert compare(monkeypatch) > 0
    else:
        feed.deliver(moved)
    assert (listed("1"), listed("2")) == (GONE, THERE)
    feed.deliver(*post.events)
    assert (listed("1"), listed("2")) == (GONE, THERE)
    assert compare(monkeypatch) == 0


def test_article_moved_while_hidden_returns_on_its_new_board_with_its_pin(post: History, feed: Feed) -> None:
    feed.deliver(post.hide(), post.move("2"))
    assert (listed("1"), listed("2")) == (GONE, GONE)
    feed.deliver(post.update())
    assert (listed("1"), listed("2")) == (GONE, THERE)


def test_only_the_first_page_has_the_pinned_ones(post: History, feed: Feed, owners: FakeOwners) -> None:
    feed.deliver(History("101").create(), History("102").create())
    first = get("?board_id=1&page_size=1")
    assert (ids(first["items"]), first["next_cursor"], ids(first["pinned"])) == (["102"], "102", ["100"])
    assert first["pinned"][0]["content"] == "본문"
    assert not any(
        "pinned" in get(query) for query in ("?cursor=102", "?board_id=1&cursor=102", "?board_id=1&page=2", "?ids=100")
    )
    assert ids(get("?page_size=1")["pinned"]) == ids(get("?sort=active")["pinned"]) == ["100"]
    feed.deliver(post.pin())
    assert get("?board_id=1")["pinned"] == get("")["pinned"] == []
    assert owners.paths == []


def test_fallback_list_also_has_the_pinned_articles(owners: FakeOwners) -> None:
    old, new = History("100"), History("101")
    old.create(), old.pin(), old.comment(), new.create()
    owners.know(old, new)
    page = get("?board_id=1&page_size=1&view=short")
    assert (ids(page["items"]), [(item["id"], item["comment_count"]) for item in page["pinned"]]) == (["101"], [("100", 1)])


def test_moderation_at_least_shows_a_lock_before_its_event_arrives(post: History) -> None:
    post.lock()
    assert get("/100")["locked"] is False
    assert get(f"/100?moderation_at_least={post.moderation_version}")["locked"] is True


def test_the_comparison_repairs_a_lost_decision(post: History, monkeypatch: pytest.MonkeyPatch) -> None:
    post.lock(), post.pin()
    assert compare(monkeypatch) == 1
    assert (get("/100")["locked"], get("?board_id=1")["pinned"]) == (True, [])


def test_slow_fallback_response_does_not_undo_a_later_decision(post: History, feed: Feed, owners: FakeOwners) -> None:
    def decide(path: str) -> None:
        if path.endswith("/states"):
            feed.deliver(post.hide(), post.move("2"), post.update(), post.lock())

    owners.after = decide  # Called after the fake has read its response, and before it sends it.
    found = get("/100?at_least=2")
    assert (found["board_id"], found["locked"], listed("1"), listed("2")) == ("2", True, GONE, THERE)


@st.composite
def moderated_histories(draw: st.DrawFn) -> History:
    history = History("100")
    history.create()
    for step in draw(st.lists(st.sampled_from(["1", "2", "3", "hide", "update", "lock", "pin", "comment"]), max_size=10)):
        history.move(step) if step.isdigit() else getattr(history, step)()
    return history


@given(history=moderated_histories(), data=st.data())
@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@pytest.mark.full
def test_any_order_of_the_topics_and_any_repetition_give_the_same_lists(
    client: Redis, store: ProjectionStore, history: History, data: st.DataObject
) -> None:
    client.flushall()
    Feed(store).deliver(*data.draw(deliveries(history)))
    lists = [projection.index(name, sort) for name in ("all", f"board:{history.board_id}") for sort in SORTS]
    lists += ["writer:5", *(map(projection.pinned_index, (history.board_id, None)) if history.pinned else [])]
    indexes = {name.removeprefix(":index:") for name in contents(client, LIVE) if name.startswith(":index:")}
    assert indexes == (set() if history.hidden else set(lists))
    [document] = store.documents(projection.ARTICLE, ["100"])
    assert projection.moderation(document)["locked"] == history.locked


def test_an_emptied_article_is_listed_only_while_it_has_comments(post: History, feed: Feed) -> None:
    emptied = post.update()
    emptied.data["is_emptied"] = True
    feed.deliver(post.comment(), emptied)
    assert listed("1") == THERE
    feed.deliver(post.uncomment())
    assert listed("1") == GONE
    assert get("")["items"] == Client().get("/v1/writers/5/articles").json()["items"] == []
    assert get("/100")["is_emptied"] and ids(get("?ids=100")["items"]) == ["100"]
    feed.deliver(post.comment())
    assert listed("1") == THERE
