"""Reads use the projection in Valkey, and fall back to the article and comment services (the owners) for what it lacks.

`owners.after` is called just before a response is sent, and `no_owner` makes those services unreachable.

A result's `provenance.source` is "projection", or "origin" for the fallback. `at_least` asks for a minimum version of an article.
`Page(size, number, behind)` selects a page, where `behind` is a parsed cursor: `Position(article id, sort, score)`.
"""

from datetime import timedelta

import pytest
from event_histories import BEGIN, History, joined
from fake_owners import FakeOwners
from peers.valkey import valkey
from read_view import owners as owners_module
from read_view import results, selectors
from read_view.projection import SHAPE
from reading_suite import Feed
from servicekit.rest.pagination import CursorField
from servicekit.rest.problems import Unavailable


def written(number: int, **given: str) -> History:
    found = History(str(number), **given)
    found.create(title=f"글 {number}")
    return found


def mark_caught_up(store) -> None:
    """Record that the consumer has reached the end of the log. Until then, lists come from the fallback."""
    store.mark_ends(results.ALL_PARTITIONS)


def listed(result: results.Result) -> list[str]:
    return [item["id"] for item in result.body["items"]]


def page(
    board_id: str | None = "1", *, number: int = 1, page_size: int = 20, before_id: str | None = None, sort: str = "new"
) -> results.Result:
    behind = results.Position(before_id) if before_id is not None else None
    return selectors.article_list(board_id, results.Page(page_size, number, behind), sort)


def walk(sort: str, board_id: str | None = "1", *, page_size: int = 2) -> list[str]:
    """Return the ids of the whole list, following the cursors page by page."""
    found, behind = [], None
    while True:
        result = selectors.article_list(board_id, results.Page(page_size, behind=behind), sort)
        assert result.body["sort"] == sort
        found += listed(result)
        if result.body["next_cursor"] is None:
            return found
        behind = CursorField(results.POSITION, results.Position.parse).run_validation(result.body["next_cursor"])


# One article.


def test_projected_article_is_read_without_the_other_services(feed: Feed, no_owner) -> None:
    history = written(100)
    history.like()
    feed.deliver(*history.events)
    result = selectors.article_get("100")
    assert (result.body["title"], result.body["content"], result.body["like_count"]) == ("글 100", "본문", 1)
    assert result.provenance.source == "projection"
    assert result.provenance.age_ms is not None


def test_missing_article_is_fetched_once_and_then_read_from_the_projection(owners: FakeOwners, feed: Feed) -> None:
    feed.deliver(joined("5", "민지"))
    owners.know(written(100))
    reads = [selectors.article_get("100") for _ in range(2)]
    assert [result.provenance.source for result in reads] == ["origin", "projection"]
    assert reads[0].body == reads[1].body
    assert reads[0].body["writer_name"] == "민지"


def test_result_has_the_topic_partition_and_offset_of_the_last_event(feed: Feed, no_owner) -> None:
    history = written(100)
    feed.deliver(*history.events, history.like())
    assert selectors.article_get("100").body["event"] == {"topic": "article-topic", "partition": 0, "offset": 1}
    feed.deliver(history.comment())
    assert selectors.article_get("100").body["event"] == {"topic": "comment-topic", "partition": 0, "offset": 0}


