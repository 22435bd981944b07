"""A hook of the purge, the job that erases deleted texts from disk: it removes such texts from the stored sessions.

A session keeps a visitor's recent writes (`own_writes`) to show them at once, and is compressed but not encrypted.
"""

from datetime import datetime
from typing import Any

from django.contrib.sessions.backends.db import SessionStore
from django.contrib.sessions.models import Session
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock
from servicekit.upkeep.erasing.batches import batches

from board_web.accounts.expiry import sweep
from board_web.shared.ui import own_writes


def forget_writes(began: datetime) -> None:
    """Rewrite each session without the writes made before the purge began. Nobody is logged out."""
    sweep()  # Deletes the expired sessions, among other expired rows.
    store = SessionStore()
    for batch in batches(Session.objects.all()):
        for key, stored in batch.values_list("session_key", "session_data"):
            # A session signed with an earlier key decodes as empty but still holds its data, so it is rewritten too.
            found = store.decode(stored)
            kept = _without_writes_before(found, began.timestamp())
            if kept != found or not found:
                with write_lock():
                    # The filter skips a session that a request has saved meanwhile.
                    Session.objects.filter(session_key=key, session_data=stored).update(session_data=store.encode(kept))


def _without_writes_before(session: dict[str, Any], time: float) -> dict[str, Any]:
    """Drop earlier writes, which hold titles."""
    kept, now = dict(session), timezone.now().timestamp()
    if own_writes.KEY in kept:  # A time in the future was written before the clock was set back.
        kept[own_writes.KEY] = {key: write for key, write in kept[own_writes.KEY].items() if time <= write["at"] <= now}
    kept.pop("comment", None)  # Releases up to 1.4.0 stored the last comment's hash, from which a short text could be guessed.
    return kept
