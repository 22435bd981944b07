"""Keeps the pauses of Python's garbage collector short in a broker with thousands of partitions.

A full collection visits every object, which takes 140 ms with 5,000 partitions. So in a large heap, its survivors are frozen
(`gc.freeze`) and not visited again. Reference counting still frees them, but frozen cycles need a thaw: `gc.unfreeze` and a
collection of everything. A thaw happens when the heap reaches `THAW_BLOCKS_MIN` and has doubled since the last thaw. It takes
half a second with a million committed offsets, so growth that is explained by live data (`stored_blocks`) does not trigger it
(docs/adr/0073).
"""

import gc
import sys
from collections.abc import Callable

from tinykraft.server.services import BrokerServices

OLDEST_GENERATION = 2
# A full collection runs after this many of the middle generation, instead of Python's 10, so that it finds fewer new objects.
OLDEST_THRESHOLD = 3
# The heap sizes from which to freeze and to thaw, as counted by `sys.getallocatedblocks`.
FREEZE_BLOCKS_MIN = 250_000
THAW_BLOCKS_MIN = 2_500_000
# Upper estimates: for an offset, a group or a transactional id; and for a producer with its last five batches.
BLOCKS_PER_ITEM, BLOCKS_PER_PRODUCER = 12, 36


def stored_blocks(services: BrokerServices) -> int:
    """Estimate the allocator blocks of a broker's stored data. A collection can start on any thread, so this reads copies."""
    items = sum(coordinator.shard.stored_items for coordinator in services.groups.runtime.all_machines())
    items += sum(shard.stored_items for shard in services.transactions.runtime.all_machines())
    producers = sum(log.producer_count for log in list(services.logs.logs.values()))
    return BLOCKS_PER_ITEM * items + BLOCKS_PER_PRODUCER * producers


class Freezer:
    """A callback for `gc.callbacks` that keeps the pauses of the garbage collector short."""

    def __init__(self) -> None:
        self.stored_blocks: Callable[[], int] = lambda: 0  # Set when the broker serves.
        self._thaw_at_blocks = THAW_BLOCKS_MIN
        # The peak of `stored_blocks` since the last thaw. The peak counts, because data that is dropped is freed only gradually.
        self._explained_blocks = 0
        self._thawed = False

    def __call__(self, phase: str, info: dict[str, int]) -> None:
        if info["generation"] != OLDEST_GENERATION:
            return
        blocks = sys.getallocatedblocks()
        if phase == "start":  # Python calls this before ("start") and after ("stop") each collection.
            if blocks >= self._thaw_at_blocks + self._explained_blocks:
                self._explained_blocks = max(self._explained_blocks, self.stored_blocks())
            self._thawed = blocks >= self._thaw_at_blocks + self._explained_blocks
            if self._thawed:
                gc.unfreeze()
            return
        if self._thawed:
            self._thaw_at_blocks = max(THAW_BLOCKS_MIN, 2 * blocks)
            self._explained_blocks = 0
        if self._thawed or blocks >= FREEZE_BLOCKS_MIN:
            gc.freeze()