def test_event_position_is_recorded_even_if_the_article_was_fetched_first(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    owners.know(history)
    assert selectors.article_get("100").body["event"] is None
    assert [item["event"] for item in selectors.articles_by_id(["100"]).body["items"]] == [None]
    feed.deliver(*history.events)
    event = {"topic": "article-topic", "partition": 0, "offset": 0}
    assert selectors.article_get("100").body["event"] == event
    assert [item["event"] for item in page().body["items"]] == [event]


def test_document_with_only_counts_triggers_the_fallback(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    feed.deliver(history.comment())
    owners.know(history)
    result = selectors.article_get("100")
    assert (result.provenance.source, result.body["comment_count"]) == ("origin", 1)


def test_at_least_fetches_a_version_that_the_projection_lacks(owners: FakeOwners, feed: Feed, store) -> None:
    """This lets a writer see their own edit before its event has arrived."""
    history = written(100)
    feed.deliver(*history.events)
    history.update(title="고친 글")
    owners.know(history)
    mark_caught_up(store)
    assert selectors.article_get("100").body["title"] == "글 100"
    result = selectors.article_get("100", at_least=2)
    assert (result.body["title"], result.body["version"], result.provenance.source) == ("고친 글", 2, "origin")
    assert selectors.article_get("100", at_least=2).provenance.source == "projection"


def test_older_version_is_returned_while_the_article_service_is_down(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    result = selectors.article_get("100", at_least=2)
    assert (result.body["version"], result.provenance.source) == (1, "projection")


def test_deleted_article_raises_deleted_without_a_fallback_request(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    owners.know(history)
    history.delete()
    feed.deliver(*history.events)
    with pytest.raises(selectors.Deleted) as caught:
        selectors.article_get("100", at_least=1)
    assert caught.value.provenance.source == "projection"
    assert owners.requests == []


def test_fallback_detects_a_deletion_before_its_event_arrives(owners: FakeOwners, feed: Feed) -> None:
    feed.deliver(*written(100).events)
    with pytest.raises(selectors.Deleted) as caught:
        selectors.article_get("100", at_least=2)
    assert caught.value.provenance.source == "origin"


def test_fallback_finds_a_restored_article_before_its_event_arrives(owners: FakeOwners, feed: Feed) -> None:
    """Staff hid the article, which the projection stores as a deletion, and have restored it since."""
    history = written(100)
    feed.deliver(*history.events, history.delete())
    history.deleted = False
    history.update(title="다시")
    owners.know(history)
    with pytest.raises(selectors.Deleted):
        selectors.article_get("100")
    assert selectors.article_get("100", at_least=3).body["title"] == "다시"


def test_response_older_than_at_least_is_requested_again(owners: FakeOwners, feed: Feed) -> None:
    """The first response belongs to another reader's request, which was sent before the edit."""
    history = written(100)
    owners.know(history)
    owners.after = lambda path: history.update() if path == "/v1/articles/states" and history.version == 1 else None
    assert selectors.article_get("100", at_least=2).body["version"] == 2


def test_unknown_article_raises_missing(owners: FakeOwners) -> None:
    with pytest.raises(selectors.Missing) as caught:
        selectors.article_get("100")
    assert caught.value.provenance == results.Provenance("origin", None, None, needs_confirming=True)


def test_missing_article_raises_unavailable_while_the_article_service_is_down(no_owner) -> None:
    with pytest.raises(Unavailable):
        selectors.article_get("100")


def test_liked_is_looked_up_with_the_readers_token(owners: FakeOwners, feed: Feed, monkeypatch) -> None:
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 60.0)
    feed.deliver(*written(100).events)
    owners.know(written(100))
    owners.likes = {("100", "Bearer minji")}
    assert selectors.article_get("100").body["liked"] is None
    assert selectors.article_get("100", authorization="Bearer minji").body["liked"] is True
    assert selectors.article_get("100", authorization="Bearer jun").body["liked"] is False
    owners.is_down = True
    assert selectors.article_get("100", authorization="Bearer minji").body["liked"] is None


# Lists.


def test_a_board_is_listed_newest_first_without_the_owner(feed: Feed, store, no_owner) -> None:
    for number in (9, 100, 99):
        feed.deliver(*written(number).events)
    feed.deliver(*written(101, board_id="2").events, joined("5", "민지"))
    mark_caught_up(store)
    result = page()
    assert (listed(result), result.body["next_cursor"], result.body["total"]) == (["100", "99", "9"], None, 3)
    assert {(item["excerpt"], item["writer_name"]) for item in result.body["items"]} == {("본문", "민지")}
    assert result.provenance.source == "projection"
    assert result.provenance.lag_ms is not None
    assert listed(page(None)) == ["101", "100", "99", "9"]
    assert (listed(page("3")), page("3").body["total"]) == ([], 0)


def test_pages_can_be_read_by_number(feed: Feed, store, no_owner) -> None:
    for number in range(100, 107):
        feed.deliver(*written(number).events)
    mark_caught_up(store)
    pages = [page(number=number, page_size=3) for number in (1, 2, 3, 4)]
    assert [listed(result) for result in pages] == [["106", "105", "104"], ["103", "102", "101"], ["100"], []]
    assert [result.body["next_cursor"] for result in pages] == ["104", "101", None, None]
    assert {result.body["total"] for result in pages} == {7}


def test_cursor_paging_is_stable_while_articles_are_added_and_deleted(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 107)}
    for history in histories.values():
        feed.deliver(*history.events)
    mark_caught_up(store)
    first = page(page_size=3)
    assert (listed(first), first.body["next_cursor"]) == (["106", "105", "104"], "104")
    # An article is added, the cursor's article is deleted, and so is one on the next page.
    feed.deliver(*written(107).events, histories[104].delete(), histories[102].delete())
    second = page(page_size=3, before_id="104")
    assert (listed(second), second.body["next_cursor"]) == (["103", "101", "100"], None)
    assert listed(page(page_size=3)) == ["107", "106", "105"]


def test_list_can_be_sorted_by_age_likes_and_activity(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 106)}
    for number, likes in ((101, 2), (103, 1), (104, 1)):
        for user in range(likes):
            histories[number].like(user_id=str(user + 1))
    # The last comment counts even if it is deleted.
    histories[102].comment(BEGIN + timedelta(hours=2))
    histories[100].comment(BEGIN + timedelta(hours=3))
    histories[100].uncomment(BEGIN + timedelta(hours=4))
    other = written(99, board_id="2")
    other.comment(BEGIN + timedelta(hours=2, minutes=30))
    for history in (*histories.values(), other):
        feed.deliver(*history.events)
    mark_caught_up(store)
    for page_size in (1, 2, 3, 100):
        assert walk("new", page_size=page_size) == ["105", "104", "103", "102", "101", "100"]
        assert walk("liked", page_size=page_size) == ["101", "104", "103", "105", "102", "100"]
        assert walk("active", page_size=page_size) == ["100", "102", "105", "104", "103", "101"]
        assert walk("active", None, page_size=page_size) == ["100", "99", "102", "105", "104", "103", "101"]
    assert listed(page(sort="liked", number=2, page_size=2)) == ["103", "105"]
    feed.deliver(histories[101].delete())
    assert walk("liked") == ["104", "103", "105", "102", "100"]


def test_cursor_keeps_its_position_when_its_articles_score_changes(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 106)}
    for history in histories.values():
        feed.deliver(*history.events)
    mark_caught_up(store)
    first = page(sort="liked", page_size=3)
    assert listed(first) == ["105", "104", "103"]
    behind = results.Position("103", "liked", 0)
    assert first.body["next_cursor"] == behind.cursor()
    feed.deliver(histories[103].like(), histories[104].delete())
    assert listed(selectors.article_list("1", results.Page(3, behind=behind), "liked")) == ["102", "101", "100"]


