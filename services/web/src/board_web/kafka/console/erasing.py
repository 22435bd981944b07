"""A hook of `manage.py purge`: deletes staff's decisions about dead letters (Kafka records that a consumer could not process)."""

from datetime import datetime

from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing.batches import batches, written_before

from board_web.kafka.console.models import Decision


def forget_decisions(began: datetime) -> None:
    """Delete the decisions from before the purge `began`. The purge has already deleted the records that they refer to."""
    for batch in batches(Decision.objects.filter(written_before("at", began))):
        with write_lock():  # SQLite's write lock, held for one short batch at a time.
            batch.delete()
