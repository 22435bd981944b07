"""Merges the state batches of a share partition's snapshot and updates, as Kafka's ``PersisterStateBatchCombiner`` does.

The order of the batches does not matter, so a repeated or late write undoes nothing.
"""

from collections.abc import Iterable
from heapq import heappop, heappush

from tinykraft.share.ports import COMPLETE_COUNT_MAX, StoredBatch
from tinykraft.share.spans import AVAILABLE


def count_finished(batches: Iterable[StoredBatch]) -> int:
    """Count the acknowledged and archived offsets in disjoint batches, capped at what can be stored."""
    return min(sum(last - first + 1 for first, last, state, _ in batches if state != AVAILABLE), COMPLETE_COUNT_MAX)


def merge(batches: Iterable[StoredBatch], start_offset: int) -> list[StoredBatch]:
    """Return sorted, disjoint batches from `start_offset` on, with equal neighbours joined.

    Each offset gets the highest delivery count that a batch has for it, and with that count the highest state. Unlike in Kafka, a
    finished record stays finished, since a leader that has reloaded may count from less than its own write still in flight.
    """
    ahead = sorted((stored for stored in batches if stored.last_offset >= start_offset), reverse=True)
    merged: list[StoredBatch] = []
    # A heap of the batches that begin at `offset` or before it; the one that wins is first.
    begun: list[tuple[bool, int, int, StoredBatch]] = []
    offset = start_offset
    while ahead or begun:
        if not begun:
            offset = max(offset, ahead[-1].first_offset)
        while ahead and ahead[-1].first_offset <= offset:
            batch = ahead.pop()
            heappush(begun, (batch.delivery_state == AVAILABLE, -batch.delivery_count, -batch.delivery_state, batch))
        _, last, state, count = begun[0][-1]
        if last < offset:
            heappop(begun)
            continue
        if ahead:
            last = min(last, ahead[-1].first_offset - 1)
        if merged and merged[-1][1:] == (offset - 1, state, count):
            offset = merged.pop().first_offset
        merged.append(StoredBatch(offset, last, state, count))
        offset = last + 1
    return merged
