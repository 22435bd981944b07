"""Republished events change what differs, and open pages hear of nothing else."""

from dataclasses import replace

from board_events import comment as comment_types
from event_histories import History
from read_view import projection
from reading_suite import Feed
from redis import Redis
from servicekit.envelope import Envelope, format_time


def again(event: Envelope) -> Envelope:
    return replace(event, republished=event.time)


def test_only_a_change_is_news(feed: Feed, client: Redis) -> None:
    history = History("100")
    feed.deliver(history.create(), history.like())
    with client.pubsub() as subscription:
        subscription.subscribe("read_view:news")
        assert subscription.get_message(timeout=30)["type"] == "subscribe"
        feed.deliver(*map(again, history.events))
        feed.deliver(again(history.update()))
        assert '"version":2' in subscription.get_message(timeout=30)["data"]


def test_the_time_of_a_lost_comment_is_forgotten() -> None:
    history = History("100")
    kept, lost = history.comment(), history.comment()
    document = projection.commented(projection.commented({}, kept), lost)

    def counted(version: int) -> Envelope:
        data = {"comment_count": 1, "comment_version": version, "last_comment_at": format_time(kept.time)}
        return replace(kept, type=comment_types.COUNTED, data=data)

    assert projection.comments_counted(document, counted(1)) == document
    expected = projection.commented({}, kept) | {"comments": {"version": 3, "count": 1}}
    assert projection.comments_counted(document, counted(3)) == expected


def test_a_dropped_text_stays_dropped() -> None:
    created = History("100").create()
    document = projection.written({}, again(created))
    del document[projection.TEXT]
    assert projection.written(document, again(created)) == document
