"""Decompresses a large batch on a thread, because the codecs cannot pause. They release the interpreter lock meanwhile.

Whoever needs the records waits in steps (`clock.slices`). Only the number of these steps depends on the thread, not their result.
Bound: one thread for the process; the callers bound how many batches wait for it (`decoding`).
"""

import mmap
from concurrent.futures import ThreadPoolExecutor, wait

from tinykraft_wire.record.compression import DECOMPRESSED_BYTES_MAX, Buffer, decompress_into

from tinykraft.clock.slices import Steps

STEP_SECONDS = 0.001
_thread = ThreadPoolExecutor(1, "decompress")


def decompress_aside(codec: int, data: Buffer) -> Steps[memoryview]:
    """As `decompress`."""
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
    # Unlike a bytearray, a map need not be cleared, which would hold the lock, and takes memory only where it is written to.
    out = memoryview(mmap.mmap(-1, DECOMPRESSED_BYTES_MAX, flags=mmap.MAP_PRIVATE))
    return out[: decompress_into(codec, data, out)]
