"""Tests `publish`, which validates an event and writes it into the outbox table in the caller's transaction.

`NewEvent(type, subject, data)` describes an event. Its subject is the id of what it is about, and becomes the record's key. Its
aggregate is a part of that object with its own version, such as an article's likes. `correlated(id)` sets the request's
correlation id. `FakeBroker.values(key)` returns the values that were sent with a key.
"""

import fcntl
import json
import uuid
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from board_events import article
from django.db import IntegrityError, connection, transaction
from django.db.models.expressions import DatabaseDefault
from django.db.models.functions import Now
from django.db.transaction import TransactionManagementError
from fake_broker import FakeBroker
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, decode
from servicekit.outbox import publishing
from servicekit.outbox.changes import Changes
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, now, outbox_row, publish, publish_all, unit_of_work
from servicekit.outbox.sending.relay import Relay

pytestmark = pytest.mark.usefixtures("database")
TIME = datetime(2026, 3, 1, 9, 0, 0, 123_000, tzinfo=UTC)


def liked(count: int = 1, **change: Any) -> NewEvent:
    """Return an `article.liked` event, a type that has a schema and a topic. `change` overrides fields of its data."""
    data = {"article_id": "7", "user_id": "9", "like_count": count, "like_version": 3} | change
    return NewEvent(article.LIKED, 7, data, source=article.SOURCE, aggregate=(article.LIKES, 3))


def test_the_row_holds_the_whole_event() -> None:
    with correlated("request-1"), transaction.atomic():
        publish(liked(), time=TIME)
    row = OutboxEvent.objects.get()
    assert (row.topic, row.key, row.sent_at) == ("article-topic", "7", None)
    event = decode(bytes(row.value))
    assert (event.type, event.source, event.subject, event.aggregate, event.aggregateversion) == (
        "article.liked",
        "board/article",
        "7",
        "article-likes",
        3,
    )
    assert (event.correlationid, event.time, event.dataversion) == ("request-1", TIME, 1)
    assert event.data["like_count"] == 1
    assert str(uuid.UUID(event.id)) == event.id


def test_the_topic_is_no_argument_of_publish() -> None:
    with transaction.atomic(), pytest.raises(TypeError, match=r"publish\(\) takes 1 positional argument but 2 were given"):
        publish("likes", liked())


def test_the_version_is_no_argument_of_an_event() -> None:
    with pytest.raises(TypeError, match="unexpected keyword argument 'aggregateversion'"):
        NewEvent("order.placed", 7, {}, aggregate="order", aggregateversion=3)
    with pytest.raises(TypeError, match="positional arguments"):
        NewEvent("order.placed", 7, {}, "orders", "shop", "order", 1, 3)


@pytest.mark.parametrize("aggregate", ["order", "ab", "", ("order",), ("order", 1, 2)])
def test_an_aggregate_needs_its_name_and_its_version(aggregate: Any) -> None:
    with transaction.atomic(), pytest.raises(BadEvent, match="a tuple of a name and a version is needed"):
        publish(NewEvent("order.placed", 7, {}, topic="orders", aggregate=aggregate))


def test_rollback_leaves_no_event() -> None:
    def fail() -> None:
        with transaction.atomic():
            publish(liked(), time=TIME)
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert OutboxEvent.objects.count() == 0


def test_rollback_of_a_savepoint_discards_only_its_events() -> None:
    with transaction.atomic():
        publish(liked(1), time=TIME)
        with transaction.atomic():
            publish(liked(2), time=TIME)
            transaction.set_rollback(True)
    assert [decode(bytes(row.value)).data["like_count"] for row in OutboxEvent.objects.all()] == [1]


def test_outside_of_a_transaction_nothing_is_published() -> None:
    with pytest.raises(TransactionManagementError, match="in the transaction that changes the rows"):
        publish(liked(), time=TIME)


def test_event_that_violates_its_schema_rolls_the_transaction_back() -> None:
    def change() -> None:
        with transaction.atomic():
            publish(liked(), time=TIME)
            publish(liked(user_id=9), time=TIME)  # The schema wants the id as a string.

    with pytest.raises(BadEvent, match=r"data\.user_id"):
        change()
    assert OutboxEvent.objects.count() == 0


