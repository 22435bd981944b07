"""Reads the log for a share fetch: which batches there are, and afterwards the bytes of those whose records were acquired.

Only headers are read, and no more of them than the fetch can use; the records stay in their file until they are sent. With
read_committed the broker leaves out aborted batches, since a share consumer is not told of them. Transaction markers are never
acquired, so their offsets are archived as gaps. Apache Kafka gives them out like records, but librdkafka does not acknowledge a
response that has only markers, which stalls the partition. Source: ``DelayedShareFetch``, ``ShareFetchUtils``.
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
    """The batches from an offset to the end of their segment, and what is known of the first of them."""

    found: Found
    batches: Batches
    # For each batch that was looked at: its first offset, and where it begins among `batches`. One more position ends the last.
    base_offsets: list[int]
    positions: list[int]

    def records(self, acquired: Sequence[AcquiredRecords]) -> list[Batches]:
        """The whole batches that have these offsets."""
        parts: list[tuple[int, int]] = []
        for one in acquired:
            begin = self.positions[bisect_right(self.base_offsets, one.first_offset) - 1]
            end = self.positions[bisect_right(self.base_offsets, one.last_offset)]
            if parts and begin <= parts[-1][1]:
                begin, _ = parts.pop()
            parts.append((begin, end))
        whole = self.batches
        return [whole.part(begin, end) if isinstance(whole, FileSlice) else whole[begin:end] for begin, end in parts]


def read_log(
    partition: Partition, offsets: range, max_bytes: int, max_batches: int, *, at_least_one: bool, read_committed: bool
) -> Read | None:
    """The batches that have `offsets`, or else the next one.

    None when there is none that a consumer may see. Raises KafkaError if the log cannot be read there.
    """
    read = partition.read_stable if read_committed else partition.read
    # To the end of the segment: where fewer bytes end, the index would have to say.
    batches = read(offsets.start, sys.maxsize, at_least_one=True)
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
    return Read(Found(offsets.start, last, firsts, lasts), batches, base_offsets, positions)


def _without_aborted(headers: list[BatchHeader], aborted: Sequence[AbortedTransaction]) -> list[BatchHeader]:
    """`aborted` is in the order of the markers."""
    by_producer: dict[int, list[AbortedTransaction]] = {}
    for one in aborted:
        by_producer.setdefault(one.producer_id, []).append(one)

    def is_aborted(header: BatchHeader) -> bool:
        own = by_producer.get(header.producer_id, [])
        following = bisect_left(own, header.base_offset, key=lambda one: one.last_offset)
        return following < len(own) and own[following].first_offset <= header.base_offset

    return [header for header in headers if not (header.is_transactional and is_aborted(header))]
