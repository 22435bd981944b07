"""Reads the log for a share fetch: first the headers of the batches, and then the bytes of those whose records were acquired.

A member of a share group "acquires" records by locking them; offsets with nothing to deliver are "archived" (skipped for good).
No more headers are read than the fetch can use, and the records stay in their file until they are sent. With read_committed the
broker drops aborted batches, since a share consumer is not told of them. Transaction markers are never acquired, so their offsets
are archived as gaps. Apache Kafka delivers them like records, but librdkafka does not acknowledge a response that has only
markers, which stalls the partition. Source: ``DelayedShareFetch``, ``ShareFetchUtils``.
"""

import sys
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import NamedTuple

from tinykraft_wire.protocol.messages.share_fetch import AcquiredRecords
from tinykraft_wire.record.batch import BatchHeader

from tinykraft.log.file_slice import Batches, FileSlice
from tinykraft.log.transactions import AbortedTransaction
from tinykraft.replication.partition import Partition
from tinykraft.share.partition import Found


class Read(NamedTuple):
    """The batches from an offset to the end of their segment, with the offsets of those whose headers were read."""

    found: Found  # the offset ranges of the batches that have records to deliver
    batches: Batches  # the raw bytes, in memory or as a range of a file
    # For each batch whose header was read: its first offset, and its byte position in `batches`. An extra position marks the end.
    base_offsets: list[int]
    positions: list[int]
    # For `strict_records`: the position of the size limit, if that lies within the second batch.
    cut_position: int = 0

    def records(self, acquired: Sequence[AcquiredRecords]) -> list[Batches]:
        """Return the bytes of the whole batches that hold the acquired offsets."""
        parts: list[tuple[int, int]] = []
        for offsets in acquired:
            begin = self.positions[bisect_right(self.base_offsets, offsets.first_offset) - 1]
            end = self.positions[bisect_right(self.base_offsets, offsets.last_offset)]
            if parts and begin <= parts[-1][1]:  # merge with the previous byte range, which it touches or overlaps
                begin, _ = parts.pop()
            parts.append((begin, end))
        return [self._part(begin, end) for begin, end in parts]

    def strict_records(self, acquired: Sequence[AcquiredRecords]) -> list[Batches]:
        """Return the bytes that Kafka sends: also the batches between acquired ones, and a cut batch after a single whole one."""
        begin = self.positions[bisect_right(self.base_offsets, acquired[0].first_offset) - 1]
        end = self.positions[bisect_right(self.base_offsets, acquired[-1].last_offset)]
        return [self._part(begin, max(end, self.cut_position))]

    def _part(self, begin: int, end: int) -> Batches:
        return self.batches.part(begin, end) if isinstance(self.batches, FileSlice) else self.batches[begin:end]


def read_log(
    partition: Partition,
    offsets: range,
    max_bytes: int,
    max_batches: int,
    *,
    at_least_one: bool,
    read_committed: bool,
    is_strict: bool = False,
) -> Read | None:
    """Read the batches that hold `offsets`, or the next batch if none does. Return None if none is visible or small enough."""
    read = partition.read_stable if read_committed else partition.read
    fitting = read(offsets.start, max_bytes, at_least_one=False) if is_strict else None
    # Slice to the end of the segment, since a byte limit would need an index lookup.
    batches = read(offsets.start, sys.maxsize, at_least_one=True)  # raises KafkaError on failure
    if batches is None:
        return None
    headers = partition.log.headers_in_slice(batches, offsets.stop, max_bytes, max_batches)
    if headers[0].size > max_bytes and not at_least_one:
        return None
    last = headers[-1].last_offset
    with_records = [header for header in headers if header.records_count and not header.is_control]
    if read_committed and (aborted := partition.log.aborted_among(range(headers[0].base_offset, last + 1))):
        with_records = _without_aborted(with_records, aborted)
    firsts, lasts = [header.base_offset for header in with_records], [header.last_offset for header in with_records]
    positions = list(accumulate((header.size for header in headers), initial=0))
    base_offsets = [header.base_offset for header in headers]
    only_one_fits = fitting is not None and len(fitting) == headers[0].size
    cut_position = min(max_bytes, len(batches)) if only_one_fits else 0
    return Read(Found(offsets.start, last, firsts, lasts), batches, base_offsets, positions, cut_position)


def _without_aborted(headers: list[BatchHeader], aborted: Sequence[AbortedTransaction]) -> list[BatchHeader]:
    """Drop the headers of aborted batches. `aborted` must be in the order of the markers."""
    by_producer: dict[int, list[AbortedTransaction]] = {}
    for transaction in aborted:
        by_producer.setdefault(transaction.producer_id, []).append(transaction)

    def is_aborted(header: BatchHeader) -> bool:
        own = by_producer.get(header.producer_id, [])
        # Find the producer's first abort marker at or after the batch. The batch is aborted if that transaction began by then.
        following = bisect_left(own, header.base_offset, key=lambda transaction: transaction.last_offset)
        return following < len(own) and own[following].first_offset <= header.base_offset

    return [header for header in headers if not (header.is_transactional and is_aborted(header))]
