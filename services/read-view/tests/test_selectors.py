"""The projection first, the owners for what it lacks."""

from datetime import timedelta

import pytest
from event_histories import BEGIN, History, joined
from fake_owners import FakeOwners
from peers.valkey import valkey
from read_view import owners as owners_module
from read_view import selectors
from read_view.projection import SHAPE
from reading_suite import Feed
from servicekit.rest.pagination import CursorField
from servicekit.rest.problems import Unavailable


def written(number: int, **given: str) -> History:
    found = History(str(number), **given)
    found.create(title=f"글 {number}")
    return found


def see_the_end(store) -> None:
    store.mark_ends(selectors.ALL_PARTITIONS)


def listed(answer: selectors.Result) -> list[str]:
    return [item["id"] for item in answer.body["items"]]


def page(
    board_id: str | None = "1", *, number: int = 1, page_size: int = 20, before_id: str | None = None, sort: str = "new"
) -> selectors.Result:
    behind = selectors.Position(before_id) if before_id is not None else None
    return selectors.article_list(board_id, selectors.Page(page_size, number, behind), sort)


def walk(sort: str, board_id: str | None = "1", *, page_size: int = 2) -> list[str]:
    """The whole list, page by page, each by the cursor of the one before."""
    found, behind = [], None
    while True:
        answer = selectors.article_list(board_id, selectors.Page(page_size, behind=behind), sort)
        assert answer.body["sort"] == sort
        found += listed(answer)
        if answer.body["next_cursor"] is None:
            return found
        behind = CursorField(selectors.POSITION, selectors.Position.parse).run_validation(answer.body["next_cursor"])


# One article.


def test_what_the_projection_has_needs_no_owner(feed: Feed, no_owner) -> None:
    history = written(100)
    history.like()
    feed.deliver(*history.events)
    answer = selectors.article_get("100")
    assert (answer.body["title"], answer.body["content"], answer.body["like_count"]) == ("글 100", "본문", 1)
    assert answer.provenance.source == "projection"
    assert answer.provenance.age_ms is not None


def test_what_it_lacks_comes_from_the_owner_and_is_kept(owners: FakeOwners, feed: Feed) -> None:
    feed.deliver(joined("5", "민지"))
    owners.know(written(100))
    answers = [selectors.article_get("100") for _ in range(2)]
    assert [answer.provenance.source for answer in answers] == ["origin", "projection"]
    assert answers[0].body == answers[1].body
    assert answers[0].body["writer_name"] == "민지"


def test_the_last_event_says_where_it_was_read(feed: Feed, no_owner) -> None:
    history = written(100)
    feed.deliver(*history.events, history.like())
    assert selectors.article_get("100").body["event"] == {"topic": "article-topic", "partition": 0, "offset": 1}
    feed.deliver(history.comment())
    assert selectors.article_get("100").body["event"] == {"topic": "comment-topic", "partition": 0, "offset": 0}


