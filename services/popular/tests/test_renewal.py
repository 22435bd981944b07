"""After an upgrade, Valkey data in the oldest format (from before format versions) is served until the worker has rebuilt it.

`make_renewal()` is the part that rebuilds outdated data from the log.
"""

from datetime import date

from event_histories import History
from popular import selectors
from reading_suite import consuming
from redis import Redis
from servicekit.projections.rebuild import make_renewal
from waiting import wait_until

# An article's document in the oldest format. Counts are [version, count] by day, and the writer's id is missing.
OLD = (
    '{"comments":{"2026-03-01":[1,1]},"content":{"board_id":"1","day":"2026-03-01","deleted":false,"title":"첫 글","version":1},'
    '"likes":{"2026-03-01":[1,1]}}'
)


def test_old_format_is_served_until_it_is_rebuilt(client: Redis, store, settings, bootstrap_servers: str, publish) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    client.mset({"popular:1:document:100": OLD, "popular:1:last-event-ms": "1772334060000"})
    client.zadd("popular:1:index:day:2026-03-01", {"0000000000000000100": 5})
    history = History("100")
    history.create(title="첫 글")
    history.like()
    history.comment()
    publish(*history.events)

    def item() -> dict[str, object]:
        return selectors.daily_list(date(2026, 3, 1)).items[0]

    store.adopt()  # As at the worker's start: the existing data becomes the live data.
    old = item()
    assert (old["title"], old["score"], old["writer_id"]) == ("첫 글", 5, None)
    assert selectors.period_list("7d").may_be_stale
    with consuming(make_renewal()):
        wait_until(store.is_current, "the new projection")
    totals = {**old["totals"], "like_count": 1, "comment_count": 1}
    assert item() == {**old, "writer_id": "5", "created_at": "2026-03-01T03:00:00.000Z", "totals": totals}
    assert list(client.scan_iter("popular:1:*")) == []