def test_cache_invalidation_key_is_set_after_the_commit_if_enabled(monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    """`changes.note` sets a short-lived Valkey key, which tells caches that the subject has just changed."""
    noted: list[str] = []
    monkeypatch.setattr(publishing.changes, "note", lambda subject, **options: noted.append(subject))
    for settings.OUTBOX_NOTES_CHANGES in (False, True):
        with transaction.atomic():
            publish(liked(), time=TIME)
            assert noted == []
    assert noted == [str(liked().subject)]


def test_the_relay_is_woken_once_it_is_committed_and_not_before(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[int] = []
    monkeypatch.setattr(publishing, "wake_relay", lambda: seen.append(OutboxEvent.objects.count()))
    with transaction.atomic():
        publish(liked(), time=TIME)
        assert seen == []
    assert seen == [1]


def test_failed_relay_wake_up_does_not_fail_the_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> None:
        raise RuntimeError("the listener is broken")

    monkeypatch.setattr(publishing, "wake_relay", fail)
    for open_transaction in (transaction.atomic, unit_of_work):
        with open_transaction():
            publish(liked(), time=TIME)
    assert OutboxEvent.objects.count() == 2


@pytest.mark.parametrize("subjects", [["7"], ["7", "8", "9"]])
def test_the_last_note_also_wakes_the_relay(subjects: list[str], monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    settings.OUTBOX_NOTES_CHANGES = True
    monkeypatch.setattr(publishing.changes, "note", note := Mock(return_value=True))
    monkeypatch.setattr(publishing, "wake_relay", wake_relay := Mock())
    with transaction.atomic():
        publish_all([(NewEvent("order.placed", subject, {}, topic="orders"), TIME) for subject in subjects])
    assert sorted(call.args[0] for call in note.call_args_list) == subjects
    assert [call.kwargs for call in note.call_args_list] == [{}] * (len(subjects) - 1) + [{"wakes_relay": True}]
    wake_relay.assert_not_called()


def test_failed_insert_of_an_event_rolls_back_even_if_the_caller_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    with transaction.atomic():
        publish(liked(), time=TIME)
        monkeypatch.setattr(publishing, "outbox_row", lambda *_: OutboxEvent(topic=None, key="7", value=b"v"))
        with pytest.raises(IntegrityError):
            publish(liked(), time=TIME)
    assert OutboxEvent.objects.count() == 0


def is_write_lock_taken() -> bool:
    with Path(f"{connection.settings_dict['NAME']}-turn").open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch, settings: Any) -> list[tuple[str, bool]]:
    """The outbox's calls to Valkey, each with whether SQLite's write lock was held. The note fails, so a wake-up follows it."""
    seen: list[tuple[str, bool]] = []
    settings.OUTBOX_NOTES_CHANGES = True
    monkeypatch.setattr(publishing.changes, "note", lambda subject, **options: seen.append(("note", is_write_lock_taken())))
    monkeypatch.setattr(publishing, "wake_relay", lambda: seen.append(("wake", is_write_lock_taken())))
    return seen


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_valkey_is_called_after_the_write_lock_and_other_callbacks_under_it(calls: list[tuple[str, bool]]) -> None:
    """A caller's callback may rely on the order of the commits, as the announcement of the reading policy does."""
    with unit_of_work():
        with unit_of_work():
            publish(liked(), time=TIME)
        transaction.on_commit(lambda: calls.append(("the caller's", is_write_lock_taken())))
        assert calls == []
    assert calls == [("the caller's", True), ("note", False), ("wake", False)]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_valkey_is_called_only_for_what_was_committed(calls: list[tuple[str, bool]]) -> None:
    with unit_of_work(), unit_of_work():
        publish(liked(), time=TIME)
        transaction.set_rollback(True)
    assert calls == []

    def commit_and_fail() -> None:
        with unit_of_work():
            publish(liked(), time=TIME)
            transaction.on_commit(lambda: 1 / 0)

    with pytest.raises(ZeroDivisionError):
        commit_and_fail()
    assert calls == [("note", False), ("wake", False)]


def test_times_are_written_in_utc_to_the_millisecond() -> None:
    seoul = TIME.astimezone(timezone(timedelta(hours=9)))
    with transaction.atomic():
        publish(liked(), time=seoul)
    assert b'"time":"2026-03-01T09:00:00.123Z"' in bytes(OutboxEvent.objects.get().value)
    assert now().microsecond % 1000 == 0
    assert now().tzinfo is UTC


def test_type_without_a_schema_takes_any_json_and_needs_a_topic() -> None:
    """Its data is any JSON object, written as Django writes JSON."""
    order = uuid.uuid4()
    data = {"total": Decimal("9.90"), "at": TIME}
    with transaction.atomic():
        publish(NewEvent("order.placed", order, data, topic="orders"))
    row = OutboxEvent.objects.get()
    event = decode(bytes(row.value), {"order.placed"})
    assert (row.topic, row.key, event.subject, event.source) == ("orders", str(order), str(order), "sample_service")
    assert event.data == {"total": "9.90", "at": "2026-03-01T09:00:00.123Z"}
    with transaction.atomic(), pytest.raises(ValueError, match=r"the topic of order\.placed is missing"):
        publish(NewEvent("order.placed", order, data))


# The column `key` holds 64 characters. A subject that is longer, has a NUL or begins like a hash is stored there as a hash.
@pytest.mark.parametrize("subject", ["x" * 64, "x" * 65, "차" * 5000, "a\0b", "(hash)7"], ids=len)
def test_a_subject_of_any_length_is_the_key_of_its_record(subject: str) -> None:
    broker = FakeBroker()
    with transaction.atomic():
        for number in range(3):
            publish(NewEvent("order.placed", subject, {"number": number}, topic="orders"))
    assert Relay(broker.make_producer).drain_once() == 3
    assert [json.loads(value)["data"]["number"] for value in broker.values(subject)] == [0, 1, 2]


@pytest.mark.parametrize("options", [{"data": {}}, {"data": b"", "bare": True}, {"data": None, "tombstone": True}])
@pytest.mark.parametrize("subject", [None, "", (7, None), OutboxEvent(), DatabaseDefault(Now())], ids=range(5))
def test_the_id_of_an_unsaved_row_is_no_subject(subject: Any, options: dict[str, Any]) -> None:
    event = NewEvent("order.placed", subject, topic="orders", **options)
    with transaction.atomic():
        for call in (lambda: publish(event), lambda: publish_all([(liked(), TIME), (event, TIME)])):
            with pytest.raises(BadEvent, match=r"^subject: .* needs one"):
                call()
    assert not OutboxEvent.objects.exists()


@pytest.mark.parametrize("subject", [0, "None", (7, "")])
def test_a_subject_may_only_look_missing(subject: Any) -> None:
    assert outbox_row(NewEvent("order.placed", subject, {}, topic="orders"), TIME).key == str(subject)


@pytest.mark.parametrize("source", ["my shop", "100%", "shop:", "my_shop:1", "a#b#c", "shop[1]", "{shop}", "shop\n"])
def test_a_source_must_be_a_uri_reference(source: str) -> None:
    with pytest.raises(BadEvent, match=r"^source: a URI reference"):
        outbox_row(NewEvent("order.placed", 7, {}, topic="orders", source=source), TIME)


def containing_itself() -> dict[str, Any]:
    data: dict[str, Any] = {}
    data["again"] = data
    return data


@pytest.mark.parametrize(
    ("subject", "data", "place"),
    [
        (7, {"total": float("nan")}, "data.total: "),
        (7, {"items": [{}, {"price": float("-inf")}]}, "data.items.1.price: "),
        (7, {"tags": {"a"}}, "data.tags: "),
        (7, {"name": "\ud800"}, "data.name: "),
        (7, {(1, 2): "a key that is no text"}, "data: "),
        (7, containing_itself(), "data.again.again"),
        ("\ud800", {}, "subject: "),
    ],
    ids=range(7),
)
def test_value_that_json_cannot_encode_is_rejected_with_its_path(subject: Any, data: dict[str, Any], place: str) -> None:
    with transaction.atomic():
        with pytest.raises(BadEvent, match=f"^{place}"):
            publish(NewEvent("order.placed", subject, data, topic="orders"))
        assert OutboxEvent.objects.count() == 0


def test_cache_invalidation_accepts_a_valkey_scheme_url(settings, caplog) -> None:
    settings.VALKEY_URL = "valkey://127.0.0.1:1/0"
    Changes().note("1")
    assert "connecting to 127.0.0.1:1" in caplog.text
