"""A simulated Kafka producer: sends batches to a topic's partitions, retries them, and reports acknowledgements to the oracle.

Each partition is written by a `Lane`, which has its own producer id if it is idempotent. All lanes share the connection, and each
has up to `depth` batches in flight. A failed batch is sent again together with all that followed it, in order, unless one of
those has succeeded. Then it counts as delivered, as in librdkafka (``rd_kafka_dr_implicit_ack``). A record's value is
`producer/number|filler`. Methods that return a `Script` are generators that yield the steps they wait for.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.client.partitioner import partition_for_key
from tinykraft_wire.client.retriable import RETRIABLE, STALE_METADATA, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from tinykraft_wire.record.builder import RecordBatchBuilder

from simulation.oracle import InvariantBroken, Oracle
from simulation.script import RETRY_MS, CheckedClient, Script, Step, all_of
from simulation.world import Simulation

BRIEF = "brief"  # the name prefix of short-lived topics, which are deleted and recreated, and of their producers
NO_PRODUCER = (-1, -1)  # the producer id and epoch of a producer that is not idempotent
BY_ID_SINCE = 13  # from this version on, Produce identifies topics by id instead of name
# The broker does not know the previous batch: it lost the producer's latest batches, or all of them.
LOST_STATE = frozenset({ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID})
# A pipelining lane takes a new producer id before one window in so many, since a partition checks no sequence number at first.
NEW_ID_EVERY = 8


class Pace(NamedTuple):
    """The write load of a lane. Most values have up to `filler_max` bytes of padding; one in `long_every` has `filler_long`."""

    records_max: int
    pause_ms_max: int
    long_every: int
    filler_max: int = 200
    filler_long: int = 30_000
    gaps_ms: tuple[int, ...] = (0, 0, 1, 10)  # each window draws from these the time between two of its batches


class Batch:
    """Records that are sent together, and keep their sequence numbers when they are retried."""

    def __init__(self, sequence: int, records: list[tuple[bytes, bytes]]) -> None:
        self.sequence = sequence
        self.records = records  # keys and values
        self.stood_at: int | None = None  # the offset at which the log already had the records when they were sent again

    @property
    def values(self) -> list[bytes]:
        return [value for _, value in self.records]


def _result_of(response: ProduceResponse) -> PartitionProduceResponse:
    return response.responses[0].partition_responses[0]


def _is_success(outcome: Any) -> bool:
    return isinstance(outcome, ProduceResponse) and not _result_of(outcome).error_code


class Lane:
    """Writes to one partition of a producer's topic."""

    def __init__(self, producer: "Producer", index: int) -> None:
        self.producer = producer
        self.index = index
        self.name = f"{producer.name}.{index}"
        self.identity = NO_PRODUCER
        self.next_sequence = 0
        self.waiting = 0  # the number of unacknowledged batches
        self._acknowledged_end = 0  # the offset after the last acknowledged record
        self._record_number = 0
        self._key_number = 0
        if producer.idempotent:
            producer.oracle.idempotent.add(self.name)

    def run(self) -> Script:
        producer = self.producer
        if producer.idempotent:
            yield from self._get_producer_id()
        while not (producer.stopping or producer.is_abandoned()):
            size = producer.rng.randint(1, producer.depth)
            # The first window of a producer id is full, because that is where a batch could overtake another.
            window = [self._batch() for _ in range(size if self.next_sequence else producer.depth)]
            self.waiting = len(window)
            while window:
                window = yield from self._send(window)
                self.waiting = len(window)
                if window:
                    if producer.is_abandoned():
                        self.waiting = 0
                        return
                    yield producer.sleep(*RETRY_MS)
            yield producer.sleep(0, producer.pace.pause_ms_max)
            if producer.depth > 1 and not producer.rng.randrange(NEW_ID_EVERY):
                yield from self._get_producer_id()

    def _get_producer_id(self) -> Script:
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000)
        response, code = yield from self.producer.retried(f"{self.name} wants an id", lambda: request, lambda r: r.error_code)
        if code is not ErrorCode.NONE:
            raise InvariantBroken(f"{self.name}: InitProducerId ended in {code.name}")
        self.identity = (response.producer_id, response.producer_epoch)
        self.next_sequence = 0

    def _batch(self) -> Batch:
        rng, pace = self.producer.rng, self.producer.pace
        records = []
        for _ in range(rng.randint(1, pace.records_max)):
            self._record_number += 1
            # Find the next key that hashes to this lane's partition.
            while partition_for_key(key := f"{self.name}/{self._key_number}".encode(), self.producer.partitions) != self.index:
                self._key_number += 1
            filler = "x" * (rng.randint(0, pace.filler_max) if rng.randrange(pace.long_every) else pace.filler_long)
            records.append((key, f"{self.name}/{self._record_number:06}|{filler}".encode()))
            self._key_number += 1
        batch = Batch(self.next_sequence, records)
        self.next_sequence += len(records)
        return batch

    def _send(self, window: list[Batch]) -> Script:
        """Send the batches without waiting for responses in between. Returns those that must be sent again."""
        producer = self.producer
        leader = yield from producer.leader_of(producer.topic_id, self.index)
        if leader is None:
            return window
        outcomes = yield self._pipelined(window, leader.host)
        delivered = max((position + 1 for position, outcome in enumerate(outcomes) if _is_success(outcome)), default=0)
        failed: list[Batch] = []  # since the last success
        for position, (batch, outcome) in enumerate(zip(window, outcomes, strict=True)):
            code = self._check_response(batch, outcome)
            if code is ErrorCode.NONE:
                self._conclude(failed, batch, _result_of(outcome).base_offset)
                failed = []
                continue
            if code in LOST_STATE and position == 0:  # all earlier batches were acknowledged, so the broker has lost them
                if not producer.oracle.machine_deaths:  # only a power cut may make a broker forget batches
                    raise InvariantBroken(f"{self.name}: {code.name}, though no batch before this one was lost")
                producer.note(f"{self.name}: {code.name}, a new identity")
                yield from self._restart_sequences(window)
            elif position < delivered:
                failed.append(batch)
                continue
            self._locate_in_log(window[position:])
            return window[position:]
        return []

    def _pipelined(self, window: Sequence[Batch], host: str) -> Step:
        """Return a step that sends batches one after another, and gives each one's response or failure.

        As soon as one is known to have failed, the rest is not sent, and their outcome is None.
        """
        producer = self.producer
        gap_ms = producer.rng.choice(producer.pace.gaps_ms) if len(window) > 1 else 0
        arrived: list[Any] = []

        def send(batch: Batch, resume: Callable[[Any], None]) -> None:
            def done(outcome: Any) -> None:
                arrived.append(outcome)
                resume(outcome)

            if all(map(_is_success, arrived)):
                producer.send_request(self._request(batch), version_max=producer.version_max, host=host)(done)
            else:
                resume(None)

        def send_after(delay_ms: int, batch: Batch) -> Step:
            if not delay_ms:
                return partial(send, batch)
            return lambda resume: producer.simulation.later(delay_ms, partial(send, batch, resume))

        return all_of([send_after(position * gap_ms, batch) for position, batch in enumerate(window)])

    def _conclude(self, failed: Sequence[Batch], batch: Batch, offset: int) -> None:
        """Take the success of `batch` at this offset as an acknowledgement of the batches that failed before it."""
        producer, span = self.producer, range(self._acknowledged_end, offset)
        for earlier in failed:
            producer.note(f"{self.name}: {len(earlier.records)} records count as delivered before {offset}")
            producer.written += len(earlier.records)
            producer.implied += 1
            producer.oracle.acknowledged_implicitly(producer.topic_id, self.index, span, earlier.values)
        self._acknowledged_end = offset + len(batch.records)

    def _locate_in_log(self, window: Sequence[Batch]) -> None:
        """Note where the log already has unacknowledged batches, to count the retries that the broker then deduplicates."""
        for batch in window:
            batch.stood_at = self.producer.oracle.place_of(self.producer.topic_id, self.index, batch.values[0])

    def _restart_sequences(self, window: Sequence[Batch]) -> Script:
        yield from self._get_producer_id()
        for batch in window:
            batch.sequence = self.next_sequence
            self.next_sequence += len(batch.records)

    def _request(self, batch: Batch) -> ProduceRequest:
        producer_id, epoch = self.identity
        builder = RecordBatchBuilder(
            producer_id=producer_id, producer_epoch=epoch, base_sequence=batch.sequence if self.producer.idempotent else -1
        )
        for key, value in batch.records:
            builder.append(self.producer.wall_ms, key, value)
        data = PartitionProduceData(index=self.index, records=builder.build())
        by_id = self.producer.version_max is None or self.producer.version_max >= BY_ID_SINCE
        topic = TopicProduceData(partition_data=[data])
        if by_id:
            topic.topic_id = self.producer.topic_id
        else:
            topic.name = self.producer.topic
        return ProduceRequest(transactional_id=None, acks=self.producer.acks, timeout_ms=10_000, topic_data=[topic])

    def _check_response(self, batch: Batch, outcome: Any) -> ErrorCode:
        """Record a batch's response, and return its error code. Raises InvariantBroken for one that no correct broker returns."""
        producer = self.producer
        if not isinstance(outcome, ProduceResponse):
            producer.routes.doubt(producer.topic_id, self.index)  # marks the cached leader as stale
            return ErrorCode.NETWORK_EXCEPTION
        response = _result_of(outcome)
        code = error_of(response.error_code)
        if code in STALE_METADATA:
            self._update_leader(response)
        if code is ErrorCode.NONE:
            producer.note(f"{self.name}: {len(batch.records)} records at {response.base_offset}")
            producer.written += len(batch.records)
            producer.oracle.acknowledged(producer.topic_id, self.index, response.base_offset, batch.values, producer.acks)
            if producer.idempotent and response.base_offset == batch.stood_at:
                producer.duplicates += 1
        elif code not in RETRIABLE | LOST_STATE:
            raise InvariantBroken(f"{self.name}: a produce ended in {code.name}: {response.error_message}")
        else:
            producer.note(f"{self.name}: {code.name}")
            producer.refused[code] = producer.refused.get(code, 0) + 1
        return code

    def _update_leader(self, response: PartitionProduceResponse) -> None:
        """Update the routes after a leader change. The response may name the new leader (KIP-951)."""
        routes, topic_id = self.producer.routes, self.producer.topic_id
        routes.doubt(topic_id, self.index)
        if response.current_leader.leader_id >= 0:
            leader = response.current_leader
            routes.hear(topic_id, self.index, leader.leader_id, leader.leader_epoch, by_id=self.producer.version_max is None)


