"""Builds a batch from the records that compaction keeps of another one, by copying their bytes.

The new batch has the old one's offsets, producer and codec. It also keeps the base timestamp, so the records' deltas stay valid.
A delete horizon is stored as the base timestamp (KIP-534), so setting or removing one encodes each delta again.
"""

from typing import TYPE_CHECKING

from tinykraft_wire.record.batch import DELETE_HORIZON_FLAG, HEADER_SIZE, LOG_OVERHEAD, NO_TIMESTAMP, BatchHeader, stamp
from tinykraft_wire.record.compression import LZ4, compress_in_parts
from tinykraft_wire.record.varint import write_varint

from tinykraft.clock.slices import Steps
from tinykraft.log.record_scan import TIMESTAMP_MIN, list_records, timestamp_of

if TYPE_CHECKING:
    from tinykraft.log.record_walk import WalkedRecord

# Kafka's cleaner also uses lz4's fast mode. Our library's default level takes six times as long.
LZ4_FAST_LEVEL = 1


class FilteredBatch:
    """Collects some of the records of the batch with this `header`."""

    def __init__(self, header: BatchHeader) -> None:
        self.count = 0
        self.has_tombstones = False
        self._header = header
        self._payload = bytearray()
        self._first_timestamp_delta = 0
        self._max_timestamp_delta = TIMESTAMP_MIN

    def add(self, payload: bytes | memoryview, records: list["WalkedRecord"]) -> None:
        """Copy these records from the original batch's decompressed payload."""
        if records and not self.count:
            self._first_timestamp_delta = records[0].timestamp_delta
        self.count += len(records)
        for record in records:
            self._payload += payload[record.start : record.end]
            if record.is_tombstone:
                self.has_tombstones = True
            if record.timestamp_delta > self._max_timestamp_delta:  # noqa: PLR1730 - A call of `max` takes much longer.
                self._max_timestamp_delta = record.timestamp_delta

    def build(self, delete_horizon_ms: int | None) -> Steps[bytes]:
        """Return the batch, which must have a record, with this delete horizon or with none."""
        header = self._header._replace(records_count=self.count, attributes=self._header.attributes & ~DELETE_HORIZON_FLAG)
        max_timestamp = max(timestamp_of(header, self._max_timestamp_delta), NO_TIMESTAMP)
        payload = self._payload
        base_timestamp = self._base_timestamp(delete_horizon_ms)
        if base_timestamp != header.base_timestamp:
            payload = yield from _with_base_timestamp(memoryview(payload), header, base_timestamp)
            header = header._replace(base_timestamp=base_timestamp)
        if delete_horizon_ms is not None:
            header = header._replace(attributes=header.attributes | DELETE_HORIZON_FLAG)
        batch = yield from _compressed(payload, header.codec, LZ4_FAST_LEVEL if header.codec == LZ4 else None)
        if header.codec == LZ4 and len(batch) > self._header.size:  # The producer compressed it better.
            batch = yield from _compressed(payload, LZ4, None)
        header = header._replace(batch_length=len(batch) - LOG_OVERHEAD)
        _, parts = stamp(batch, header, timestamp_type=header.timestamp_type, max_timestamp=max_timestamp)
        return b"".join(parts)

    def _base_timestamp(self, delete_horizon_ms: int | None) -> int:
        if delete_horizon_ms is not None:
            return delete_horizon_ms
        if self._header.delete_horizon_ms is None:
            return self._header.base_timestamp
        # Without its horizon, the batch equals the other replicas' again. A delta from a negative base could exceed 64 bits.
        return max(timestamp_of(self._header, self._first_timestamp_delta), 0)


def _compressed(payload: bytearray, codec: int, level: int | None) -> Steps[bytearray]:
    """Return room for a batch's header, followed by the compressed payload."""
    batch = bytearray(HEADER_SIZE)
    for step, part in enumerate(compress_in_parts(codec, payload, level)):
        if step:
            yield
        batch += part
    return batch


def _with_base_timestamp(payload: memoryview, header: BatchHeader, base_timestamp: int) -> Steps[bytearray]:
    """Return the same records with timestamp deltas from another base."""
    result = bytearray()
    old_delta = None
    first_fields = bytearray()  # The attributes and the new delta. Consecutive records usually have the same.
    for step, records in enumerate(list_records(payload, header)):
        if step:
            yield
        for record in records:
            if record.timestamp_delta != old_delta:
                old_delta = record.timestamp_delta
                # A negative timestamp can be too far from the latest possible horizon for 64 bits.
                new_delta = max(timestamp_of(header, old_delta) - base_timestamp, TIMESTAMP_MIN)
                first_fields = bytearray(1)
                write_varint(first_fields, new_delta)
            other_fields = payload[record.after_timestamp : record.end]
            write_varint(result, len(first_fields) + len(other_fields))
            result += first_fields
            result += other_fields
    return result