def test_an_event_that_comes_after_its_owner_was_asked_is_the_last_one_too(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    owners.know(history)
    assert selectors.article_get("100").body["event"] is None
    assert [item["event"] for item in selectors.articles_by_id(["100"]).body["items"]] == [None]
    feed.deliver(*history.events)
    event = {"topic": "article-topic", "partition": 0, "offset": 0}
    assert selectors.article_get("100").body["event"] == event
    assert [item["event"] for item in page().body["items"]] == [event]


def test_counts_alone_are_not_enough(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    feed.deliver(history.comment())
    owners.know(history)
    answer = selectors.article_get("100")
    assert (answer.provenance.source, answer.body["comment_count"]) == ("origin", 1)


def test_a_newer_version_than_the_projection_has_comes_from_the_owner(owners: FakeOwners, feed: Feed) -> None:
    """The writer sees his own edit, before its event has come."""
    history = written(100)
    feed.deliver(*history.events)
    history.update(title="고친 글")
    owners.know(history)
    assert selectors.article_get("100").body["title"] == "글 100"
    answer = selectors.article_get("100", at_least=2)
    assert (answer.body["title"], answer.body["version"], answer.provenance.source) == ("고친 글", 2, "origin")
    assert selectors.article_get("100", at_least=2).provenance.source == "projection"


def test_without_its_owner_an_older_version_is_better_than_nothing(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    answer = selectors.article_get("100", at_least=2)
    assert (answer.body["version"], answer.provenance.source) == (1, "projection")


def test_a_deleted_article_is_gone_and_the_owner_is_not_asked(owners: FakeOwners, feed: Feed) -> None:
    history = written(100)
    owners.know(history)
    history.delete()
    feed.deliver(*history.events)
    with pytest.raises(selectors.Deleted) as caught:
        selectors.article_get("100", at_least=1)
    assert caught.value.provenance.source == "projection"
    assert owners.requests == []


def test_one_that_its_owner_has_deleted_is_gone_before_the_event_comes(owners: FakeOwners, feed: Feed) -> None:
    feed.deliver(*written(100).events)
    with pytest.raises(selectors.Deleted) as caught:
        selectors.article_get("100", at_least=2)
    assert caught.value.provenance.source == "origin"


def test_one_that_is_shown_again_is_there_before_its_event_comes(owners: FakeOwners, feed: Feed) -> None:
    """Staff hid it, which is a deletion here, and have changed their mind."""
    history = written(100)
    feed.deliver(*history.events, history.delete())
    history.deleted = False
    history.update(title="다시")
    owners.know(history)
    with pytest.raises(selectors.Deleted):
        selectors.article_get("100")
    assert selectors.article_get("100", at_least=3).body["title"] == "다시"


def test_an_answer_that_is_older_than_what_was_asked_for_is_asked_for_anew(owners: FakeOwners, feed: Feed) -> None:
    """It was to a question of another reader, which left before the edit."""
    history = written(100)
    owners.know(history)
    owners.after = lambda path: history.update() if path == "/v1/articles/states" and history.version == 1 else None
    assert selectors.article_get("100", at_least=2).body["version"] == 2


def test_one_that_nobody_knows_is_missing_at_the_owner(owners: FakeOwners) -> None:
    with pytest.raises(selectors.Missing) as caught:
        selectors.article_get("100")
    assert caught.value.provenance == selectors.Provenance("origin", None, None)


def test_one_that_it_lacks_is_unavailable_without_owners(no_owner) -> None:
    with pytest.raises(Unavailable):
        selectors.article_get("100")


def test_whether_the_reader_likes_it_is_asked_with_his_token(owners: FakeOwners, feed: Feed, monkeypatch) -> None:
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 60.0)
    feed.deliver(*written(100).events)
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
    see_the_end(store)
    answer = page()
    assert (listed(answer), answer.body["next_cursor"], answer.body["total"]) == (["100", "99", "9"], None, 3)
    assert {(item["excerpt"], item["writer_name"]) for item in answer.body["items"]} == {("본문", "민지")}
    assert answer.provenance.source == "projection"
    assert answer.provenance.lag_ms is not None
    assert listed(page(None)) == ["101", "100", "99", "9"]
    assert (listed(page("3")), page("3").body["total"]) == ([], 0)


def test_pages_have_numbers(feed: Feed, store, no_owner) -> None:
    for number in range(100, 107):
        feed.deliver(*written(number).events)
    see_the_end(store)
    pages = [page(number=number, page_size=3) for number in (1, 2, 3, 4)]
    assert [listed(one) for one in pages] == [["106", "105", "104"], ["103", "102", "101"], ["100"], []]
    assert [one.body["next_cursor"] for one in pages] == ["104", "101", None, None]
    assert {one.body["total"] for one in pages} == {7}


def test_pages_stay_where_they_are_while_articles_come_and_go(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 107)}
    for history in histories.values():
        feed.deliver(*history.events)
    see_the_end(store)
    first = page(page_size=3)
    assert (listed(first), first.body["next_cursor"]) == (["106", "105", "104"], "104")
    # A new one comes, the last one seen goes, and one that is not yet seen goes.
    feed.deliver(*written(107).events, histories[104].delete(), histories[102].delete())
    second = page(page_size=3, before_id="104")
    assert (listed(second), second.body["next_cursor"]) == (["103", "101", "100"], None)
    assert listed(page(page_size=3)) == ["107", "106", "105"]


def test_a_list_has_three_orders(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 106)}
    for number, likes in ((101, 2), (103, 1), (104, 1)):
        for user in range(likes):
            histories[number].like(user_id=str(user + 1))
    # The last comment counts, be it that it is deleted.
    histories[102].comment(BEGIN + timedelta(hours=2))
    histories[100].comment(BEGIN + timedelta(hours=3))
    histories[100].uncomment(BEGIN + timedelta(hours=4))
    other = written(99, board_id="2")
    other.comment(BEGIN + timedelta(hours=2, minutes=30))
    for history in (*histories.values(), other):
        feed.deliver(*history.events)
    see_the_end(store)
    for page_size in (1, 2, 3, 100):
        assert walk("new", page_size=page_size) == ["105", "104", "103", "102", "101", "100"]
        assert walk("liked", page_size=page_size) == ["101", "104", "103", "105", "102", "100"]
        assert walk("active", page_size=page_size) == ["100", "102", "105", "104", "103", "101"]
        assert walk("active", None, page_size=page_size) == ["100", "99", "102", "105", "104", "103", "101"]
    assert listed(page(sort="liked", number=2, page_size=2)) == ["103", "105"]
    feed.deliver(histories[101].delete())
    assert walk("liked") == ["104", "103", "105", "102", "100"]


