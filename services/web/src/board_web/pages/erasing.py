"""After a purge has cut the log: sessions forget what their visitors wrote before it. They are compressed, not encrypted."""

from datetime import datetime
from typing import Any

from django.contrib.sessions.backends.db import SessionStore
from django.contrib.sessions.models import Session
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing.batches import batches

from board_web.accounts.expiry import sweep
from board_web.ui import own_writes


def forget_writes(began: datetime) -> None:
    """Nobody is logged out."""
    sweep()
    store = SessionStore()
    for batch in batches(Session.objects.all()):
        for key, stored in batch.values_list("session_key", "session_data"):
            # What an earlier key has signed is read as empty, and still has its contents.
            found = store.decode(stored)
            kept = _without_writes_before(found, began.timestamp())
            if kept != found or not found:
                with write_lock():
                    # Unless a request has stored it again meanwhile.
                    Session.objects.filter(session_key=key, session_data=stored).update(session_data=store.encode(kept))


def _without_writes_before(session: dict[str, Any], time: float) -> dict[str, Any]:
    """Writes have titles, and the last comment is stored as a hash, from which a short text could be guessed."""
    kept, now = dict(session), timezone.now().timestamp()
    # A time in the future was written before the clock was set back.
    if own_writes.KEY in kept:
        kept[own_writes.KEY] = {key: write for key, write in kept[own_writes.KEY].items() if time <= write["at"] <= now}
    if own_writes.COMMENT in kept and not time <= kept[own_writes.COMMENT]["at"] <= now:
        del kept[own_writes.COMMENT]
    return kept
