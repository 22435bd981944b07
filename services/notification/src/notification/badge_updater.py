"""A background thread of the worker that updates the badges (each member's count of unseen notifications) in Valkey.

It also sends a heartbeat that reports whether the Kafka consumer lags, and deletes expired rows. All badges are compared with the
database whenever an update may have been missed: at startup, after a failure, after Valkey has lost its keys, and after a change
of the reading policy (who may read which board). That runs in batches, so it does not delay the updates for new events.
"""

import logging
import math
import threading
import time
import uuid
from collections.abc import Mapping

from board_rules.reading.lease import lease
from board_rules.reading.policy import MEMBERS
from django.db import Error, connection
from redis import RedisError
from servicekit.consuming.positions import Partition, Progress
from servicekit.db.pruning import Pruning
from servicekit.inbox.positions import progressed
from servicekit.projections.reads import now_ms
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import is_permanent, log_failure
from servicekit.runtime.valkey_errors import raise_unless_outage

from notification import badges
from notification.freshness import store_ends
from notification.models import RETENTION, Broadcast, Decision, Notification
from notification.valkey_names import ALIVE, WORKERS

log = logging.getLogger(__name__)
HEARTBEAT_SECONDS = 5.0
ALIVE_SECONDS = 12  # A heartbeat expires in Valkey after this time.
RETRY_SECONDS = 1.0
# The consumer counts as behind if a partition's lag exceeds LAG_MAX records, or if it reports no progress for this long.
LAG_MAX, PROGRESS_TIMEOUT_SECONDS = 200, 20.0
# The pause after an update. It can be short, because the consumer already collects the events of a burst into batches.
PAUSE_SECONDS = 0.02
# The interval of the full comparison. It catches changes without an event: expired rows, and writes that Valkey lost in a crash.
COMPARE_SECONDS = 600.0
# The least time between two writes of when the partitions were at their ends. The API trusts these times for five seconds.
_ENDS_SECONDS = 1.5


class BadgeUpdater:
    """Publishes changed badges and the heartbeat. Notifications are stored without Valkey, so an outage is only a warning."""

    name = "badges"

    def __init__(self) -> None:
        self._pruning = Pruning(RETENTION, {Notification: "at", Decision: "at", Broadcast: "at"})
        self._heartbeat_at = self._compared_at = -math.inf  # Times of the last runs. Minus infinity makes the next one due.
        self._last_error: str | None = None
        self._current_at = -math.inf  # When the consumer last reported that it is up to date.
        self._reported_state = b""  # The state in the last heartbeat.
        self._fetched: set[Partition] = set()  # The assigned partitions whose end offset is known.
        self._assigned_partitions: set[Partition] = set()
        self._ends_ms: dict[Partition, int] = {}  # When each assigned partition was last at its end, or 0 if it never was.
        self._ends_due_at = -math.inf
        self._worker_id = uuid.uuid4().hex
        self._ids_to_compare: list[int] = []  # The members that the running full comparison has yet to check.
        self._policy_key = ""  # Identifies the reading policy at the last full comparison.

    def record_consumer_progress(self, progress: Mapping[Partition, Progress], **_: object) -> None:
        """Record whether the consumer is up to date. The signal `progressed` calls this in the consumer's thread."""
        # Until its first fetch, a partition reports its position as its end offset. So trust the lag only of fetched partitions.
        fetched = {key for key, state in progress.items() if state.is_at_end or state.end > state.position}
        self._fetched = fetched | (self._fetched & progress.keys())
        is_current = all(key in self._fetched and state.end - state.position <= LAG_MAX for key, state in progress.items())
        self._current_at = time.monotonic() if progress and is_current else -math.inf
        if progress.keys() - self._assigned_partitions:
            # A new partition's previous owner may have died between a commit and its badge update, so compare all badges now.
            self._compared_at = -math.inf
        self._assigned_partitions = set(progress)
        self._ends_ms = {key: now_ms() if state.is_at_end else self._ends_ms.get(key, 0) for key, state in progress.items()}
        if self._state() != self._reported_state or time.monotonic() >= self._ends_due_at:
            badges.changed_members.wake()  # Makes `run` send the new state at once.

    def _state(self) -> bytes:
        if not self._assigned_partitions:
            return b""  # The state of a worker without partitions.
        return badges.CURRENT if time.monotonic() - self._current_at < PROGRESS_TIMEOUT_SECONDS else badges.BEHIND

    def run(self, stop: threading.Event) -> None:
        """Loop until `stop`. `take` waits for changed members, at most until the next heartbeat, and not during a comparison."""

        def wake_on_stop() -> None:
            stop.wait()
            badges.changed_members.wake()

        threading.Thread(target=wake_on_stop, name="end of badges", daemon=True).start()
        progressed.connect(self.record_consumer_progress)
        member_ids: set[int] = set()
        while not stop.is_set():
            self.run_once(member_ids)
            if self._last_error or member_ids:
                stop.wait(RETRY_SECONDS if self._last_error else PAUSE_SECONDS)
            until_heartbeat = max(0.0, self._heartbeat_at + HEARTBEAT_SECONDS - time.monotonic())
            member_ids = badges.changed_members.take(0.0 if self._ids_to_compare else until_heartbeat)
        try:  # Withdraw the heartbeat. The last worker also deletes ALIVE, which says that a worker runs.
            badges.report_state(self._worker_id, b"", ALIVE_SECONDS)
            if not badges.valkey().exists(WORKERS):
                badges.valkey().delete(ALIVE)
        except RedisError as error:
            raise_unless_outage(error)

    def run_once(self, member_ids: set[int]) -> None:
        try:
            badges.publish_counts(member_ids)
            if time.monotonic() >= self._ends_due_at:
                self._ends_due_at = time.monotonic() + _ENDS_SECONDS
                store_ends(self._ends_ms)
            if time.monotonic() - self._heartbeat_at >= HEARTBEAT_SECONDS or self._state() != self._reported_state:
                self._send_heartbeat()
            badges.publish_counts(self._ids_to_compare[: badges.BATCH])
            del self._ids_to_compare[: badges.BATCH]
        except (RedisError, Error, Unavailable) as error:  # Unavailable comes from the source of the reading policy.
            if self._last_error is None or is_permanent(error):
                is_starting = isinstance(error, Unavailable) and not self._policy_key  # Workers start before the article service.
                log_failure(log, error, "badges are not updated", level=logging.INFO if is_starting else logging.WARNING)
            self._last_error = str(error)
            self._heartbeat_at = self._compared_at = -math.inf  # Updates may be lost, so the next round compares all badges.
            connection.close()
        else:
            self._last_error = None

    def _send_heartbeat(self) -> None:
        self._heartbeat_at, self._reported_state = time.monotonic(), self._state()
        was_alive = badges.report_state(self._worker_id, self._reported_state, ALIVE_SECONDS)  # False if Valkey lost its keys.
        policy_key = lease.scope(MEMBERS).cache_key  # `lease` caches the reading policy. The key changes with what members read.
        if not was_alive or policy_key != self._policy_key or self._heartbeat_at - self._compared_at >= COMPARE_SECONDS:
            self._ids_to_compare = list(badges.members_with_badges())
            self._compared_at, self._policy_key = self._heartbeat_at, policy_key
        self._pruning.prune_if_due()

    def problem(self) -> str | None:  # The worker's health check calls this and `warning`.
        return None

    def warning(self) -> str | None:
        return self._last_error


def make_badge_updater() -> BadgeUpdater:
    return BadgeUpdater()
