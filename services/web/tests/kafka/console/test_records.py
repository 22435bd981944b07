"""Tests the search of a topic, a record's own page, and failures in the event trace, against a real broker."""

import base64
import html
import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from board_services import BoardServices
from board_web.kafka.console import queues, searching, snapshots
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from django.http import HttpRequest
from event_histories import History
from page_visitor import Page, Visitor
from tinykraft_cluster import records

pytestmark = pytest.mark.ci
SEARCH = "/console/topics/numbers/search"
START_MS = 4_102_444_800_000  # 2100-01-01T00:00Z, which retention never reaches.
LETTERS = "article-topic.read-view.dlt"


def create(broker: str, topic: str, partitions: int = 1) -> None:
    admin = AdminClient({"bootstrap.servers": broker})
    config = {"message.timestamp.after.max.ms": str(START_MS)}
    admin.create_topics([NewTopic(topic, partitions, config=config)])[topic].result(30)


@pytest.fixture(scope="module", autouse=True)
def numbers(broker: str) -> None:
    """Write the numbers below 60 to three of four partitions in turn, compressed and a second apart."""
    create(broker, "numbers", 4)
    producer = Producer({"bootstrap.servers": broker, "compression.type": "zstd", "enable.idempotence": True})
    for number in range(60):
        value = f'{{"type":"{"odd" if number % 2 else "even"}"}}'
        producer.produce("numbers", value, str(number), number % 3, timestamp=START_MS + 1000 * number)
    assert producer.flush(30) == 0


@pytest.fixture
def staff(log: Any, join: Callable[..., Visitor]) -> Visitor:
    return join("cheolsu", is_staff=True, language="en")


def numbers_on(page: Page) -> list[int]:
    return [3 * int(offset) + int(index) for index, offset in re.findall(r"numbers-(\d), offset (\d+)", page.text)]


def next_query(page: Page) -> str:
    link = re.search(r'id="next-step"[^>]* href="([^"]+)"', page.html)
    return html.unescape(link[1]) if link else ""


def search_all(visitor: Visitor, query: str) -> list[int]:
    page = visitor.get(SEARCH + query)
    assert page.status == 200
    return numbers_on(page) + (search_all(visitor, next_query(page)) if next_query(page) else [])


def take_leader(patch: pytest.MonkeyPatch, address: tuple[str, int]) -> None:
    snapshot = snapshots.shown(HttpRequest())
    partitions = dict(snapshot.cluster.partitions)
    partitions[address] = replace(partitions[address], leader=None, log_start=None, log_end=None)
    patch.setattr(snapshots, "shown", lambda request: replace(snapshot, cluster=replace(snapshot.cluster, partitions=partitions)))


@pytest.mark.full
def test_search_filters_by_key_type_text_and_time(staff: Visitor) -> None:
    assert search_all(staff, "?key=5") == search_all(staff, "?key=0x35") == [5]
    assert search_all(staff, "?type=odd") == list(range(1, 60, 2))
    assert search_all(staff, "?text=EVE&since=2100-01-01T00:00:10Z&before=2100-01-01T09:00:16") == [10, 12, 14]  # In Seoul.
    assert "No record matches. Offsets searched: 60 of 60." in staff.get(f"{SEARCH}?since=2101-01-01").text
    for query in ("since=x", "since=2020-01-02&before=2020-01-01", "cursor=other.1_0-5", "text=" + "x" * 201):
        assert staff.get(f"{SEARCH}?{query}").status == 400, query


@pytest.mark.full
def test_search_misses_and_repeats_nothing_whichever_bound_ends_a_step(staff: Visitor) -> None:
    for module, name, bound, order in (
        (searching, "RECORDS_MAX", 17, list),
        (records, "FETCH_BYTES", 100, list),
        (searching, "PARTITIONS_MAX", 2, sorted),
        (searching, "CURSOR_PARTITIONS_MAX", 1, sorted),
    ):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(module, name, bound)
            assert order(search_all(staff, "?text=")) == list(range(60)), name
            assert order(reversed(search_all(staff, "?order=newest"))) == list(range(60)), name


def test_newest_first_search_ends_at_the_given_time_and_counts_from_the_end(staff: Visitor) -> None:
    assert search_all(staff, "?order=newest&type=even&since=2100-01-01T00:00:10Z&before=2100-01-01T00:00:16Z") == [14, 12, 10]
    assert "Offsets searched: 25 of 60." in staff.get(f"{SEARCH}?order=newest").text


