"""Builds and reads Kafka's transaction markers: the control batches that commit or abort a transaction in one partition."""

from typing import NamedTuple

from tinykraft_wire.protocol.codec import MalformedMessage, decode_prefix, encode
from tinykraft_wire.protocol.messages.transaction_records import EndTxnMarker
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.builder import ControlType, build_control_batch, control_type
from tinykraft_wire.record.records import InvalidRecord, iter_records

_VERSION = b"\x00\x00"  # The two-byte version that precedes a marker's value.


class Marker(NamedTuple):
    """The outcome of a transaction, and its coordinator's epoch. The producer id and epoch are in the batch's header."""

    committed: bool
    coordinator_epoch: int


def build_marker(
    producer_id: int, producer_epoch: int, *, committed: bool, coordinator_epoch: int, timestamp: int, base_offset: int = 0
) -> bytes:
    return build_control_batch(
        ControlType.COMMIT if committed else ControlType.ABORT,
        b"".join([_VERSION, *encode(EndTxnMarker(coordinator_epoch=coordinator_epoch), 0)]),
        timestamp,
        base_offset=base_offset,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        transactional=True,
    )


def read_marker(batch: Buffer, header: BatchHeader) -> Marker | None:
    """Return the marker in a batch, or None for any other batch and for a marker that compaction has emptied."""
    record = next(iter_records(batch, header), None) if header.is_control else None
    if record is None or (kind := control_type(record.key)) not in (ControlType.ABORT, ControlType.COMMIT):
        return None
    try:
        # As in Kafka, a later version is read as far as it is known.
        value, _ = decode_prefix(EndTxnMarker, 0, record.value or b"", len(_VERSION))
    except MalformedMessage as error:
        raise InvalidRecord(f"the transaction marker at offset {header.base_offset} cannot be read: {error}") from error
    return Marker(kind == ControlType.COMMIT, value.coordinator_epoch)