def test_a_page_goes_on_where_the_last_article_was(feed: Feed, store, no_owner) -> None:
    histories = {number: written(number) for number in range(100, 106)}
    for history in histories.values():
        feed.deliver(*history.events)
    see_the_end(store)
    first = page(sort="liked", page_size=3)
    assert listed(first) == ["105", "104", "103"]
    behind = selectors.Position("103", "liked", 0)
    assert first.body["next_cursor"] == behind.cursor()
    feed.deliver(histories[103].like(), histories[104].delete())
    assert listed(selectors.article_list("1", selectors.Page(3, behind=behind), "liked")) == ["102", "101", "100"]


def test_until_all_is_known_another_order_is_that_of_the_owner_and_says_so(owners: FakeOwners, feed: Feed, store) -> None:
    old, new = written(100), written(101)
    old.like()
    owners.know(old, new)
    answer = page(sort="liked", page_size=1)
    assert (listed(answer), answer.body["sort"], answer.provenance.source) == (["101"], "new", "origin")
    with pytest.raises(Unavailable, match="order liked is not known yet"):
        selectors.article_list("1", selectors.Page(1, behind=selectors.Position("100", "liked", 1)), "liked")
    feed.deliver(*old.events, *new.events)
    store.mark_ends(selectors.ARTICLE_PARTITIONS)
    answer = page(sort="liked")
    assert (listed(answer), answer.body["sort"], answer.provenance.source) == (["100", "101"], "liked", "projection")
    # That needs the comments too.
    assert page(sort="active").body["sort"] == "new"
    see_the_end(store)
    assert page(sort="active").body["sort"] == "active"


def test_the_articles_of_a_writer(feed: Feed, store, no_owner) -> None:
    histories = [written(100), written(101, board_id="2"), written(102)]
    with pytest.raises(Unavailable):
        selectors.articles_of_writer("5", selectors.Page(2))
    for history in histories:
        feed.deliver(*history.events)
    see_the_end(store)
    answer = selectors.articles_of_writer("5", selectors.Page(2))
    assert (listed(answer), answer.body["next_cursor"], answer.body["total"]) == (["102", "101"], "101", 3)
    assert listed(selectors.articles_of_writer("5", selectors.Page(2, behind=selectors.Position("101")))) == ["100"]
    assert listed(selectors.articles_of_writer("6", selectors.Page(2))) == []
    feed.deliver(histories[2].delete())
    assert listed(selectors.articles_of_writer("5", selectors.Page(2))) == ["101", "100"]


