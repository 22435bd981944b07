"""Tests of view counting: once per reader in ten minutes, and exactly once in rows and events even if the worker is killed.

`valkey.see(client, article id, reader)` buffers a view in Valkey. The worker's `counter.write_batch()` moves one batch of views
into the database and the outbox of events, and returns whether there was one. A crash point is a hook in the code at which a test
can interrupt it.
"""

import io
import json
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from board_web.base.valkey_names import VIEWS_CHANNEL
from board_web.forum.counting import reading, valkey, writing
from board_web.forum.counting.models import CountedBatch, Views
from django.core.management import call_command
from django.core.management.base import CommandError
from django.test import RequestFactory
from peers.valkey import ValkeyServer
from redis import Redis
from servicekit.outbox import idling
from servicekit.outbox.models import OutboxEvent
from servicekit.runtime import crash_points
from waiting import wait_until

ARTICLE = 182736451234816


class Killed(BaseException):
    """Raised at a crash point to simulate a killed worker."""


@pytest.fixture
def client(server: ValkeyServer, settings: Any) -> Iterator[Redis]:
    settings.VALKEY_URL = server.url
    with valkey.connect() as found:
        found.flushall()
        yield found


@pytest.fixture
def counter(database: Any, client: Redis) -> writing.ViewCounter:
    return writing.make_view_counter()


def counts() -> dict[int, tuple[int, int]]:
    """Return (view count, version) by article id."""
    return {row.article_id: (row.view_count, row.view_version) for row in Views.objects.all()}


def published() -> list[dict[str, Any]]:
    return [json.loads(bytes(row.value))["data"] for row in OutboxEvent.objects.order_by("id")]


def test_reader_counts_once_per_article_within_the_window(client: Redis, counter: writing.ViewCounter) -> None:
    for reader in ("a", "b", "a"):
        valkey.see(client, ARTICLE, reader)
    valkey.see(client, 5, "a")
    assert counter.write_batch() and not counter.write_batch()
    assert counts() == {ARTICLE: (2, 1), 5: (1, 1)}
    valkey.see(client, ARTICLE, "a")
    valkey.see(client, ARTICLE, "c")
    assert counter.write_batch()
    assert counts() == {ARTICLE: (3, 2), 5: (1, 1)}
    assert published()[-1] == {"article_id": str(ARTICLE), "view_count": 3, "view_version": 2}
    assert 0 < client.ttl(f"board_web:seen:{ARTICLE}:a") <= valkey.SEEN_SECONDS


def test_the_first_view_of_a_batch_wakes_the_worker(client: Redis) -> None:
    with client.pubsub() as wakeups:
        wakeups.subscribe(idling.channel())
        assert wakeups.get_message(timeout=30)["type"] == "subscribe"
        for reader in ("a", "b"):
            valkey.see(client, ARTICLE, reader)
        client.publish(idling.channel(), "end")
        assert [wakeups.get_message(timeout=30)["data"] for _ in range(2)] == ["", "end"]


def test_new_view_count_is_published_to_open_pages(client: Redis, counter: writing.ViewCounter) -> None:
    with client.pubsub(ignore_subscribe_messages=False) as subscription:
        subscription.subscribe(VIEWS_CHANNEL)
        assert subscription.get_message(timeout=30)["type"] == "subscribe"
        valkey.see(client, ARTICLE, "a")
        counter.write_batch()
        assert json.loads(subscription.get_message(timeout=30)["data"]) == {"id": str(ARTICLE), "view_count": 1}


@pytest.mark.parametrize("point", ["service.before-commit", "service.after-commit"])
def test_view_counts_once_when_the_worker_is_killed_while_writing(
    point: str, client: Redis, counter: writing.ViewCounter, monkeypatch: pytest.MonkeyPatch
) -> None:
    def kill(name: str) -> None:
        if name == point:
            raise Killed

    valkey.see(client, ARTICLE, "a")
    with monkeypatch.context() as patch:
        patch.setattr(crash_points, "reach", kill)
        with pytest.raises(Killed):
            counter.write_batch()
    valkey.see(client, ARTICLE, "b")
    while counter.write_batch():
        pass
    assert counts() == {ARTICLE: (2, 2)}
    assert [data["view_count"] for data in published()] == [1, 2]


