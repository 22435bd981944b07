"""Purge hook: once a purge has truncated the dead letter topics, it deletes staff's decisions about their records."""

from datetime import datetime

from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing.batches import batches, written_before

from board_web.console.models import Decision


def forget_decisions(began: datetime) -> None:
    for batch in batches(Decision.objects.filter(written_before("at", began))):
        with write_lock():
            batch.delete()
