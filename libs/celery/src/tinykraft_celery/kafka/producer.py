"""An idempotent, synchronous Kafka producer: `send` returns when all in-sync replicas have the records, or raises.

Retries write no duplicates, because a batch is repeated with the same producer id and sequence number. Each thread borrows a
producer id from a pool for the duration of a send, so threads do not wait for each other.
"""

import os
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.protocol.types import UUID
from tinykraft_wire.record.batch import add_sequence
from tinykraft_wire.record.builder import RecordBatchBuilder
from tinykraft_wire.record.records import Header

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import Refused, Unavailable, check
from tinykraft_celery.kafka.configs import raise_size_limit
from tinykraft_celery.link import REQUEST_TIMEOUT_S
from tinykraft_celery.topics import RECORD_ROOM_BYTES, Topic, size_limit

BATCH_BYTES = 16 << 10  # Small, because a share consumer downloads a whole batch even if it acquires only one record.
RECORD_OVERHEAD_BYTES = 64
IDLE_IDENTITIES_MAX = 64
_UNKNOWN_PRODUCER_ERRORS = (
    ErrorCode.UNKNOWN_PRODUCER_ID,
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)


class Outgoing(NamedTuple):
    """A record to write. Without a value it is a tombstone."""

    key: bytes | None
    value: bytes | None = None
    headers: Sequence[Header] = ()

    @property
    def size(self) -> int:
        parts = (self.key, self.value, *(text for _, text in self.headers))
        return RECORD_OVERHEAD_BYTES + sum(len(part or b"") for part in parts)


@dataclass
class _Identity:
    """A producer id and epoch, with the next sequence number for each partition."""

    id: int
    epoch: int
    # A forked child must not continue its parent's sequences: the broker would drop its records as duplicates.
    process: int = field(default_factory=os.getpid)
    sequences: dict[tuple[UUID, int], int] = field(default_factory=dict)


@dataclass
class _Batch:
    topic: Topic
    records: list[Outgoing]
    # Both stay the same from one attempt to the next.
    identity: _Identity | None = None
    partition: int | None = None


class Producer:
    """Writes records with `acks=all`. It is thread-safe."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._idle: deque[_Identity] = deque(maxlen=IDLE_IDENTITIES_MAX)
        self._round_robin = count(os.getpid())  # Each process starts at a different partition.

    def send(self, topic: Topic, records: Sequence[Outgoing], seconds: float | None = None) -> None:
        """Write keyed records to partition 0, and others round robin. If this raises Unavailable, they may still be stored."""
        for batch in _batches(records):
            self._send_batch(_Batch(topic, batch), seconds)

    def _send_batch(self, batch: _Batch, seconds: float | None) -> None:
        self.cluster.persist(lambda: self._attempt(batch), seconds)
        # The id is reused only after a success, because after a failure the next sequence number is unknown.
        assert batch.identity is not None
        self._idle.append(batch.identity)

    def _attempt(self, batch: _Batch) -> None:
        placement = self.cluster.place(batch.topic)
        identity = batch.identity = batch.identity or self._borrow_identity()
        if batch.partition is None or batch.partition >= len(placement.leaders):
            batch.partition = 0 if batch.records[0].key is not None else self._next_partition(placement)
        sequence = identity.sequences.get((placement.id, batch.partition), 0)
        builder = RecordBatchBuilder(producer_id=identity.id, producer_epoch=identity.epoch, base_sequence=sequence)
        now_ms = int(time.time() * 1000)
        for record in batch.records:
            builder.append(now_ms, *record)
        data = [PartitionProduceData(index=batch.partition, records=builder.build())]
        request = ProduceRequest(
            acks=-1,
            timeout_ms=int(REQUEST_TIMEOUT_S * 1000),
            topic_data=[TopicProduceData(name=placement.name, topic_id=placement.id, partition_data=data)],
        )
        result = self.cluster.ask(placement.leader(batch.partition), request, ProduceResponse).responses[0].partition_responses[0]
        if result.error_code in _UNKNOWN_PRODUCER_ERRORS:
            batch.identity = None
            raise Unavailable(f"topic {placement.name} has forgotten this producer")
        if result.error_code == ErrorCode.MESSAGE_TOO_LARGE and self._try_raising_size_limit(placement, batch):
            raise Unavailable(f"max.message.bytes of topic {placement.name} is being raised")
        if result.error_code != ErrorCode.DUPLICATE_SEQUENCE_NUMBER:
            check(result.error_code, "Write", f"topic {placement.name}", result.error_message)
        identity.sequences[placement.id, batch.partition] = add_sequence(sequence, len(batch.records))

    def _try_raising_size_limit(self, placement: Placement, batch: _Batch) -> bool:
        """Raise the `max.message.bytes` of a topic that was created with a lower limit. Return whether that was allowed."""
        if self.cluster.options.create:
            needed = sum(record.size for record in batch.records) + RECORD_ROOM_BYTES
            with suppress(Refused):
                raise_size_limit(self.cluster, placement, max(needed, size_limit(self.cluster.options)))
                return True
        return False

    def _next_partition(self, placement: Placement) -> int:
        led = [partition for partition, leader in enumerate(placement.leaders) if leader is not None] or [0]
        return led[next(self._round_robin) % len(led)]

    def _borrow_identity(self) -> _Identity:
        try:
            while (identity := self._idle.pop()).process != os.getpid():  # discard ids inherited through a fork
                pass
        except IndexError:
            request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=0)
            response = self.cluster.ask_any(request, InitProducerIdResponse)
            check(response.error_code, "Write", f"the topics {self.cluster.options.namespace}.*")
            return _Identity(response.producer_id, response.producer_epoch)
        return identity


def _batches(records: Sequence[Outgoing]) -> Iterator[list[Outgoing]]:
    batch: list[Outgoing] = []
    size = 0
    for record in records:
        if batch and size + record.size > BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(record)
        size += record.size
    if batch:
        yield batch
