"""Merges the state batches of a share partition's snapshot and updates, as Kafka's ``PersisterStateBatchCombiner`` does.

A state batch (`StoredBatch`) is a range of offsets with its delivery state in a share group and its delivery count. A record is
finished when it is acknowledged or archived. The order of the batches does not matter, so a repeated or late write undoes
nothing.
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
    finished state beats any count: a leader that reloads the state while its own write is in flight may write lower counts later.
    """
    ahead = sorted((stored for stored in batches if stored.last_offset >= start_offset), reverse=True)
    merged: list[StoredBatch] = []
    # Sweep over the offsets, popping batches from the end of `ahead` into this heap as they begin. The winning batch is on top.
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
        if ahead:  # the next batch to begin may win from its first offset on
            last = min(last, ahead[-1].first_offset - 1)
        if merged and merged[-1][1:] == (offset - 1, state, count):  # adjacent, with the same state and count: join them
            offset = merged.pop().first_offset
        merged.append(StoredBatch(offset, last, state, count))
        offset = last + 1
    return merged
