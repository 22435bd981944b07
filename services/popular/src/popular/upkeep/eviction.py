"""Evicts expired articles when Valkey is nearly full, without waiting for the hourly job `tasks.prune`.

A rebuild or an import brings in articles that are too old for every list, and those must not crowd out the others.
"""

import time

from django.utils import timezone
from servicekit.projections.eviction import EvictingStore, Evictor

from popular import projection, ranking

SCAN_COUNT = 1000
# A pass scans all keys of Valkey. If it has found nothing, the next one waits at least REST_SECONDS, and REST_FACTOR times as
# long as the pass took.
REST_SECONDS, REST_FACTOR = 2.0, 10


class Expired:
    """The eviction policy (see `servicekit.projections.eviction.Policy`). `evict` scans a batch, and returns whether to go on."""

    def __init__(self) -> None:
        # The generations (complete copies of the data) that this pass has yet to scan, and its cursor in the last of them.
        self._unscanned: list[EvictingStore] = []
        self._cursor: str | None = None
        self._next_pass_at = 0.0
        self._pass_seconds, self._pass_evictions = 0.0, 0  # The totals of the current pass.

    def evict(self, store: EvictingStore) -> bool:
        start_time = time.monotonic()
        if not self._unscanned and start_time >= self._next_pass_at:
            self._unscanned, self._pass_seconds, self._pass_evictions = store.generations(), 0.0, 0
        if not self._unscanned:
            return False
        ids, self._cursor = self._unscanned[-1].scan(projection.ARTICLE, self._cursor, SCAN_COUNT)
        generation = self._unscanned.pop() if self._cursor is None else self._unscanned[-1]  # No cursor: this was its last batch.
        self._pass_evictions += _evict(generation, ids)
        self._pass_seconds += time.monotonic() - start_time
        self._next_pass_at = 0 if self._pass_evictions else start_time + max(REST_SECONDS, REST_FACTOR * self._pass_seconds)
        return True

    def refresh(self, store: EvictingStore) -> bool:
        """Do not reload evicted articles, because no event brings an expired one back into a list."""
        return False


def _evict(store: EvictingStore, ids: list[str]) -> int:
    now = timezone.now()
    expired_ids = [article_id for article_id in ids if projection.is_expired(article_id, now)]
    return store.evict(projection.ARTICLE, expired_ids, can_go=lambda document: True, change=ranking.change)


def make_evictor() -> Evictor:
    return Evictor(Expired())
