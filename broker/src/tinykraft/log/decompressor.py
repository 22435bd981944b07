"""Decompresses large batches on a thread, because a codec cannot pause. The codecs release the GIL while they work.

The caller polls from a generator (`Steps`) that yields to the event loop, so the thread's speed affects only how often it yields.
The process has one such thread, and `decoding` limits how many batches wait for it.
"""

import mmap
from concurrent.futures import ThreadPoolExecutor, wait

from tinykraft_wire.record.compression import DECOMPRESSED_BYTES_MAX, Buffer, decompress_into

from tinykraft.clock.slices import Steps

STEP_SECONDS = 0.001  # The longest that one poll blocks the event loop.
_thread = ThreadPoolExecutor(1, "decompress")


def decompress_aside(codec: int, data: Buffer) -> Steps[memoryview]:
    """Decompress `data` on the thread, yielding until it is done. Errors of the codec are raised here."""
    job = _thread.submit(_decompress, codec, data)
    try:
        yield
        while not wait([job], STEP_SECONDS).done:
            yield
        return job.result()
    finally:
        job.cancel()
        # The job refers to its error, whose traceback refers to this frame: the cycle would keep the records in memory.
        del job


def _decompress(codec: int, data: Buffer) -> memoryview:
    # Unlike a bytearray, an anonymous map is not cleared under the GIL, and takes memory only where it is written.
    out = memoryview(mmap.mmap(-1, DECOMPRESSED_BYTES_MAX, access=mmap.ACCESS_COPY))
    return out[: decompress_into(codec, data, out)]