@pytest.mark.parametrize("articles", [1, 5])
def test_nothing_counts_twice_when_valkey_loses_its_last_writes(
    articles: int, client: Redis, counter: writing.ViewCounter, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(valkey, "BATCH_ARTICLES", 2)
    for article_id in range(1, articles + 1):
        valkey.see(client, article_id, "a")
    # Valkey later returns to this state, as after a power cut, and so offers batches that were already written.
    on_disk = {key: client.dump(key) for key in client.keys("board_web:views:*")}
    while counter.write_batch():
        pass
    for key, value in on_disk.items():
        client.restore(key, 0, value)
    while counter.write_batch():
        pass
    valkey.see(client, 1, "b")
    assert counter.write_batch()
    assert counts() == dict.fromkeys(range(1, articles + 1), (1, 1)) | {1: (2, 2)}


def test_views_that_an_earlier_release_has_left_are_counted(client: Redis, counter: writing.ViewCounter) -> None:
    client.hset("board_web:views:new", str(ARTICLE), "3")  # Earlier releases stored no batch id.
    assert counter.write_batch()
    assert counts() == {ARTICLE: (3, 1)}


def test_many_articles_are_written_in_batches(
    client: Redis, counter: writing.ViewCounter, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(valkey, "BATCH_ARTICLES", 2)
    for article_id in range(1, 6):
        valkey.see(client, article_id, "a")
    assert [counter.write_batch() for _ in range(4)] == [True, True, True, False]
    assert counts() == dict.fromkeys(range(1, 6), (1, 1))
    assert CountedBatch.objects.count() == 3


@pytest.mark.full
def test_counter_reports_a_valkey_outage_and_recovers(counter: writing.ViewCounter, server: ValkeyServer, client: Redis) -> None:
    stop = threading.Event()
    server.kill()
    thread = threading.Thread(target=counter.run, args=(stop,))
    thread.start()
    try:
        wait_until(lambda: counter.problem() is not None, "the counter to say what is wrong")
        server.start()
        valkey.see(client, ARTICLE, "a")
        wait_until(lambda: counts() == {ARTICLE: (1, 1)}, "the view to be counted")
        wait_until(lambda: counter.problem() is None, "the counter to be well")
    finally:
        stop.set()
        thread.join(60)


def request(user_id: int | None = None, agent: str = "Firefox", address: str = "10.0.0.1", **headers: str) -> Any:
    found = RequestFactory(headers={"User-Agent": agent, **headers}).get("/a/1", REMOTE_ADDR=address)
    found.user = type("Someone", (), {"id": user_id})()  # type: ignore[assignment]
    return found


def test_reader_is_identified_by_account_or_by_browser_and_address() -> None:
    same = reading.reader_of(request(7))
    assert same == reading.reader_of(request(7, agent="Chrome", address="10.0.0.2"))
    others = [request(8), request(), request(agent="Chrome"), request(address="10.0.0.2")]
    assert len({same, *map(reading.reader_of, others)}) == 5


@pytest.mark.parametrize("model", ["CUBOT X30", "de-de; M bot 60 Build/NRD90M", "Spider 8", "X30) [FBMF/CUBOT;FBBD/CUBOT] (wv"])
def test_a_phone_with_a_name_like_a_bot_is_counted(client: Redis, counter: writing.ViewCounter, model: str) -> None:
    readers = reading.Readers()
    phone = f"Mozilla/5.0 (Linux; Android 10; {model}) Chrome/120.0 Mobile Safari/537.36"
    readers.reads(request(agent=f"{phone} (compatible; Googlebot/2.1)"), ARTICLE + 1)
    readers.reads(request(agent=phone), ARTICLE)
    wait_until(counter.write_batch, "the view to arrive")
    assert counts() == {ARTICLE: (1, 1)}


def test_bots_and_prefetches_are_not_counted(client: Redis, counter: writing.ViewCounter) -> None:
    readers = reading.Readers()
    for agent in ("Googlebot/2.1", "my-crawler", "Baiduspider"):
        readers.reads(request(agent=agent), ARTICLE)
    readers.reads(request(**{"Sec-Purpose": "prefetch"}), ARTICLE)
    readers.reads(request(address="10.0.0.2", **{"Sec-Fetch-Dest": "empty"}), ARTICLE)  # A script's fetch.
    readers.reads(request(), ARTICLE)
    wait_until(counter.write_batch, "the view to arrive")
    assert counts() == {ARTICLE: (1, 1)}


@pytest.mark.parametrize("address", ["10.0.0.1", "2001:db8::{}"])
def test_changing_headers_gives_a_guest_few_views(client: Redis, counter: writing.ViewCounter, address: str) -> None:
    readers = reading.Readers()
    for number in range(60):
        readers.count(request(agent=f"Browser {number}", address=address.format(number), Cookie=f"a={number}"), ARTICLE)
    # A member on that network, a guest elsewhere, and a view of another post still count.
    readers.count(request(7, address=address.format(1)), ARTICLE)
    readers.count(request(address="10.0.0.2"), ARTICLE)
    readers.count(request(address=address.format(1)), ARTICLE + 1)
    wait_until(lambda: client.keys(f"board_web:seen:{ARTICLE + 1}:*"), "the last view to arrive")
    counter.write_batch()
    assert counts() == {ARTICLE: (6 + 2, 1), ARTICLE + 1: (1, 1)}
    assert all(client.ttl(key) > 0 for key in client.keys("board_web:seen:*"))


def test_imported_views_keep_their_times(database: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    records = [
        {"article_id": str(ARTICLE), "view_count": 20, "counted_at": "2026-01-02T23:59:59+09:00"},
        {"article_id": str(ARTICLE), "view_count": 31, "counted_at": "2026-01-05T00:00:00Z"},
    ]

    def run() -> None:
        monkeypatch.setattr("sys.stdin", io.StringIO("\n".join(map(json.dumps, records))))
        call_command("import_views", stdout=io.StringIO())

    run()
    assert counts() == {ARTICLE: (31, 2)}
    assert all("viewer_count" not in data for data in published())
    times = [json.loads(bytes(row.value))["time"] for row in OutboxEvent.objects.order_by("id")]
    assert times == ["2026-01-02T14:59:59.000Z", "2026-01-05T00:00:00.000Z"]
    assert [data["view_count"] for data in published()] == [20, 31]
    with pytest.raises(CommandError, match="nothing was imported: "):
        run()
    assert len(published()) == 2


def test_a_slow_worker_does_not_drop_the_next_batch(client: Redis) -> None:
    valkey.see(client, ARTICLE, "a")
    first = valkey.take(client)
    valkey.drop(client, first)
    valkey.see(client, ARTICLE, "b")
    second = valkey.take(client)
    valkey.drop(client, first)
    assert second is not None and valkey.take(client) == second
