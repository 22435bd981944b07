"""Keeps the pauses of Python's garbage collector short in a broker with thousands of partitions.

A full collection visits every object: 140 ms with 5,000 partitions. So in a large heap, what has survived one is frozen and not
visited again. Frozen objects are still freed when nothing refers to them. Only those in cycles wait for a collection of
everything, which comes when the heap has doubled since the last one. Bound: `THAW_BLOCKS_MIN`, or twice what was in use then.
"""

import gc
import sys

OLDEST_GENERATION = 2
# In blocks of Python's allocator.
FREEZE_BLOCKS_MIN = 250_000
THAW_BLOCKS_MIN = 2_500_000


class Freezer:
    """See the module. An entry for `gc.callbacks`."""

    def __init__(self) -> None:
        self._thaw_at_blocks = THAW_BLOCKS_MIN
        self._thawed = False

    def __call__(self, phase: str, info: dict[str, int]) -> None:
        if info["generation"] != OLDEST_GENERATION:
            return
        blocks = sys.getallocatedblocks()
        if phase == "start":
            self._thawed = blocks >= self._thaw_at_blocks
            if self._thawed:
                gc.unfreeze()
            return
        if self._thawed:
            self._thaw_at_blocks = max(THAW_BLOCKS_MIN, 2 * blocks)
        if self._thawed or blocks >= FREEZE_BLOCKS_MIN:
            gc.freeze()
