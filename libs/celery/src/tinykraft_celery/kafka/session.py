"""A share session (KIP-932): one member's fetches and acknowledgements at one broker, with its own thread and connection.

The session belongs to the connection: when that closes, the broker releases the member's record locks. Requests are numbered
by the session's epoch and go one at a time, so an acknowledgement waits for the fetch before it. While records are held,
fetches therefore wait only briefly. Invariant: the mutex is never held during a request.
"""

import threading
import time
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import (
    INITIAL_EPOCH,
    AcknowledgementBatch,
    AcknowledgePartition,
    AcknowledgeTopic,
    AcknowledgeType,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
    next_epoch,
)
from tinykraft_wire.protocol.messages.share_fetch import (
    FetchPartition,
    FetchTopic,
    PartitionData,
    ShareAcquireMode,
    ShareFetchRequest,
    ShareFetchResponse,
)
from tinykraft_wire.protocol.types import UUID
from tinykraft_wire.record.records import Record, iter_records

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import check
from tinykraft_celery.kafka.locks import LINGER_S, Ack, Locks, Position
from tinykraft_celery.kafka.reader import FETCH_BYTES, batches_in
from tinykraft_celery.loop import NEVER, Loop, log
from tinykraft_celery.options import Address

# The longest wait of a fetch while records are held. It also bounds the redelivery after a crash on Apache Kafka, which notices a
# closed connection only when it has answered the waiting fetch.
HOLDING_WAIT_S = 0.25
# A pause after a fetch that emptied the queue, so that the worker's own thread gets the GIL before the next fetch.
HEAD_START_S = 0.002
_NOT_HELD = (ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST)  # The member's lock on a record was lost.


class Acquired(NamedTuple):
    """A record that the member holds."""

    position: Position
    record: Record
    delivery_count: int


class Credit(NamedTuple):
    """How many records a session may fetch, and how long it may wait. With 0 records, `wait_s` says when to ask again."""

    records: int
    wait_s: float = NEVER


class Holder(Protocol):
    """The consumer of the fetched records, which also controls the flow. Its methods are called with the mutex held."""

    def credit(self, session: "Session") -> Credit: ...

    def fetched(self, session: "Session", records: list[Acquired]) -> None:
        """Called after each request of the session, even a failed one, with the newly acquired records."""


@dataclass(frozen=True)
class Membership:
    """What the sessions of one member have in common. The group has the name of the topic."""

    cluster: Cluster
    group: str
    member_id: str
    locks: Locks
    holder: Holder
    mutex: threading.Condition


