"""The producer behind the commands that write: batches records by partition, and sends them to the leaders with retries.

Invariant: a partition has at most one batch in flight, so a retry has the same sequence numbers and the leader can deduplicate
it. Undelivered records are counted and reported, and later records are still sent.
"""

import random
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from tinykraft_wire.client.partitioner import partition_for_key
from tinykraft_wire.client.retriable import RETRIABLE, STALE_METADATA, error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tinykraft_wire.protocol.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, add_sequence
from tinykraft_wire.record.builder import RecordBatchBuilder
from tinykraft_wire.record.compression import NONE
from tinykraft_wire.record.records import Header

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.client.transaction import TRANSACTIONAL_PRODUCE_VERSION, Transactions
from tinykraft.cli.failures import Unavailable, check, meaning

ALL_REPLICAS = -1  # acks=all
# The newest Produce version that uses topic names instead of topic ids.
PRODUCE_VERSION = 12
TRANSACTION_TIMEOUT_MS = 2**31 - 1
# The maximum overhead of a record besides its key, value and headers.
RECORD_OVERHEAD_BYTES = 40
# A duplicate counts as delivered: an earlier attempt succeeded, and its response was lost.
DELIVERED = frozenset({ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER})
# The leader and this producer disagree about the producer's sequence numbers or epoch.
LOST_COUNT = frozenset({ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID, ErrorCode.INVALID_PRODUCER_EPOCH})


class SenderSettings(NamedTuple):
    """The settings of Kafka's producer, under similar names."""

    acks: int = ALL_REPLICAS
    codec: int = NONE
    batch_size: int = 16 << 10
    retries: int = 3
    retry_backoff_ms: int = 100
    request_timeout_ms: int = 30_000
    delivery_timeout_ms: int = 120_000
    idempotent: bool = True


class _Batch(NamedTuple):
    data: bytes
    records: int


