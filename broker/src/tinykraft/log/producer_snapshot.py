"""Encodes and decodes `<offset>.snapshot`, a partition's producer state at an offset, in Kafka's ``ProducerSnapshot`` format.

The state lets a broker detect duplicates of idempotent producers. The file holds only the last batch of each producer. A damaged
file decodes to None, which is safe: an older snapshot and the batches after it give the same state. The `*_in_steps` generators
yield so that the event loop can run meanwhile.
"""

import struct
from collections.abc import Mapping

from tinykraft_wire.record.batch import NO_SEQUENCE
from tinykraft_wire.record.crc import crc32c

from tinykraft.clock.slices import Steps, finish
from tinykraft.log.producer_state import NO_OFFSET, PRODUCERS_PER_STEP, ProducedBatch, ProducerEntry, ProducerState

VERSION = 1
_START = struct.Struct(">hI")  # Version, and the CRC-32C of the rest of the file.
_COUNT = struct.Struct(">i")  # The number of entries.
# producer id, epoch, last sequence, last offset, offset delta, timestamp, coordinator epoch, first offset of the transaction
_ENTRY = struct.Struct(">qhiqiqiq")


def encode(state: ProducerState) -> bytes:
    return finish(encode_in_steps(dict(state.items())))


def encode_in_steps(producers: Mapping[int, ProducerEntry]) -> Steps[bytes]:
    """Encode a snapshot in steps. `producers` must not change between them, which `ProducerState.frozen` ensures."""
    body = bytearray(_COUNT.pack(len(producers)))
    for number, (producer_id, entry) in enumerate(producers.items(), start=1):
        if number % PRODUCERS_PER_STEP == 0:
            yield
        last = entry.batches[-1] if entry.batches else ProducedBatch(NO_SEQUENCE, NO_OFFSET, 0, entry.last_timestamp)
        body += _ENTRY.pack(
            producer_id,
            entry.epoch,
            last.last_sequence,
            last.last_offset,
            last.offset_delta,
            entry.last_timestamp,
            entry.coordinator_epoch,
            entry.txn_first_offset,
        )
    return _START.pack(VERSION, crc32c(body)) + bytes(body)


def decode(data: bytes) -> ProducerState | None:
    """Return the state in a snapshot file, or None if the file is incomplete, damaged or of another version."""
    return finish(decode_in_steps(data))


def decode_in_steps(data: bytes) -> Steps[ProducerState | None]:
    if len(data) < _START.size + _COUNT.size:
        return None
    version, crc = _START.unpack_from(data)
    body = memoryview(data)[_START.size :]
    count = _COUNT.unpack_from(body)[0]
    if version != VERSION or len(body) != _COUNT.size + count * _ENTRY.size or crc32c(body) != crc:
        return None
    state = ProducerState()
    for producer_id, epoch, sequence, offset, delta, timestamp, coordinator_epoch, txn_first in _ENTRY.iter_unpack(
        body[_COUNT.size :]
    ):
        entry = ProducerEntry(epoch, last_timestamp=timestamp, coordinator_epoch=coordinator_epoch, txn_first_offset=txn_first)
        if offset >= 0:  # A producer that is known only from a transaction marker has no batch.
            entry.batches.append(ProducedBatch(sequence, offset, delta, timestamp))
        state.add(producer_id, entry)
        if len(state) % PRODUCERS_PER_STEP == 0:
            yield
    return state
