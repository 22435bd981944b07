"""After a purge has cut the topics of dead letters: the decisions about them go as well."""

from datetime import datetime

from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing.batches import batches, written_before

from board_web.console.models import Decision


def forget_decisions(began: datetime) -> None:
    for batch in batches(Decision.objects.filter(written_before("at", began))):
        with write_lock():
            batch.delete()
