"""A component of the worker: it keeps the counts in Valkey up to date, says there whether the consumer is, and removes old rows.

All counts are compared whenever some may have been missed: at the start, after a failure, and when Valkey has lost its keys.
So they are when the reading policy has changed. That goes a batch at a time, between the counts that events change.
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Mapping
from contextlib import suppress

from board_rules.reading.lease import lease
from board_rules.reading.policy import MEMBERS
from django.db import Error, connection
from redis import RedisError
from servicekit.consuming.positions import Partition, Progress
from servicekit.db.pruning import Pruning
from servicekit.inbox.positions import progressed
from servicekit.rest.problems import Unavailable

from notification import badges
from notification.models import KEEP, Broadcast, Decision, Notification

log = logging.getLogger(__name__)
BEAT_SECONDS = 5.0
ALIVE_SECONDS = 12
RETRY_SECONDS = 1.0
# A consumer is behind with more records than this before it in a partition, or when it says nothing for so long.
LAG_MAX, PROGRESS_TIMEOUT_SECONDS = 200, 20.0
# Changes that come faster are announced together.
PAUSE_SECONDS = 0.1
# For what changes without a word: old rows are removed, and Valkey may lose its last second.
COMPARE_SECONDS = 600.0


class Announcer:
    """The worker's component that updates the members' counts in Valkey, and removes old rows.

    Notifications are stored without Valkey, so trouble with it is only a warning.
    """

    name = "badges"

    def __init__(self) -> None:
        self._pruning = Pruning(KEEP, {Notification: "at", Decision: "at", Broadcast: "at"})
        self._beat_at = self._compared_at = -math.inf
        self._trouble: str | None = None
        self._current_at, self._said = -math.inf, b""
        self._fetched: set[Partition] = set()
        self._assigned: set[Partition] = set()
        self._worker = uuid.uuid4().hex
        self._to_compare: list[int] = []
        self._scope_key = ""

    def hear_progress(self, progress: Mapping[Partition, Progress], **_: object) -> None:
        """In the consumer's thread."""
        # Before its first fetch, the end of a partition is given as the position.
        self._fetched = {key for key, one in progress.items() if one.is_at_end or one.end > one.position or key in self._fetched}
        is_current = all(key in self._fetched and one.end - one.position <= LAG_MAX for key, one in progress.items())
        self._current_at = time.monotonic() if progress and is_current else -math.inf
        if progress.keys() - self._assigned:
            # The worker that had these partitions may have died between a commit and its announcement.
            self._compared_at = -math.inf
        self._assigned = set(progress)
        if self._state() != self._said:
            badges.touched.wake()

    def _state(self) -> bytes:
        if not self._assigned:
            return b""
        return badges.CURRENT if time.monotonic() - self._current_at < PROGRESS_TIMEOUT_SECONDS else badges.BEHIND

    def run(self, stop: threading.Event) -> None:
        def wake_at_the_end() -> None:
            stop.wait()
            badges.touched.wake()

        threading.Thread(target=wake_at_the_end, name="end of badges", daemon=True).start()
        progressed.connect(self.hear_progress)
        member_ids: set[int] = set()
        while not stop.is_set():
            self.run_once(member_ids)
            if self._trouble or member_ids:
                stop.wait(RETRY_SECONDS if self._trouble else PAUSE_SECONDS)
            until_beat = max(0.0, self._beat_at + BEAT_SECONDS - time.monotonic())
            member_ids = badges.touched.take(0.0 if self._to_compare else until_beat)
        with suppress(RedisError):
            badges.report_state(self._worker, b"", ALIVE_SECONDS)
            if not badges.valkey().exists(badges.WORKERS):
                badges.valkey().delete(badges.ALIVE)

    def run_once(self, member_ids: set[int]) -> None:
        try:
            badges.announce(member_ids)
            if time.monotonic() - self._beat_at >= BEAT_SECONDS or self._state() != self._said:
                self._beat()
            badges.announce(self._to_compare[: badges.BATCH])
            del self._to_compare[: badges.BATCH]
        except (RedisError, Error, Unavailable) as error:
            if self._trouble is None:
                log.warning("badges are not updated: %s", error)
            self._trouble, self._beat_at, self._compared_at = str(error), -math.inf, -math.inf
            connection.close()
        else:
            self._trouble = None

    def _beat(self) -> None:
        self._beat_at, self._said = time.monotonic(), self._state()
        was_alive = badges.report_state(self._worker, self._said, ALIVE_SECONDS)
        scope_key = lease.scope(MEMBERS).cache_key
        if not was_alive or scope_key != self._scope_key or self._beat_at - self._compared_at >= COMPARE_SECONDS:
            self._to_compare = list(badges.members_with_badges())
            self._compared_at, self._scope_key = self._beat_at, scope_key
        self._pruning.prune_if_due()

    def problem(self) -> str | None:
        return None

    def warning(self) -> str | None:
        return self._trouble


def make_announcer() -> Announcer:
    return Announcer()