def test_other_sort_orders_fall_back_to_newest_first_until_the_consumer_has_caught_up(
    owners: FakeOwners, feed: Feed, store
) -> None:
    old, new = written(100), written(101)
    old.like()
    owners.know(old, new)
    result = page(sort="liked", page_size=1)
    assert (listed(result), result.body["sort"], result.provenance.source) == (["101"], "new", "origin")
    with pytest.raises(Unavailable, match="order liked is not known yet"):
        selectors.article_list("1", results.Page(1, behind=results.Position("100", "liked", 1)), "liked")
    feed.deliver(*old.events, *new.events)
    store.mark_ends(selectors.ARTICLE_PARTITIONS)
    result = page(sort="liked")
    assert (listed(result), result.body["sort"], result.provenance.source) == (["100", "101"], "liked", "projection")
    # The order by activity also needs the end of the comment topic.
    assert page(sort="active").body["sort"] == "new"
    mark_caught_up(store)
    assert page(sort="active").body["sort"] == "active"


def test_writers_list_spans_boards_and_leaves_out_deleted_articles(feed: Feed, store, no_owner) -> None:
    histories = [written(100), written(101, board_id="2"), written(102)]
    with pytest.raises(Unavailable):
        selectors.articles_of_writer("5", results.Page(2))
    for history in histories:
        feed.deliver(*history.events)
    mark_caught_up(store)
    result = selectors.articles_of_writer("5", results.Page(2))
    assert (listed(result), result.body["next_cursor"], result.body["total"]) == (["102", "101"], "101", 3)
    assert listed(selectors.articles_of_writer("5", results.Page(2, behind=results.Position("101")))) == ["100"]
    assert listed(selectors.articles_of_writer("6", results.Page(2))) == []
    feed.deliver(histories[2].delete())
    assert listed(selectors.articles_of_writer("5", results.Page(2))) == ["101", "100"]


