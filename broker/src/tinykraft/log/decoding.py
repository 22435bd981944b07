"""The bounds of decoding clients' records: how many in one step (`clock.slices`), and for how many requests at a time.

A batch of one megabyte has ten thousand records, and a compressed one may have millions. Not done: decompressing in steps.
"""

from collections.abc import Iterable, Iterator

from tinykraft_wire.record.records import Record

# Records that take less than a millisecond. A record header costs about as much as a record, so it counts as one.
RECORDS_PER_STEP = 100
# Requests that decode records at the same time. Each holds one decompressed batch in memory.
DECODING_REQUESTS_MAX = 4


def paced(records: Iterable[Record]) -> Iterator[tuple[Record, bool]]:
    """Each record, and whether it ends a step."""
    cost = 0
    for record in records:
        cost += 1 + len(record.headers)
        yield record, cost >= RECORDS_PER_STEP
        if cost >= RECORDS_PER_STEP:
            cost = 0
