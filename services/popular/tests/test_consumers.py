"""Applying an event updates the article's document, its sorted-set indexes and the consumer's offset in a real Valkey.

`ranked` returns the ids in an index, best first.
"""

from copy import deepcopy

import pytest
from board_cli.services import SERVICES
from event_histories import History, deliveries, histories
from hypothesis import HealthCheck, given
from hypothesis import settings as hypothesis_settings
from hypothesis import strategies as st
from popular import consumers, people
from popular.projection import SHAPE
from reading_suite import Feed, contents, ranked
from servicekit.projections.entries import EntryNotLoaded
from servicekit.projections.projecting import configured_projection
from servicekit.projections.worker import make_consumer


def test_event_updates_the_document_the_index_and_the_offset(client, feed, store) -> None:
    history = History("100")
    feed.deliver(history.create(), history.like(), history.comment())
    found = contents(client, f"popular:{SHAPE}.1")
    # Ids are padded with zeros, so that ties sort by id. A like scores 3 and a comment 2.
    assert found[":index:current:2026-03-01"] == [("0000000000000000100", 5.0)]
    assert (found[":position:article-topic:0"], found[":position:comment-topic:0"]) == ("2", "1")
    assert store.documents("article", ["100"])[0]["content"]["title"] == "a title"
    assert int(client.get(f"popular:{SHAPE}.1:last-event-ms")) == int(history.now.timestamp() * 1000)


def test_a_comment_that_comes_before_its_article_counts_once_it_is_known(client, feed, store) -> None:
    """Articles and comments are in different topics, so their events can arrive in either order."""
    history = History("100")
    history.create()
    history.comment()
    feed.deliver(*history.comment_events)
    assert ranked(store, "current:2026-03-01") == []
    feed.deliver(*history.article_events)
    assert ranked(store, "current:2026-03-01") == ["100"]


@pytest.mark.full
@hypothesis_settings(max_examples=25, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(data=st.data())
def test_any_event_order_and_duplicates_store_identical_data(client, store, data: st.DataObject) -> None:
    written = []
    history = data.draw(histories(views=True))
    for events in (history.events, data.draw(deliveries(history))):
        client.flushall()
        Feed(store).deliver(*events)
        found = contents(client, f"popular:{SHAPE}.1")
        written.append({key: value for key, value in found.items() if key.startswith((":document", ":index"))})
    assert written[0] == written[1]


def test_outdated_event_changes_nothing_but_advances_the_offset(client, feed, store) -> None:
    history = History("100")
    feed.deliver(history.create(), history.update())
    before = contents(client, f"popular:{SHAPE}.1")[":document:article:100"]
    feed.deliver(history.article_events[0])
    after = contents(client, f"popular:{SHAPE}.1")
    assert (after[":document:article:100"], after[":position:article-topic:0"]) == (before, "3")


def test_consumer_uses_the_services_group_and_topics() -> None:
    assert make_consumer().name == "consumer of popular"
    assert configured_projection().topics == ["article-topic", "comment-topic"]
    assert configured_projection().topics == consumers.group.topics == list(SERVICES["popular"].reads)


def test_a_handler_that_reads_an_entry_which_was_not_loaded_gets_an_error(feed, monkeypatch) -> None:
    monkeypatch.setattr(people, "author_of", lambda document: document["entries"].get("like:8"))
    with pytest.raises(EntryNotLoaded, match="'like:8' was not loaded; name it in the projection's `entry_keys`"):
        feed.deliver(History("100").like(user_id="7"))


@given(histories(views=True))
def test_no_handler_changes_its_argument(history: History) -> None:
    document = {}
    for event in history.events:
        before = deepcopy(document)
        after = consumers.group.handlers[event.type](document, event)
        assert document == before
        document = after
