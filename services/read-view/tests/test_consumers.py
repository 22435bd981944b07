"""Applying an event updates the article's document, its sorted-set indexes and the consumer's offset in a real Valkey.

`joined(id, name)` is the event of a new account.
"""

import pytest
from event_histories import History, deliveries, histories, joined
from hypothesis import HealthCheck, given
from hypothesis import settings as hypothesis_settings
from hypothesis import strategies as st
from read_view import consumers
from read_view.projection import SHAPE
from reading_suite import Feed, contents
from servicekit.projections.projecting import configured_projection
from servicekit.projections.worker import make_consumer


def test_event_updates_the_document_the_index_and_the_offset(client, feed, store) -> None:
    history = History("100", board_id="7")
    feed.deliver(history.create(), history.like(), history.comment())
    found = contents(client, f"read_view:{SHAPE}.1")
    # All scores in this index are 0, so it sorts by the id, which is padded with zeros.
    assert found[":index:board:7"] == [("0000000000000000100", 0.0)]
    assert (found[":position:article-topic:0"], found[":position:comment-topic:0"]) == ("2", "1")
    assert store.documents("article", ["100"])[0]["likes"] == {"version": 1, "count": 1}
    assert int(client.get(f"read_view:{SHAPE}.1:last-event-ms")) == int(history.now.timestamp() * 1000)


@pytest.mark.full
@hypothesis_settings(max_examples=25, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(data=st.data())
def test_any_event_order_and_duplicates_store_identical_data(client, store, data: st.DataObject) -> None:
    written = []
    history = data.draw(histories())
    for events in (history.events, data.draw(deliveries(history))):
        client.flushall()
        Feed(store).deliver(*events)
        found = contents(client, f"read_view:{SHAPE}.1")
        written.append({key: value for key, value in found.items() if key.startswith((":document", ":text", ":index"))})
    assert written[0] == written[1]


def test_user_and_article_with_the_same_id_have_separate_documents(feed, store) -> None:
    history = History("100")
    feed.deliver(history.create(), joined("100", "민지"))
    assert store.documents("user", ["100"]) == [{"account": {"version": 1, "name": "민지"}}]
    assert store.documents("article", ["100"])[0]["content"]["title"] == "a title"


def test_consumer_uses_the_services_group_and_topics() -> None:
    assert make_consumer().name == "consumer of read-view"
    assert configured_projection().topics == ["article-topic", "comment-topic", "user-topic"]
    assert configured_projection().topics == consumers.group.topics
