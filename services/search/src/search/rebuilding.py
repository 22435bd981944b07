"""`manage.py rebuild`: builds a new search index from Kafka's whole log, and swaps it in. It fails if the log is incomplete.

The live index is searched and updated meanwhile. After the swap, the consumer finds the new index's offsets and continues there.
LIVE, NEXT and FORMER are sets of tables: the index in use, the one being built, and the replaced one until it is dropped.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from django.conf import settings
from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.marks import REMEDY
from servicekit.consuming.positions import Progress, Step
from servicekit.consuming.rebuild import Filling, RebuildFailed, Rebuilt, require_complete
from servicekit.consuming.runner import BATCH
from servicekit.consuming.topics import Topics
from servicekit.envelope import NewerVersion
from servicekit.inbox.outages import guarded
from servicekit.projections.rebuild import WAIT_SECONDS

from search.indexing import Indexing
from search.positions import IndexPositions, now_ms
from search.tables import FORMER, LIVE, NEXT, TOPICS

POLL_SECONDS = 0.5
# Each catch-up pass reads what was written during the previous one. After the last pass, the consumer reads the rest.
PASSES_MAX = 5


@contextmanager
def rebuild_lock(wait_seconds: float) -> Iterator[None]:
    """Hold the rebuild lock. Leftover tables of a rebuild are dropped before and after the block.

    Raises RebuildFailed if another rebuild holds it for longer than `wait_seconds`, and DependencyDown if the database is down.
    """
    deadline = time.monotonic() + wait_seconds
    while True:
        with guarded(), NEXT.engine.claimed() as is_acquired:  # `claimed` tries to take a lock that all processes share.
            if is_acquired:
                _clear()
                try:
                    yield
                finally:
                    _clear()
                return
        if time.monotonic() >= deadline:
            raise RebuildFailed("another rebuild is running")
        time.sleep(POLL_SECONDS)


def _clear() -> None:
    NEXT.remove()
    FORMER.remove()


def rebuild(*, is_republished: bool, progress: Callable[[int, int], None]) -> Rebuilt:
    """Build and swap the index. `is_republished`: all data was just sent to Kafka again, so the old offsets are not checked."""
    with rebuild_lock(WAIT_SECONDS if is_republished else 0):
        with NEXT.engine.writing():
            NEXT.create()
        try:
            result = _fill(progress, None if is_republished else IndexPositions(LIVE))
        except (TopicMissing, NewerVersion) as error:
            raise RebuildFailed(str(error)) from error
        with LIVE.engine.writing():
            LIVE.rename(FORMER)
            NEXT.rename(LIVE)
    return result


def _require_no_doubt(live: IndexPositions | None) -> None:
    if live is not None and live.doubt():
        cause = "the log has changed, and the workers of article and comment have not yet found it complete"
        raise RebuildFailed(f"{cause}. If they run and this lasts, {REMEDY}")


def _fill(progress: Callable[[int, int], None], live: IndexPositions | None) -> Rebuilt:
    """Read the log into NEXT, and store the offsets reached. Fail if the log lacks data, or ends before `live`'s offsets."""
    servers, indexing = settings.KAFKA_BOOTSTRAP_SERVERS, Indexing(NEXT)
    # The topic ids are fetched first, so that the consumer notices if a topic is replaced during the rebuild.
    topics = Topics(servers, "rebuild").describe(TOPICS)
    filling = Filling(indexing, progress)  # Reads without a consumer group. Its `coverages` say which partitions are complete.
    _require_no_doubt(live)
    result = filling.run(servers, TOPICS)
    require_complete(servers, filling.coverages, live)
    _require_no_doubt(live)  # An index that has started over meanwhile has lost the offsets that were just checked.
    for _ in range(PASSES_MAX):
        began_ms, records_before = now_ms(), result.records
        result = filling.run(servers, TOPICS)
        if result.records - records_before < BATCH:  # Less than one batch of the consumer was new, so the index has caught up.
            break
    positions = indexing.store.begin(filling.coverages)  # The offset reached in each partition.
    for partition, offset in positions.items():
        indexing.store.bind(Step(*partition, offset, offset), topics[partition[0]].id)  # Stores the topic id; the offset stays.
    ends = {partition: Progress(offset, offset, is_at_end=True) for partition, offset in positions.items()}
    indexing.store.note_progress(ends, began_ms)  # Records that the index had no lag when the last pass began.
    return result
