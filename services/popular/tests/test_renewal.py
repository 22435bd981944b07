"""After an upgrade, Valkey data in the oldest format (from before format versions) is rebuilt, and lists say so until then.

`make_renewal()` is the part that rebuilds outdated data from the log.
"""

import json
from datetime import timedelta

from event_histories import BEGIN, History
from popular import selectors
from popular.ranking import Span
from reading_suite import Feed, consuming
from redis import Redis
from servicekit.projections.rebuild import make_renewal
from waiting import wait_until

# An article's document in the oldest format. Counts are [version, count] by day, and the writer's id is missing.
OLD = (
    '{"comments":{"2026-03-01":[1,1]},"content":{"board_id":"1","day":"2026-03-01","deleted":false,"title":"첫 글","version":1},'
    '"likes":{"2026-03-01":[1,1]}}'
)


def test_list_may_be_stale_until_the_old_format_is_rebuilt(
    client: Redis, store, settings, bootstrap_servers: str, publish
) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    client.mset({"popular:1:document:100": OLD, "popular:1:last-event-ms": "1772334060000"})
    client.zadd("popular:1:index:day:2026-03-01", {"0000000000000000100": 5})
    history = History("100")
    history.create(title="첫 글")
    history.like()
    history.comment()
    publish(*history.events)

    day = Span(BEGIN, BEGIN + timedelta(days=1))
    store.adopt()  # As at the worker's start: the existing data becomes the live data.
    Feed(store).deliver(history.events[1])  # The old data still gets events.
    assert selectors.best(day) == ([], True)
    with consuming(make_renewal()):
        wait_until(store.is_current, "the new projection")
    (item,) = selectors.best(day).items
    assert (item["title"], item["score"], item["writer_id"]) == ("첫 글", 5, "5")
    assert list(client.scan_iter("popular:1:*")) == []


def test_the_format_of_1_4_0_serves_a_day_until_it_is_rebuilt(client: Redis, store) -> None:
    content = {"board_id": "1", "day": "2026-03-01", "created_at": BEGIN.isoformat(), "deleted": False, "version": 1}
    current = {"totals": {}, "commenters": 1, "author_liked": False, "author_commented": False}
    document = {"content": content | {"title": "t", "writer_id": "5"}, "current": current, "comments": {"2026-03-01": [9, 9]}}
    client.mset({"popular:live": "7.1", "popular:7.1:document:article:100": json.dumps(document)})
    client.zadd("popular:7.1:index:current:2026-03-01", {"0000000000000000100": 2})
    found = selectors.best(Span(BEGIN, BEGIN + timedelta(days=1)))
    assert ([item["score"] for item in found.items], found.may_be_stale) == ([2], True)
