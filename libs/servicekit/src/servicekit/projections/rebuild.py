"""Rebuilds a projection in Valkey from the whole log into a new copy, or generation, and swaps it in if the log is complete.

The live generation keeps being read and updated meanwhile. After the switch, the consumer finds the positions of the new
generation and continues from them. A worker starts a rebuild by itself if the stored documents have an older shape (format
version) than its release writes, or if a log went back. The live generation may then be the only one that knows of a deletion,
so it stays until the publishers have found the log complete. A republish is a service publishing its whole state again.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress

from confluent_kafka import KafkaException
from django.conf import settings
from redis.exceptions import LockError

from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.marks import REMEDY
from servicekit.consuming.positions import DependencyDown, NewerShape, PositionMoved, Projection, StoreBroken
from servicekit.consuming.rebuild import Filling, RebuildFailed, Rebuilt, require_complete
from servicekit.consuming.topics import Topics
from servicekit.envelope import SOURCES, NewerVersion
from servicekit.outbox import log_checks
from servicekit.projections.errors import guarded
from servicekit.projections.projecting import DocumentProjection, configured_projection, live_store
from servicekit.projections.store import ProjectionStore
from servicekit.projections.topic_watch import replaced_topics
from servicekit.runtime.valkey_fsync import wait_for_fsync

log = logging.getLogger(__name__)
LOCK_SECONDS = 15.0  # The rebuild lock is extended after each poll. A killed worker blocks the next rebuild for this long.
WAIT_SECONDS = 1800.0  # How long the rebuild after a republish waits for another rebuild to end.
# The backoff between a worker's attempts. It is long, because each attempt reads the whole log.
RETRY_SECONDS = (5.0, 30.0, 120.0, 600.0)
CHECK_SECONDS = 5.0  # How often a worker looks whether a log went back.


def rebuild_documents(*, is_republished: bool, progress: Callable[[int, int], None]) -> Rebuilt:
    """Rebuild the service's `DocumentProjection`. This is the default `Rebuild`."""
    projection, servers = configured_projection(), settings.KAFKA_BOOTSTRAP_SERVERS
    result = rebuild(servers, projection.topics, live_store(), projection.into, is_republished=is_republished, progress=progress)
    with guarded():
        wait_for_fsync(settings.VALKEY_URL)  # A power cut would otherwise bring back the generation that had to be replaced.
    return result


def rebuild(
    bootstrap_servers: str,
    topics: Sequence[str],
    live: ProjectionStore,
    make_projection: Callable[[ProjectionStore], Projection],
    stop: threading.Event | None = None,
    *,
    is_republished: bool = False,
    progress: Callable[[int, int], None] = lambda done, total: None,
) -> Rebuilt:
    """Fill a new generation from the log, make it the live one, and delete the others. `stop` aborts it.

    `is_republished` says that the log was just refilled, so the live offsets are not checked, and a running rebuild is waited
    for. `progress` gets the number of records read and their total. Raises RebuildFailed if another rebuild is running or the log
    is incomplete or unusable, DependencyDown if Valkey fails, and KafkaException if Kafka does.
    """
    with live.rebuild_lock(LOCK_SECONDS, WAIT_SECONDS if is_republished else 0) as lock:
        if lock is None:
            raise RebuildFailed("another rebuild is running")
        doubt = live.doubt()
        if not is_republished and (silent := _unanswered(topics, doubt)):
            cause = f"the log went back, and the worker of {silent[0]} has not yet found it complete"
            raise RebuildFailed(f"{cause}. If that worker runs and this lasts, {REMEDY}")
        new_store = live.next_generation(lock)
        try:
            filling = Filling(make_projection(new_store), progress, stop, lock.reacquire)
            result = filling.run(bootstrap_servers, topics)
            replaced = replaced_topics(Topics(bootstrap_servers, "rebuild").describe(topics), live)
            require_complete(bootstrap_servers, filling.coverages, None if is_republished else live, replaced)
            # A rewind resets the positions that were just checked, but it stores its doubt first.
            if not is_republished and live.doubt() != doubt:
                raise RebuildFailed("the log went back meanwhile")
        except Exception as error:
            # After a lost lock or a moved position, another rebuild may be writing to this generation, so do not clear it.
            if not isinstance(error, LockError | PositionMoved):
                with suppress(DependencyDown):
                    new_store.clear(lock)  # An incomplete copy may use up the memory that the live one needs.
            if isinstance(error, TopicMissing | NewerVersion | PositionMoved):
                raise RebuildFailed(str(error)) from error
            raise
        lock.reacquire()  # This raises if the lock has expired. Another rebuild may then have emptied the new generation.
        new_store.swap()
        live.clear_others(lock)
        return result


def _unanswered(topics: Sequence[str], doubt: str | None) -> list[str]:
    """Return the publishers that have not found the log complete since it went back. A topic without `SOURCES` has none."""
    return log_checks.ask((source for topic in topics for source in SOURCES.get(topic, ())), doubt) if doubt else []


class Renewal:
    """The component of a worker that rebuilds a projection that has an older shape, or lost events. Readers use it meanwhile."""

    def __init__(self, bootstrap_servers: str, projection: DocumentProjection, store: ProjectionStore) -> None:
        self.name = "renewal of the projection"
        self._bootstrap_servers, self._projection, self._store = bootstrap_servers, projection, store

    def problem(self) -> str | None:
        """Return None, because the consumer continues with the old projection if a rebuild fails."""
        return None

    def run(self, stop: threading.Event) -> None:
        failures, is_tidy = 0, False
        while not stop.is_set():
            try:
                if not is_tidy:
                    self._renew_shape(stop)
                    is_tidy = True
                if not stop.wait(CHECK_SECONDS) and self._is_due():
                    self._rebuild("may have events that the log has lost", stop)
                failures = 0
            except NewerShape:
                break
            except (RebuildFailed, DependencyDown, KafkaException, StoreBroken) as error:
                if not stop.is_set():
                    fault = "may still have events that the log has lost" if is_tidy else "still has an older shape"
                    log.error("the projection %s: %s", fault, error, exc_info=isinstance(error, StoreBroken))
                stop.wait(RETRY_SECONDS[min(failures, len(RETRY_SECONDS) - 1)])
                failures += 1
        stop.wait()  # A worker's component must not return before the worker stops.

    def _renew_shape(self, stop: threading.Event) -> None:
        self._store.adopt()
        if self._store.is_current():
            self._remove_leftover_generations()
        else:
            self._rebuild("has an older shape", stop)

    def _is_due(self) -> bool:
        """Return whether a log went back and is complete now. The publishers report a fault that keeps it incomplete."""
        with suppress(DependencyDown):  # The consumer already reports outages.
            doubt = self._store.doubt()
            return doubt is not None and not _unanswered(self._projection.topics, doubt)
        return False

    def _rebuild(self, fault: str, stop: threading.Event) -> None:
        self._store.adopt()  # A generation of a newer release must not be replaced.
        log.info("rebuilding the projection, which %s", fault)
        result = rebuild(self._bootstrap_servers, self._projection.topics, self._store, self._projection.into, stop)
        log.info("rebuilt the projection from %d records", result.records)

    def _remove_leftover_generations(self) -> None:
        """Remove generations that a killed process has left behind."""
        with self._store.rebuild_lock(LOCK_SECONDS) as lock:
            if lock is not None:
                self._store.clear_others(lock)


def make_renewal() -> Renewal:
    return Renewal(settings.KAFKA_BOOTSTRAP_SERVERS, configured_projection(), live_store())