@pytest.mark.parametrize("has_some_articles", [True, False])
def test_list_comes_from_the_article_service_until_the_consumer_has_caught_up(
    owners: FakeOwners, feed: Feed, store, has_some_articles: bool
) -> None:
    """A projection that has some articles may still lack others. The fallback takes two requests."""
    old, new = written(100), written(101)
    new.comment()
    new.like()
    owners.know(new, old)
    feed.deliver(joined("5", "민지"))
    if has_some_articles:
        feed.deliver(*old.events)
    result = page()
    assert (listed(result), result.provenance.source, result.body["total"]) == (["101", "100"], "origin", 2)
    assert owners.paths == ["/v1/articles", "/v1/comment-counts"]
    feed.deliver(*old.events, *new.events)
    mark_caught_up(store)
    assert page().provenance.source == "projection"
    assert [item | {"event": None} for item in page().body["items"]] == [item | {"event": None} for item in result.body["items"]]


def test_fallback_page_past_the_end_does_not_inflate_the_total(owners: FakeOwners, feed: Feed) -> None:
    old, new = written(100), written(101)
    owners.know(old, new)
    feed.deliver(*old.events)
    assert page(number=2, page_size=1).body["total"] == 2
    past = page(number=9, page_size=1)
    assert (listed(past), past.provenance.source, past.body["total"]) == ([], "origin", 1)


def test_cursor_of_a_fallback_page_continues_in_the_projection(owners: FakeOwners, feed: Feed, store) -> None:
    """Both sources use the same cursors."""
    old, new = written(100), written(101)
    owners.know(old, new)
    first = page(page_size=1)
    assert (first.provenance.source, first.body["next_cursor"]) == ("origin", "101")
    # The fallback's total is a lower bound: the article shown, and one more because there is a next page.
    assert first.body["total"] == 2
    feed.deliver(*old.events, *new.events)
    mark_caught_up(store)
    second = page(page_size=1, before_id="101")
    assert (listed(second), second.provenance.source) == (["100"], "projection")


def test_fallback_list_leaves_out_articles_that_the_projection_knows_as_deleted(owners: FakeOwners, feed: Feed) -> None:
    old, new = written(100), written(101)
    owners.know(new, old)
    feed.deliver(*old.events)
    owners.after = lambda path: feed.deliver(old.delete()) if path == "/v1/articles" else None
    assert listed(page()) == ["101"]


def test_incomplete_list_is_returned_while_the_article_service_is_down(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    result = page()
    assert (listed(result), result.provenance.source) == (["100"], "projection")
    with pytest.raises(Unavailable):
        page("2")


def test_articles_by_id_keeps_the_requested_order_and_reports_deleted_ones(feed: Feed, owners: FakeOwners) -> None:
    histories = {number: written(number) for number in (100, 101, 102, 103)}
    histories[101].delete()
    feed.deliver(*(event for number in (100, 101, 102) for event in histories[number].events))
    owners.know(histories[103])
    result = selectors.articles_by_id(["102", "101", "100"])
    assert (listed(result), result.body["deleted"], result.provenance.source) == (["102", "100"], ["101"], "projection")
    assert owners.requests == []
    result = selectors.articles_by_id(["103", "100", "999"])
    assert (listed(result), result.body["deleted"], result.provenance.source) == (["103", "100"], [], "origin")


def test_articles_by_id_returns_the_projected_ones_while_the_article_service_is_down(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    assert listed(selectors.articles_by_id(["100", "101"])) == ["100"]


def test_corrupt_document_is_skipped(feed: Feed, store, client, no_owner) -> None:
    for number in (100, 101):
        feed.deliver(*written(number).events)
    mark_caught_up(store)
    client.set(f"read_view:{SHAPE}.1:document:article:101", "no json")
    assert listed(page()) == ["100"]


def test_valkey_outage_raises_unavailable(owners: FakeOwners, tmp_path, settings) -> None:
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        for held in (results.projection_store, results.owning_services):
            held.cache_clear()
        with pytest.raises(selectors.Missing):
            selectors.article_get("100")
        server.kill()
        for act in (lambda: selectors.article_get("100"), page, lambda: selectors.articles_by_id(["100"])):
            with pytest.raises(Unavailable):
                act()
