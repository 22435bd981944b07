"""After an upgrade, Valkey data in the oldest format (from before format versions) is served until the worker has rebuilt it.

`make_renewal()` is the part that rebuilds outdated data from the log. `no_owner` makes the article service, which is the
fallback, unreachable.

The old keys begin with `read_view:1`, and the new ones with `read_view:<SHAPE>.<n>`, where SHAPE is the format's version and n
grows with each rebuild. The Korean texts are "본문" (body), "첫 글" (first post) and "고친 글" (edited post).
"""

import pytest
from django.test import Client
from event_histories import History, joined
from read_view.projection import SHAPE
from reading_suite import consuming, contents, ranked
from redis import Redis
from servicekit.projections.rebuild import make_renewal
from servicekit.projections.worker import make_consumer
from waiting import wait_until

CONTENT = (
    '{"board_id":"1","content":"본문","created_at":"2026-03-01T03:00:00.000Z","modified_at":"2026-03-01T03:00:00.000Z",'
    '"title":"첫 글","version":1,"writer_id":"5"}'
)
OLD = {
    "document:100": f'{{"comments":{{"count":1,"version":1}},"content":{CONTENT},"likes":{{"count":1,"version":1}}}}',
    "document:101": '{"content":{"board_id":"2","deleted":true,"version":2}}',
    "last-event-ms": "1772334060000",
}


def write_old(client: Redis) -> None:
    client.mset({f"read_view:1:{name}": text for name, text in OLD.items()})
    client.mset({f"read_view:1:end:{topic}:{number}": 1 for topic in ("article-topic", "comment-topic") for number in range(3)})
    client.zadd("read_view:1:index:board:1", {"0000000000000000100": 0})


def test_old_format_is_served_with_the_fields_that_it_has(client: Redis, store, no_owner) -> None:
    write_old(client)
    store.adopt()  # As at the worker's start: the existing data becomes the live data.
    web = Client()
    article = web.get("/v1/articles/100").json()
    assert (article["content"], article["writer_name"], article["event"], article["like_version"]) == ("본문", None, None, 1)
    assert [item["excerpt"] for item in web.get("/v1/articles?board_id=1").json()["items"]] == ["본문"]
    assert web.get("/v1/articles/101").status_code == 410
    # The old format has no list across all boards, and the article service is down.
    assert web.get("/v1/articles").status_code == 503
    assert web.get("/v1/comparison").status_code == 404


@pytest.mark.full
def test_old_format_receives_events_until_it_is_rebuilt(
    client: Redis, store, settings, bootstrap_servers: str, publish, no_owner
) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = bootstrap_servers
    first, second = History("100"), History("101", board_id="2")
    first.create(title="첫 글")
    first.like()
    first.comment()
    second.create()
    second.delete()
    write_old(client)
    web = Client()
    publish(*first.events, *second.events)
    with consuming(make_consumer()):
        publish(joined("5", "민지"), first.update(title="고친 글"), joined("100", "이름"))
        wait_until(lambda: web.get("/v1/articles/100").json()["title"] == "고친 글", "the edit in the old projection")
        wait_until(lambda: web.get("/v1/articles?board_id=1").json()["items"][0]["writer_name"] == "민지", "the name")
        assert not store.is_current()
        with consuming(make_renewal()):
            wait_until(store.is_current, "the new projection")
            assert [item["id"] for item in web.get("/v1/articles").json()["items"]] == ["100"]
            publish(first.like())
            wait_until(lambda: web.get("/v1/articles/100").json()["like_count"] == 2, "the next event")
        assert list(client.scan_iter("read_view:1:*", count=1000)) == []
    assert ranked(store, "all") == ["100"]
    assert contents(client, f"read_view:{SHAPE}.2")[":text:article:100"] == '{"content":"본문","version":2}'


def test_projection_in_the_current_format_is_not_rebuilt(client: Redis, store, feed) -> None:
    """This test has no broker, which a rebuild would need."""
    feed.deliver(History("100").create())
    before = contents(client, f"read_view:{SHAPE}.1")
    with consuming(make_renewal()):
        pass
    assert contents(client, f"read_view:{SHAPE}.1") == before
