"""Finds the first record at or after a timestamp, as Kafka's ``UnifiedLog.fetchOffsetByTimestamp`` does.

The batch is read at once, and decoded in steps (docs/adr/0035). `reader` chooses the segments in which to search.
"""

from collections.abc import Iterable
from typing import NamedTuple

from tinykraft_wire.record.batch import BatchHeader

from tinykraft.clock.slices import Steps
from tinykraft.log.decoding import decompressed
from tinykraft.log.record_scan import list_records, timestamp_of
from tinykraft.log.segment import Segment


class TimestampOffset(NamedTuple):
    timestamp: int
    offset: int
    leader_epoch: int


# A generator that decodes batches which are already read, yielding to the event loop, and returns the record that it finds.
Search = Steps[TimestampOffset | None]


def search(segments: Iterable[Segment], timestamp: int, offsets: range) -> Search:
    """Read the batch that should have the first record in `offsets` at or after `timestamp`, and return the search in it.

    If the log starts inside that batch, its matching records may all be deleted, so the next candidate is read as well.
    """
    batches = []
    for header, batch in (found for segment in segments for found in segment.batches_since(timestamp, offsets.start)):
        batches.append((header, batch))
        if header.base_offset >= offsets.start:
            break
    return _first_record(batches, timestamp, offsets)


def _first_record(batches: list[tuple[BatchHeader, bytes]], timestamp: int, offsets: range) -> Search:
    """Decode the batches in steps, and return the first record in `offsets` at or after `timestamp`, or None."""
    for header, batch in batches:
        payload = yield from decompressed(batch, header)
        for step, records in enumerate(list_records(payload, header)):
            if step:
                yield
            for record in records:
                record_timestamp = timestamp_of(header, record.timestamp_delta)
                offset = header.base_offset + record.offset_delta
                if record_timestamp >= timestamp and offset >= offsets.start:
                    # Only the match is compared with the end, because a client can store records with wrong offsets before it.
                    if offset >= offsets.stop:
                        return None
                    return TimestampOffset(record_timestamp, offset, header.partition_leader_epoch)
        if header.base_offset in offsets and header.last_offset in offsets:
            # The client overstated the max timestamp (docs/broker.md). A consumer that starts here misses nothing.
            return TimestampOffset(header.max_timestamp, header.last_offset, header.partition_leader_epoch)
    return None
