"""Runs the loop of `record_walk` over a batch's decompressed records in short steps. All functions may raise InvalidRecord.

A step has the same records whether the loop is compiled or not, so that a simulation gives the same trace with both forms.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from tinykraft_wire.record.batch import LOG_APPEND_TIME_FLAG, BatchHeader
from tinykraft_wire.record.records import InvalidRecord

from tinykraft.clock.slices import Steps
from tinykraft.log.walk_loader import record_walk

if TYPE_CHECKING:
    from tinykraft.log.record_walk import RecordWalk, WalkedRecord

SCANNED_PER_STEP = 1000  # This many records, or record headers, take the interpreter about a millisecond.
LISTED_PER_STEP = 400  # Fewer if they are listed, because the caller then works on each.
TIMESTAMP_MIN = -(2**63)
TIMESTAMP_MAX = 2**63 - 1


class Scanned(NamedTuple):
    """Consecutive records, the first of which has the index `first` in its batch."""

    first: int
    timestamps: list[int]
    keyless: list[int]  # The indexes of the records without a key.
    is_numbered: bool  # Whether each record's offset delta is its index.


def timestamp_of(header: BatchHeader, timestamp_delta: int) -> int:
    """Return a record's timestamp. With LogAppendTime, all records have the one that the broker wrote into the header."""
    if header.attributes & LOG_APPEND_TIME_FLAG:
        return header.max_timestamp
    return header.base_timestamp + timestamp_delta


def walk_in_steps(data: bytes | memoryview, header: BatchHeader) -> Steps["RecordWalk"]:
    """Check all records without creating an object for any, and return the finished walk, which summarizes them."""
    walk = record_walk.RecordWalk(data, header.records_count)
    walk.advance(SCANNED_PER_STEP, None)
    while not walk.is_done:
        yield
        walk.advance(SCANNED_PER_STEP, None)
    return walk


def list_records(data: bytes | memoryview, header: BatchHeader) -> Iterator[list["WalkedRecord"]]:
    """Yield a batch's records, one step's worth at a time. No list is empty.

    The batch may have been stored unchecked. The records before a malformed one are still yielded.
    """
    walk = record_walk.RecordWalk(data, header.records_count)
    while not walk.is_done:
        records: list[WalkedRecord] = []
        problem = None
        try:
            walk.advance(LISTED_PER_STEP, records)
        except InvalidRecord as error:
            problem = error.message
        oldest = timestamp_of(header, walk.min_timestamp_delta)
        newest = timestamp_of(header, walk.max_timestamp_delta)
        if oldest < TIMESTAMP_MIN or newest > TIMESTAMP_MAX:
            problem = "a record's timestamp has more than 64 bits"
        elif records:
            yield records
        if problem is not None:
            raise InvalidRecord(f"in the batch at offset {header.base_offset}, {problem}")


def scan_records(data: bytes | memoryview, header: BatchHeader) -> Iterator[Scanned]:
    """Yield what a topic's rules ask about each record, one step's worth at a time."""
    walk = record_walk.RecordWalk(data, header.records_count)
    while not walk.is_done:
        first = walk.index
        records: list[WalkedRecord] = []
        walk.advance(SCANNED_PER_STEP, records)
        timestamps = [timestamp_of(header, record.timestamp_delta) for record in records]
        keyless = [index for index, record in enumerate(records, first) if record.key is None]
        is_numbered = all(record.offset_delta == index for index, record in enumerate(records, first))
        if records:
            yield Scanned(first, timestamps, keyless, is_numbered)