@pytest.mark.parametrize("half", [True, False])
def test_until_the_end_was_seen_the_owner_lists(owners: FakeOwners, feed: Feed, store, half: bool) -> None:
    """Also when something is there already: nobody knows whether it is all. Two questions are enough."""
    old, new = written(100), written(101)
    new.comment()
    new.like()
    owners.know(new, old)
    feed.deliver(joined("5", "민지"))
    if half:
        feed.deliver(*old.events)
    answer = page()
    assert (listed(answer), answer.provenance.source, answer.body["total"]) == (["101", "100"], "origin", 2)
    assert owners.paths == ["/v1/articles", "/v1/comment-counts"]
    feed.deliver(*old.events, *new.events)
    see_the_end(store)
    assert page().provenance.source == "projection"
    assert [item | {"event": None} for item in page().body["items"]] == [item | {"event": None} for item in answer.body["items"]]


def test_a_page_of_the_owner_past_the_end_counts_no_earlier_pages(owners: FakeOwners, feed: Feed) -> None:
    old, new = written(100), written(101)
    owners.know(old, new)
    feed.deliver(*old.events)
    assert page(number=2, page_size=1).body["total"] == 2
    past = page(number=9, page_size=1)
    assert (listed(past), past.provenance.source, past.body["total"]) == ([], "origin", 1)


def test_a_page_of_the_owner_leads_on_to_one_of_the_projection(owners: FakeOwners, feed: Feed, store) -> None:
    """Both have the same cursors."""
    old, new = written(100), written(101)
    owners.know(old, new)
    first = page(page_size=1)
    assert (first.provenance.source, first.body["next_cursor"]) == ("origin", "101")
    # One is shown, and there is a next page.
    assert first.body["total"] == 2
    feed.deliver(*old.events, *new.events)
    see_the_end(store)
    second = page(page_size=1, before_id="101")
    assert (listed(second), second.provenance.source) == (["100"], "projection")


def test_what_the_owner_lists_but_the_projection_knows_as_deleted_is_left_out(owners: FakeOwners, feed: Feed) -> None:
    old, new = written(100), written(101)
    owners.know(new, old)
    feed.deliver(*old.events)
    owners.after = lambda path: feed.deliver(old.delete()) if path == "/v1/articles" else None
    assert listed(page()) == ["101"]


def test_without_owners_what_is_there_is_better_than_nothing(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    answer = page()
    assert (listed(answer), answer.provenance.source) == (["100"], "projection")
    with pytest.raises(Unavailable):
        page("2")


def test_several_are_answered_in_the_order_they_are_asked_for(feed: Feed, owners: FakeOwners) -> None:
    histories = {number: written(number) for number in (100, 101, 102, 103)}
    histories[101].delete()
    feed.deliver(*(event for number in (100, 101, 102) for event in histories[number].events))
    owners.know(histories[103])
    answer = selectors.articles_by_id(["102", "101", "100"])
    assert (listed(answer), answer.body["deleted"], answer.provenance.source) == (["102", "100"], ["101"], "projection")
    assert owners.requests == []
    answer = selectors.articles_by_id(["103", "100", "999"])
    assert (listed(answer), answer.body["deleted"], answer.provenance.source) == (["103", "100"], [], "origin")


def test_without_owners_those_that_are_there_are_answered(feed: Feed, no_owner) -> None:
    feed.deliver(*written(100).events)
    assert listed(selectors.articles_by_id(["100", "101"])) == ["100"]


def test_a_damaged_document_is_passed_over(feed: Feed, store, client, no_owner) -> None:
    for number in (100, 101):
        feed.deliver(*written(number).events)
    see_the_end(store)
    client.set(f"read_view:{SHAPE}.1:document:article:101", "no json")
    assert listed(page()) == ["100"]


def test_without_valkey_it_is_unavailable(owners: FakeOwners, tmp_path, settings) -> None:
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        for held in (selectors._store, selectors._owners):
            held.cache_clear()
        with pytest.raises(selectors.Missing):
            selectors.article_get("100")
        server.kill()
        for act in (lambda: selectors.article_get("100"), page, lambda: selectors.articles_by_id(["100"])):
            with pytest.raises(Unavailable):
                act()
