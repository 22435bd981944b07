"""Republished events (the services' current state, sent to Kafka again) change only what differs from the projection.

A live update is a message to open pages, on the Valkey channel `read_view:news`. `consumers.written`, `comment_created` and
`comments_counted` are pure event handlers: each takes an article's stored document and returns the new one.
"""

from dataclasses import replace

from board_events import comment as comment_types
from event_histories import History
from read_view import consumers, projection
from reading_suite import Feed
from redis import Redis
from servicekit.envelope import Envelope, format_time


def republished(event: Envelope) -> Envelope:
    return replace(event, republished=event.time)


def test_unchanged_republished_event_sends_no_live_update(feed: Feed, client: Redis) -> None:
    history = History("100")
    feed.deliver(history.create(), history.like())
    with client.pubsub() as subscription:
        subscription.subscribe("read_view:news")
        assert subscription.get_message(timeout=30)["type"] == "subscribe"
        feed.deliver(*map(republished, history.events))
        feed.deliver(republished(history.update()))
        # The first message is about the edit, so the unchanged events have sent none.
        assert '"version":2' in subscription.get_message(timeout=30)["data"]


def test_republished_count_resets_the_time_of_a_comment_that_a_restore_lost() -> None:
    """The comment service was restored from a backup that lacks the second comment, and republishes its count."""
    history = History("100")
    kept, lost = history.comment(), history.comment()
    document = consumers.comment_created(consumers.comment_created({}, kept), lost)

    def counted(version: int) -> Envelope:
        data = {"comment_count": 1, "comment_version": version, "last_comment_at": format_time(kept.time)}
        return replace(kept, type=comment_types.COUNTED, data=data)

    assert consumers.comments_counted(document, counted(1)) == document  # An older version is ignored.
    expected = consumers.comment_created({}, kept) | {"comments": {"version": 3, "count": 1}}
    assert consumers.comments_counted(document, counted(3)) == expected


def test_republished_event_does_not_bring_back_a_pruned_text() -> None:
    """A periodic task drops the texts of old articles from Valkey to save memory."""
    created = History("100").create()
    document = consumers.written({}, republished(created))
    del document[projection.TEXT]
    assert consumers.written(document, republished(created)) == document
