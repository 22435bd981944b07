"""The relay marks only the rows that it has read, although after a failover other rows can have their ids.

A standby that lacks the last transactions gives out their ids again. Behind a pooler, the relay's connection survives that.
`drain_once` reads one batch, sends it to a `FakeBroker` or to Celery's `jobs.send`, and marks it.
"""

from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError
from django.db import transaction
from django.utils import timezone
from fake_broker import FakeBroker
from kombu.exceptions import OperationalError
from servicekit.db import plain_sql
from servicekit.outbox import position_table, tasks
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.delivery import Delivery
from servicekit.outbox.sending.relay import Relay
from servicekit.outbox.sending.relay_positions import RelayPositions
from servicekit.outbox.sending.relay_rows import RelayRows
from servicekit.tasks import jobs
from servicekit.upkeep.republishing.run import _Run

pytestmark = pytest.mark.usefixtures("database")


def write_event(value: str, **fields: Any) -> OutboxEvent:
    return OutboxEvent.objects.create(topic="orders", key=value, value=value.encode(), **fields)


def write_task(name: str) -> OutboxEvent:
    with transaction.atomic():
        return OutboxEvent.objects.get(key=str(tasks.enqueue(name)))


def drain_during_failover(relay: Relay, lost: OutboxEvent) -> None:
    """Send one batch. Right after it is read, the row `lost` vanishes, and the event "new" gets its id."""
    read_unsent = relay._rows.read_unsent

    def read_and_fail_over(**options: Any) -> Any:
        batch = read_unsent(**options)
        OutboxEvent.objects.filter(id=lost.id).delete()
        write_event("new", id=lost.id)
        return batch

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(relay._rows, "read_unsent", read_and_fail_over)
        relay.drain_once(60)


@pytest.mark.parametrize("write", [write_event, write_task])
@pytest.mark.parametrize("is_refused", [False, True], ids=["sent", "refused"])
def test_a_new_row_with_the_id_of_a_lost_one_is_not_marked(
    write: Callable[[str], OutboxEvent], is_refused: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    broker = FakeBroker()
    monkeypatch.setattr(jobs, "send", Mock(side_effect=OperationalError("no leader") if is_refused else None))
    if is_refused:
        broker.refuse = lambda sent: None if sent.key == "new" else KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)
    relay = Relay(broker.make_producer)
    kept, lost = write("kept"), write("lost")
    drain_during_failover(relay, lost)
    kept.refresh_from_db()
    assert (kept.sent_at is None, kept.retry_at is not None) == (is_refused, is_refused)
    assert OutboxEvent.objects.values_list("sent_at", "refusal", "retry_at").get(key="new") == (None, "", None)
    relay.drain_once()
    assert broker.values("new") == ["new"]


def test_a_lost_row_gets_no_position_so_that_its_record_reveals_the_loss(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(position_table, "is_enabled", lambda: True)
    kept, lost = write_event("kept"), write_event("lost")
    rows, positions, delivery = RelayRows("default"), RelayPositions(), Delivery(None, [])
    delivery.acknowledged, _ = rows.read_unsent(is_sending_tasks=False, are_events_failing=False)
    delivery.placed = [(row, 0, offset) for offset, row in enumerate(delivery.acknowledged)]
    positions.begin_batch()
    lost.delete()
    rows.mark(delivery, positions)
    assert (position_table.standing().highest_sent, position_table.positions()["orders", 0].sent) == (kept.id, 1)


def test_a_republish_deletes_no_new_row_with_the_id_of_one_that_it_has_waited_for() -> None:
    sent, lost = (write_event(name, sent_at=timezone.now()) for name in ("sent", "lost"))

    def fail_over(last_id: int) -> None:
        OutboxEvent.objects.filter(id=last_id).delete()
        write_event("new", id=last_id)

    _Run._remove_when_sent(Mock(_wait_until_sent=fail_over), [sent.id, lost.id])
    assert OutboxEvent.objects.get().key == "new"


def test_a_row_whose_time_another_program_has_written_is_marked() -> None:
    """SQLite keeps the text as it is, and Django would write that time differently."""
    write_event("a")
    plain_sql.execute("UPDATE outbox_event SET created_at = '2026-03-01T09:00:00.000Z'")
    relay = Relay(FakeBroker().make_producer)
    assert (relay.drain_once(), relay.drain_once()) == (1, 0)
