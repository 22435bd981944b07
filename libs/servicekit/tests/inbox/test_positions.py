"""Tests the tables in which the inbox stores its Kafka positions and the ids of handled events.

The inbox is a Kafka consumer that stores its progress in the database. `begin` stores 0 for new partitions, and `skip` only moves
the position.
"""

from datetime import timedelta

import pytest
from django.utils import timezone
from servicekit.consuming.positions import PositionMoved, Step
from servicekit.db import pruning
from servicekit.inbox.handling import Inbox
from servicekit.inbox.models import ConsumedEvent
from servicekit.inbox.positions import KEEP

pytestmark = pytest.mark.usefixtures("database")


def test_positions_start_at_0_and_advance_by_compare_and_set() -> None:
    first, second = ("orders", 0), ("orders", 1)
    stored = Inbox({}).store
    assert stored.positions([first]) == {first: None}
    assert stored.begin([first]) == {first: 0}
    stored.skip(Step(*first, 0, 5))
    assert Inbox({}).store.begin([first, second]) == {first: 5, second: 0}
    with pytest.raises(PositionMoved, match="orders-0: 0 was expected"):
        stored.skip(Step(*first, 0, 5))


def test_event_ids_are_pruned_after_a_month() -> None:
    stored = Inbox({}).store
    for event_id, age in (("old", KEEP + timedelta(hours=1)), ("young", KEEP - timedelta(hours=1))):
        ConsumedEvent.objects.create(event_id=event_id)
        ConsumedEvent.objects.filter(event_id=event_id).update(consumed_at=timezone.now() - age)
    stored._pruning._pruned_at -= pruning.PRUNE_SECONDS  # Make the periodic pruning due.
    stored.mark_ends([])  # The consumer calls this regularly, and this store then prunes.
    assert [row.event_id for row in ConsumedEvent.objects.all()] == ["young"]
