"""Tests the periodic deletion of old rows."""

from datetime import timedelta

import pytest
from django.utils import timezone
from interleaving import just_before
from servicekit.db import pruning
from servicekit.inbox.models import ConsumedEvent


@pytest.mark.usefixtures("database")
def test_a_row_that_is_renewed_after_it_was_chosen_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pruning, "PRUNE_SECONDS", 0)
    rows = ConsumedEvent.objects
    for event_id in ("old", "renewed"):
        rows.create(event_id=event_id)
    rows.update(consumed_at=timezone.now() - timedelta(days=2))
    with just_before("DELETE FROM", ConsumedEvent, lambda: rows.filter(event_id="renewed").update(consumed_at=timezone.now())):
        pruning.Pruning(timedelta(days=1), {ConsumedEvent: "consumed_at"}).prune_if_due()
    assert [row.event_id for row in rows.all()] == ["renewed"]