class Session:
    """One member's share session at one broker. It calls `on_failure` when that may no longer be the right broker."""

    def __init__(
        self, membership: Membership, on_failure: Callable[[], None], broker: Address, topic_id: UUID, partitions: tuple[int, ...]
    ) -> None:
        self.membership, self._on_failure, self._topic_id, self._partitions = membership, on_failure, topic_id, partitions
        self._locks, self._mutex = membership.locks, membership.mutex
        self._link = membership.cluster.link(broker)
        self._epoch = INITIAL_EPOCH
        # The credit of the fetch in flight, and when the last fetch began.
        self.fetching: Credit | None = None
        self.fetched_at = 0.0
        # A hint by which the holder divides its credit: False after an empty fetch, until records arrive or the holder resets it.
        self.may_have_records = True
        self.loop = Loop(f"{membership.group} (session)", membership.cluster, self._step, finish=self._link.close)

    def stop(self) -> None:
        self.loop.stop()
        self._link.interrupt()

    def _step(self) -> float:
        """Send one fetch or one acknowledgement request, if either is due. Return the seconds until the next call."""
        with self._mutex:
            now = time.monotonic()
            if self._epoch == INITIAL_EPOCH:
                # The first request fetches 0 records, so that a session also opens when it is only needed to acknowledge.
                acks, self.fetching = list[Ack](), Credit(records=0, wait_s=0)
            elif (credit := self.membership.holder.credit(self)).records and not self._locks.is_urgent(self._partitions, now):
                acks = self._locks.take_for_fetch(self._partitions)  # Fetch, and piggyback the acknowledgements.
                self.fetching, self.fetched_at = Credit(credit.records, self._wait_s(credit, acks, now)), now
            elif not credit.records and (due := self._locks.next_due(self._partitions)) > now:
                return min(credit.wait_s, due - now)  # Nothing may be fetched, and no acknowledgement is due.
            else:
                acks = self._locks.take(self._partitions, now)  # Only acknowledge; `fetching` stays None.
        try:
            if self.fetching is None:
                self._acknowledge(acks, now)
                return 0
            limit = self.fetching.records
            count = self._fetch(self.fetching, acks, now)
            return HEAD_START_S if 0 < count < limit else 0
        except Exception:
            with self._mutex:
                self.fetching, self.may_have_records = None, False
                self.membership.holder.fetched(self, [])
            self._on_failure()
            raise

    def _wait_s(self, credit: Credit, acks: list[Ack], now: float) -> float:
        """Return how long a fetch may wait. Waiting delays acknowledgements, so it is shortest just after records arrive."""
        if self._locks.held:
            return min(credit.wait_s, HOLDING_WAIT_S, max(LINGER_S, now - self._locks.acquired_at))
        return min(credit.wait_s, HOLDING_WAIT_S) if acks else credit.wait_s

    def _fetch(self, credit: Credit, acks: list[Ack], sent_at: float) -> int:
        """Send a ShareFetch request with these acknowledgements, and return the number of new records."""
        epoch, self._epoch = self._epoch, INITIAL_EPOCH  # if this request fails, the next one opens a new session
        response = self._link.ask(self._fetch_request(epoch, credit, acks), ShareFetchResponse, wait_s=credit.wait_s)
        self._check(response.error_code, response.error_message)
        self._epoch = next_epoch(epoch)
        partitions = [partition for topic in response.responses for partition in topic.partitions]
        with self._mutex:
            self._locks.lock_s = response.acquisition_lock_timeout_ms / 1000 or self._locks.lock_s  # 0 keeps the old value.
            codes = {partition.partition_index: partition.acknowledge_error_code for partition in partitions}
            self._on_response(acks, codes, sent_at)
            records = [record for partition in partitions for record in self._acquired(partition)]
            self.fetching, self.may_have_records = None, bool(records) or epoch == INITIAL_EPOCH
            self.membership.holder.fetched(self, records)
        for partition in partitions:
            self._check(partition.error_code, partition.error_message)
            if partition.acknowledge_error_code not in _NOT_HELD:
                self._check(partition.acknowledge_error_code, partition.acknowledge_error_message)
        return len(records)

    def _fetch_request(self, epoch: int, credit: Credit, acks: list[Ack]) -> ShareFetchRequest:
        batches = _batches(acks)
        partitions = [
            FetchPartition(partition_index=index, acknowledgement_batches=batches.get(index, [])) for index in self._partitions
        ]
        return ShareFetchRequest(
            group_id=self.membership.group,
            member_id=self.membership.member_id,
            share_session_epoch=epoch,
            max_wait_ms=int(credit.wait_s * 1000),
            min_bytes=1,
            max_bytes=FETCH_BYTES,
            max_records=credit.records,
            batch_size=max(1, credit.records),
            share_acquire_mode=ShareAcquireMode.RECORD_LIMIT,
            topics=[FetchTopic(topic_id=self._topic_id, partitions=partitions)],
        )

    def _acquired(self, partition: PartitionData) -> Iterator[Acquired]:
        """Register the locks that a fetch has acquired, and yield the new records. Batches may also have unlocked records."""
        now = time.monotonic()
        delivery_counts = {
            offset: acquired.delivery_count
            for acquired in partition.acquired_records
            for offset in range(acquired.first_offset, acquired.last_offset + 1)
        }
        records: dict[int, Record] = {}
        for header, batch in batches_in(partition.records if delivery_counts else None):
            try:
                records |= {} if header.is_control else {record.offset: record for record in iter_records(batch, header)}
            except KafkaError as error:
                log.error("Skipped the batch at offset %d of topic %s: %s", header.base_offset, self.membership.group, error)
        for offset, count in delivery_counts.items():
            record = records.get(offset)
            fingerprint = 0 if record is None else record.timestamp << 32 | zlib.crc32(record.value or b"")
            position = Position(self._topic_id, partition.partition_index, offset, fingerprint)
            is_new = self._locks.acquired(position, now)
            if record is None:
                self._locks.settle(position, AcknowledgeType.GAP, now)  # GAP: there is no record at this offset
            elif is_new:
                yield Acquired(position, record, count)

    def _acknowledge(self, acks: list[Ack], sent_at: float) -> None:
        epoch, self._epoch = self._epoch, INITIAL_EPOCH
        ack_partitions = [
            AcknowledgePartition(partition_index=index, acknowledgement_batches=batches)
            for index, batches in _batches(acks).items()
        ]
        request = ShareAcknowledgeRequest(
            group_id=self.membership.group,
            member_id=self.membership.member_id,
            share_session_epoch=epoch,
            is_renew_ack=any(ack.kind == AcknowledgeType.RENEW for ack in acks),
            topics=[AcknowledgeTopic(topic_id=self._topic_id, partitions=ack_partitions)],
        )
        response = self._link.ask(request, ShareAcknowledgeResponse)
        self._check(response.error_code, response.error_message)
        self._epoch = next_epoch(epoch)
        partitions = [partition for topic in response.responses for partition in topic.partitions]
        with self._mutex:
            self._on_response(acks, {partition.partition_index: partition.error_code for partition in partitions}, sent_at)
            self.membership.holder.fetched(self, [])
        for partition in partitions:
            if partition.error_code not in _NOT_HELD:
                self._check(partition.error_code, partition.error_message)

    def _on_response(self, acks: list[Ack], codes: dict[int, int], sent_at: float) -> None:
        """Tell `Locks` which acknowledgements the broker has stored or refused. `codes` has each partition's error code."""
        for partition in {ack.position.partition for ack in acks}:
            partition_acks = [ack for ack in acks if ack.position.partition == partition]
            code = codes.get(partition, ErrorCode.NONE)
            if not code:
                self._locks.stored(partition_acks, sent_at)
            elif code in _NOT_HELD and self._locks.refused(partition_acks):
                offset = partition_acks[0].position.offset  # `refused` is true only for a single acknowledgement.
                log.info("Lost the lock of offset %d of %s; its task may run twice", offset, self.membership.group)

    def _check(self, code: int, detail: str | None) -> None:
        check(code, "Read", f"topic and group {self.membership.group}", detail)


def _batches(acks: list[Ack]) -> dict[int, list[AcknowledgementBatch]]:
    """Group acknowledgements by partition, merging consecutive offsets of the same kind into ranges."""
    batches_by_partition: dict[int, list[AcknowledgementBatch]] = {}
    for ack in sorted(acks, key=lambda ack: ack.position.offset):
        offset, kinds = ack.position.offset, [int(ack.kind)]
        batches = batches_by_partition.setdefault(ack.position.partition, [])
        first_offset = offset
        if batches and batches[-1].last_offset == offset - 1 and batches[-1].acknowledge_types == kinds:
            first_offset = batches.pop().first_offset
        batches.append(AcknowledgementBatch(first_offset=first_offset, last_offset=offset, acknowledge_types=kinds))
    return batches_by_partition