class Producer(CheckedClient):
    """A producer that retries its batches until they are acknowledged."""

    def __init__(
        self,
        simulation: Simulation,
        oracle: Oracle,
        name: str,
        brokers: str | Sequence[str],
        *,
        topic: str,
        topic_id: UUID,
        partitions: int,
        idempotent: bool,
        depth: int = 1,
        pace: Pace | None = None,
    ) -> None:
        super().__init__(simulation, oracle, name, brokers)
        self.topic = topic
        self.topic_id = topic_id
        self.partitions = partitions
        self.idempotent = idempotent
        self.depth = depth if idempotent else 1
        self.acks = -1 if idempotent else self.rng.choice((1, -1))
        self.version_max = self.rng.choice((None, 9, 12))  # the Produce version; None is the newest
        if not self.is_alone and name.startswith(BRIEF):
            # A broker with old metadata may mistake this reused name for an earlier topic. The newest version sends the topic id.
            self.version_max = None
        random_pace = (
            Pace(records_max=4, pause_ms_max=self.rng.choice((100, 300, 1000)), long_every=40)
            if self.is_alone
            else Pace(records_max=20, pause_ms_max=self.rng.choice((500, 1000, 2000)), long_every=300)
        )
        self.pace = pace or random_pace
        self.stopping = False
        self.written = 0  # records that were acknowledged, even if only by the leader
        self.refused: dict[ErrorCode, int] = {}  # how often each error was returned
        # Batches that were sent again, were already in the log, and were acknowledged with their first offset.
        self.duplicates = 0
        self.implied = 0  # batches that failed, and count as delivered because a later one succeeded
        self.lanes = [Lane(self, index) for index in range(partitions)]
        for lane in self.lanes:
            self.spawn(lane.run())

    def add_partition(self) -> None:
        """Start writing to a partition that was added to the topic."""
        self.lanes.append(Lane(self, self.partitions))
        self.partitions += 1
        self.spawn(self.lanes[-1].run())

    def is_abandoned(self) -> bool:
        """Whether the topic is being deleted, so that the outcome of its batches is unknown."""
        return self.topic_id in self.oracle.doomed

    @property
    def unanswered(self) -> int:
        """The number of batches that are not acknowledged yet."""
        return sum(lane.waiting for lane in self.lanes)
