"""Joins the batches of a share partition's snapshot and updates. Source: ``PersisterStateBatchCombiner``.

Invariant: the order of the batches does not matter, so a write that is repeated or comes late takes nothing back.
"""

from collections.abc import Iterable
from heapq import heappop, heappush

from tinykraft.share.ports import COMPLETE_COUNT_MAX, StoredBatch
from tinykraft.share.spans import AVAILABLE


def count_finished(batches: Iterable[StoredBatch]) -> int:
    """How many offsets are acknowledged or archived, as far as the stored count goes. The batches do not overlap."""
    return min(sum(last - first + 1 for first, last, state, _ in batches if state != AVAILABLE), COMPLETE_COUNT_MAX)


def merge(batches: Iterable[StoredBatch], start_offset: int) -> list[StoredBatch]:
    """Sorted batches from `start_offset` on, in which no two overlap and equal neighbours are one.

    Each offset gets the highest delivery count that a batch has for it, and with that count the highest state. Unlike in Kafka,
    what is finished stays so: a leader that has loaded again may count from less than a write of its own that is still under way.
    """
    ahead = sorted((one for one in batches if one.last_offset >= start_offset), reverse=True)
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