class Sender:
    """Produces to one topic, and gives `tell` a message for each undelivered batch. Raises KafkaError for an unknown topic.

    With `transactions`, which need idempotence, each batch joins the open transaction. The caller ends that after a `flush`.
    """

    def __init__(
        self,
        cluster: Cluster,
        topic: str,
        settings: SenderSettings,
        tell: Callable[[str], None],
        transactions: Transactions | None = None,
    ) -> None:
        self._transactions = transactions
        self._cluster, self._topic, self._settings, self._report_failure = cluster, topic, settings, tell
        self._leaders = cluster.leaders(topic, create=True)
        self._producer = (NO_PRODUCER_ID, NO_PRODUCER_EPOCH)
        self._sequences: dict[int, int] = {}  # The next sequence number, by partition.
        self._open: dict[int, RecordBatchBuilder] = {}  # The batches that are being filled, by partition.
        self._sticky = random.choice(sorted(self._leaders))  # The partition for records without a key.
        self.failed = 0  # The number of undelivered records.
        if settings.idempotent:
            self._renew_producer_id()

    @property
    def has_open(self) -> bool:
        """Whether records wait for `flush`."""
        return bool(self._open)

    def has_room(self, value_bytes: int) -> bool:
        """Whether `append` would take a record that has only a value without sending anything."""
        builder = self._open.get(self._sticky)
        return builder is None or builder.size + RECORD_OVERHEAD_BYTES + value_bytes <= self._settings.batch_size

    def append(self, key: bytes | None, value: bytes | None, headers: Sequence[Header] = ()) -> None:
        """Add a record to its partition's batch. If that batch is full, all open batches are sent first."""
        size = RECORD_OVERHEAD_BYTES + len(key or b"") + len(value or b"")
        size += sum(RECORD_OVERHEAD_BYTES + len(name) + len(content or b"") for name, content in headers)
        partition = self._partition(key)
        builder = self._open.get(partition)
        if builder is not None and builder.size + size > self._settings.batch_size:
            self.flush()
            partition = self._partition(key)  # The flush has chosen a new sticky partition.
            builder = None
        if builder is None:
            builder = self._open[partition] = self._builder(partition)
        builder.append(time.time_ns() // 1_000_000, key, value, headers)

    def flush(self) -> None:
        """Send all open batches, and wait until each is delivered or has failed."""
        waiting = {index: _Batch(builder.build(), builder.count) for index, builder in self._open.items()}
        self._open.clear()
        if self._transactions:
            self._transactions.add(self._topic, waiting)
        # Sticky partitioning: records without a key go to one partition until the next flush, which gives larger batches.
        self._sticky = random.choice(sorted(self._leaders))
        deadline = time.monotonic() + self._settings.delivery_timeout_ms / 1000
        for attempt in range(self._settings.retries + 1):
            if attempt:
                time.sleep(self._settings.retry_backoff_ms / 1000)
            again = self._attempt(waiting, last=attempt == self._settings.retries or time.monotonic() > deadline)
            waiting = {index: waiting[index] for index in again}
            if not waiting:
                return

    def _partition(self, key: bytes | None) -> int:
        return self._sticky if key is None else partition_for_key(key, len(self._leaders))

    def _builder(self, partition: int) -> RecordBatchBuilder:
        producer_id, epoch = self._producer
        sequence = self._sequences.get(partition, 0) if self._settings.idempotent else NO_SEQUENCE
        return RecordBatchBuilder(
            codec=self._settings.codec,
            producer_id=producer_id,
            producer_epoch=epoch,
            base_sequence=sequence,
            transactional=self._transactions is not None,
        )

    def _renew_producer_id(self) -> None:
        """Get a new producer id and restart the sequences at 0. This is needed after a batch whose outcome is unknown."""

        def ask() -> tuple[int, int]:
            request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=TRANSACTION_TIMEOUT_MS)
            response = self._cluster.any().ask(request, InitProducerIdResponse)
            check(response.error_code, "failed to get a producer id")
            return response.producer_id, response.producer_epoch

        self._producer = self._transactions.initialize() if self._transactions else with_retries(ask, RETRIABLE)
        self._sequences.clear()

    def _attempt(self, batches: dict[int, _Batch], *, last: bool) -> list[int]:
        """Send once; returns the partitions to retry. On the `last` attempt there are none, and failures are reported."""
        again = []
        unknown = False
        for index, (code, text) in self._send(batches).items():
            if code in DELIVERED:
                self._sequences[index] = add_sequence(self._sequences.get(index, 0), batches[index].records)
            elif code in RETRIABLE and not last:
                again.append(index)
            else:
                # After a definite rejection the sequence numbers are still unused. After other errors that is unknown.
                unknown = unknown or code in RETRIABLE or code in LOST_COUNT
                self.failed += batches[index].records
                self._report_failure(f"{batches[index].records} records for {self._topic}-{index} were not delivered: {text}")
        # A transactional producer must abort instead. Initializing it again would fence a successor with the same id.
        if unknown and self._settings.idempotent and not self._transactions:
            self._renew_producer_id()
        return again

    def _send(self, batches: dict[int, _Batch]) -> dict[int, tuple[ErrorCode, str]]:
        """Send one Produce request to each leader, and return the error code and message of each partition."""
        outcomes: dict[int, tuple[ErrorCode, str]] = {}
        pending = []
        version = TRANSACTIONAL_PRODUCE_VERSION if self._transactions else PRODUCE_VERSION
        for leader in sorted({self._leaders[index] for index in batches}):
            leader_batches = {index: batch for index, batch in batches.items() if self._leaders[index] == leader}
            try:
                connection = self._cluster.node(leader)
                request = self._request(leader_batches)
                sent = connection.begin(request, version_max=version, answered=self._settings.acks != 0)
                pending.append((leader_batches, connection, sent))
            except Unavailable as error:
                outcomes |= dict.fromkeys(leader_batches, (ErrorCode.NETWORK_EXCEPTION, str(error)))
        for leader_batches, connection, sent in pending:
            try:
                response = connection.wait(sent, ProduceResponse)
            except Unavailable as error:
                outcomes |= dict.fromkeys(leader_batches, (ErrorCode.NETWORK_EXCEPTION, str(error)))
                continue
            responses = {result.index: result for topic in response.responses for result in topic.partition_responses}
            outcomes |= {index: _outcome(responses.get(index)) for index in leader_batches}
        if any(code in STALE_METADATA or code is ErrorCode.NETWORK_EXCEPTION for code, _ in outcomes.values()):
            self._refresh_leaders()
        return outcomes

    def _refresh_leaders(self) -> None:
        try:
            self._leaders |= self._cluster.leaders(self._topic)
        except (Unavailable, KafkaError):
            # The next attempt runs into the same error, and reports it.
            return

    def _request(self, batches: dict[int, _Batch]) -> ProduceRequest:
        data = [PartitionProduceData(index=index, records=batch.data) for index, batch in batches.items()]
        return ProduceRequest(
            transactional_id=self._transactions.transactional_id if self._transactions else None,
            acks=self._settings.acks,
            timeout_ms=self._settings.request_timeout_ms,
            topic_data=[TopicProduceData(name=self._topic, partition_data=data)],
        )


def _outcome(response: PartitionProduceResponse | None) -> tuple[ErrorCode, str]:
    """Return a partition's error code and message. With acks=0 there is no response, which counts as success."""
    if response is None or response.error_code == ErrorCode.NONE:
        return ErrorCode.NONE, ""
    return error_of(response.error_code), meaning(response.error_code, response.error_message)
