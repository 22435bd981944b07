"""Records how far members have read each post's comments. Visits are buffered in memory, and a background thread writes them.

Pages also read the buffer, and the other processes are told of each visit, because the member's next request may reach one of
them. A killed process loses the visits of its last second, whose comments then appear as new again.
"""

import logging
import threading
import time
from datetime import timedelta
from typing import Any, NamedTuple

from cachetools import TTLCache
from django.db import Error, connection, transaction
from django.utils import timezone
from servicekit.db.pruning import Pruning
from servicekit.db.sqlite_lock import write_lock
from servicekit.runtime.outages import log_failure

from board_web.accounts.models import User
from board_web.base import peers
from board_web.forum.visits.models import Visit

log = logging.getLogger(__name__)
RETENTION = timedelta(days=180)  # After this long without a visit, a post counts as never opened.
WAITING_MAX = 10_000  # The size of the buffer. Further visits are dropped.
# The pause between writes, which batches visits.
PAUSE_SECONDS = 1.0
ANNOUNCED_SECONDS = 15.0  # By then, the process that has announced a visit has written it.
_VISIT = "visit"


class Seen(NamedTuple):
    """The comments of a post that a member has seen: about how many, and which. The fields are those of `Visit`."""

    comment_count: int
    until: str
    later_ids: str = ""


class Visits:
    """Buffers the visits of members, and writes them to the database from a thread of its own."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._writing = threading.Lock()
        self._waiting: dict[tuple[int, int], Seen] = {}  # The buffer, by user id and article id.
        self._announced = TTLCache[tuple[int, int], Seen](WAITING_MAX, ANNOUNCED_SECONDS)  # The recent visits of all processes.
        self._pruning = Pruning(RETENTION, {Visit: "noted_at"})

    def note(self, user_id: int, article_id: int, seen: Seen) -> None:
        with self._changed:
            self._announced.pop((user_id, article_id), None)
            if len(self._waiting) >= WAITING_MAX:
                return
            self._waiting[user_id, article_id] = seen
            self._changed.notify()
        peers.send(_VISIT, user_id, article_id, seen)

    def _on_announced(self, user_id: int, article_id: int, fields: list[Any]) -> None:
        key, seen = (user_id, article_id), Seen(*fields)
        with self._changed:
            self._announced[key] = seen
            if key in self._waiting:  # This process must not overwrite the visit with its earlier one.
                self._waiting[key] = seen

    def waiting(self, user_id: int, article_ids: set[int]) -> dict[int, Seen]:
        """Return the buffered visits. Call this before querying the table, because stored visits leave the buffer."""
        with self._changed, self._announced.timer:  # The timer freezes the cache's clock.
            return {
                article_id: buffer[user_id, article_id]
                for buffer in (self._announced, self._waiting)
                for article_id in article_ids
                if (user_id, article_id) in buffer
            }

    def write_all_of(self, user_id: int) -> None:
        """Like `write`, but also write this member's visits that other processes may still be buffering."""
        with self._changed, self._announced.timer:
            self._waiting = {key: seen for key, seen in self._announced.items() if key[0] == user_id} | self._waiting
        self.write()

    def write(self) -> None:
        """Write the buffered visits. After a database error they stay in the buffer."""
        with self._writing:
            with self._changed:
                taken = dict(self._waiting)
            try:
                if taken:
                    _write(taken)
                    self._pruning.prune_if_due()
            except Error as error:
                log_failure(log, error, "visits are not stored, will retry")
                connection.close()
                return
            with self._changed:
                self._waiting = dict(self._waiting.items() - taken.items())  # Keeps what has changed meanwhile.

    def follow(self) -> None:
        """Start the thread that writes visits as they arrive, and listen to those of other processes."""
        peers.subscribe(_VISIT, self._on_announced)
        threading.Thread(target=self._run, name="visits", daemon=True).start()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._waiting)
            self.write()
            time.sleep(PAUSE_SECONDS)


def _write(taken: dict[tuple[int, int], Seen]) -> None:
    with write_lock(), transaction.atomic():
        present = set(User.objects.filter(id__in={user_id for user_id, _ in taken}).values_list("id", flat=True))
        rows = [
            Visit(user_id=user_id, article_id=article_id, noted_at=timezone.now(), **seen._asdict())
            for (user_id, article_id), seen in taken.items()
            if user_id in present  # The account may have been deleted since the visit.
        ]
        changed = [*Seen._fields, "noted_at"]
        Visit.objects.bulk_create(rows, update_conflicts=True, unique_fields=["user", "article_id"], update_fields=changed)


visits = Visits()