def test_newest_first_search_of_large_records_misses_none_and_ignores_new_ones(
    staff: Visitor, log: Any, broker: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    create(broker, "large")
    for size in (1, 1, 900, 1, 900, 900, 1):
        log.write("large", b"x" * size)
    monkeypatch.setattr(records, "FETCH_BYTES", 500)
    monkeypatch.setattr(records, "READ_BYTES_MAX", 1000)
    offsets, query = [], "?order=newest"
    while query:
        page = staff.get(f"/console/topics/large/search{query}")
        offsets += map(int, re.findall(r"large-0, offset (\d+)", page.text))
        query = next_query(page)
        log.write("large", b"new")
    assert offsets == [6, 5, 4, 3, 2, 1, 0]


def test_an_unreadable_batch_is_reported_once(staff: Visitor, log: Any, broker: str, monkeypatch: pytest.MonkeyPatch) -> None:
    create(broker, "unreadable")
    log.write("unreadable", b"x")
    monkeypatch.setattr(records, "BATCH_RECORDS_MAX", 0)
    for path in ("search?text=y", "search?order=newest", "0/0"):
        page = staff.get(f"/console/topics/unreadable/{path}")
        assert page.text.count("cannot be shown") == 1 and not next_query(page)


def test_a_partition_without_a_leader_is_named_and_searched_later(staff: Visitor) -> None:
    with pytest.MonkeyPatch.context() as patch:
        take_leader(patch, ("numbers", 1))
        page, record_page = staff.get(f"{SEARCH}?type=even"), staff.get("/console/topics/numbers/1/0")
    assert "matches may be missing: 1." in page.text
    assert record_page.status == 503 and "no leader" in record_page.text
    assert sorted(numbers_on(page) + search_all(staff, next_query(page))) == list(range(0, 60, 2))


def test_a_record_is_shown_whole_and_downloaded_exactly(staff: Visitor, log: Any) -> None:
    value = b'{"a":"' + b"x" * 5000 + b'<b>",  "a":1.10}'
    path = f"/console/topics/user-topic/0/{log.write('user-topic', value, bytes([255]), none=None, blank='')}"
    shown = html.unescape(staff.get(path).text)
    assert 'x<b>", "a": 1.10 } Headers none null blank empty' in shown and "Key 0x ff" in shown
    assert value.decode() in html.unescape(staff.get(f"{path}?format=text").html)
    assert staff.client.get(f"{path}?download=value").content == value
    assert staff.client.get(f"{path}?download=key").content == b"\xff"
    document = staff.client.get(f"{path}?download=record").json()
    assert base64.b64decode(document["value_base64"]) == value
    assert document["headers"] == [{"name": "none", "value_base64": None}, {"name": "blank", "value_base64": ""}]


@pytest.mark.full
def test_an_offset_without_a_record_is_explained(staff: Visitor, broker: str) -> None:
    create(broker, "aborted")
    producer = Producer({"bootstrap.servers": broker, "transactional.id": "aborting"})
    producer.init_transactions(30)
    for _ in range(2):  # The second transaction can write only after the first one's marker.
        producer.begin_transaction()
        producer.produce("aborted", b"x")
        producer.flush(30)
        producer.abort_transaction(30)
    assert "Aborted transaction" in staff.get("/console/topics/aborted/search?text=x").text
    admin = AdminClient({"bootstrap.servers": broker})
    for deleted in admin.delete_records([TopicPartition("aborted", 0, 1)]).values():
        deleted.result(30)
    for offset, status, text in ((0, 404, "now starts at offset 1"), (1, 200, "Abort marker"), (9, 404, "not been written")):
        page = staff.get(f"/console/topics/aborted/0/{offset}")
        assert page.status == status and text in page.text


def test_arguments_of_tasks_are_withheld_from_staff_too(staff: Visitor, log: Any, broker: str) -> None:
    topic = f"{queues.NAMESPACE}.queue.mail"
    create(broker, topic)
    log.write(topic, b"reset-link")
    assert "reset-link" not in staff.get(f"/console/topics/{topic}/0/0?format=text").html
    assert staff.get(f"/console/topics/{topic}/0/0?download=value").status == 403
    assert "offset 0" not in staff.get(f"/console/topics/{topic}/search?text=reset").text


@pytest.mark.full
def test_the_trace_follows_a_dead_letter(staff: Visitor, log: Any, services: BoardServices) -> None:
    article = services.article(at=datetime.now(UTC))
    offset = log.write("article-topic", History(article["id"]).create())
    log.commit("read-view", "article-topic", offset + 1, read_from=0)

    def fail(failed_offset: int, **more: str) -> str:
        headers = {"dlt.partition": "0", "dlt.offset": str(failed_offset), **more}
        return f"{LETTERS}/0/{log.write(LETTERS, b'{}', article['id'], **headers)}"

    def expect(text: str, link: str = "") -> None:
        for query in ("", "?steps"):
            page = staff.get(f"/console/journey/{article['id']}{query}")
            assert f"Group read-view {text}" in page.text and link in page.html

    fail(offset + 1)
    fail(offset, **{"dlt.timestamp": "77"})  # Another record had this offset before the log went back.
    expect("Consumed")
    with pytest.MonkeyPatch.context() as patch:
        take_leader(patch, (LETTERS, 0))
        expect("The group has passed this event, but")
    for action, outcome in (("drop", "Handling failed, and the dead letter was dropped."), ("replay", "Handled on a retry")):
        letter = fail(offset)
        expect("Handling failed.", f"/console/topics/{letter}")
        assert staff.post(f"/console/dead-letters/{letter}", f"/console/topics/{letter}", action=action).status == 303
        expect(outcome, f"/console/topics/{letter}")
