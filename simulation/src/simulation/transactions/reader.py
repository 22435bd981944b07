"""A simulated `read_committed` consumer of one partition, which reports to `history` each record as committed or aborted.

It tails the partition, and occasionally seeks back to the start or into the middle of a transaction. It also checks that:
- it gets no record at or above the last stable offset, and that offset is not beyond the high watermark
- when it gets a transaction's records, the commit or abort marker is below the high watermark, safe from any failover
- a pass from the start has every committed record before its position, or in a compacted topic the newest of every key
"""

from dataclasses import dataclass, field

from tinykraft_wire.client.aborted import AbortedBatches
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import iter_records

from simulation.oracle import InvariantBroken
from simulation.replicas import LATEST  # the name of the compacted output topic
from simulation.routes import Leader
from simulation.script import RETRY_MS, CheckedClient, Script  # a Script is a generator; `yield` waits like `await`
from simulation.transactions.history import Output, Place
from simulation.transactions.worker import REQUEST_TIMEOUT_MS, TIMEOUTS, ApplicationContext

READ_COMMITTED = 1
DELETE_RETENTION_MS = 3000
# The time limit for a pass over the compacted topic. It is short enough that compaction removes no marker that the pass needs.
COMPACTED_READING_MS = DELETE_RETENTION_MS // 2
FETCH_BYTES = (300, 1 << 20, 1 << 20)  # each fetch draws its limit; the small one ends responses inside transactions
FOLLOWS_MS = (500, 4000)  # the range of how long a pass tails the partition
RESTS_MS = (100, 1500)  # the range of the pause between two passes over the compacted topic


@dataclass
class Reading:
    """One pass over the partition, from the offset `start`."""

    start: int
    position: int
    began_ms: int
    host: str | None = None  # the broker that served the last fetch
    open: dict[int, str] = field(default_factory=dict)  # by producer id: the name of the transaction whose marker is next
    kept: set[bytes] = field(default_factory=set)  # the values received


class Reader(CheckedClient):
    def __init__(self, context: ApplicationContext, place: Place) -> None:  # `place` is the topic and the partition index
        super().__init__(context.simulation, context.oracle, f"reader-{place[0]}-{place[1]}", context.brokers)
        self.request_timeout_ms = REQUEST_TIMEOUT_MS
        self._history = context.history
        self._place = place
        topic, self._index = place
        self._topic_id = context.topic_ids[topic]
        self._is_compacted = topic == LATEST
        # The start time of the last pass that read from offset 0 to a high watermark without an open transaction.
        self.read_all_ms = -1
        self._read_all_requested_ms = -1  # when `read_all` was last called
        # By transaction: the lowest high watermark at which its records were given out.
        self._stable_at: dict[str, int] = {}
        self.spawn(self._run())

    def read_all(self) -> None:
        """Read from the start again, until `has_read_all`."""
        self._read_all_requested_ms = self.simulation.clock.now_ms

    @property
    def has_read_all(self) -> bool:
        return self.read_all_ms >= self._read_all_requested_ms

    def _run(self) -> Script:
        start = 0
        while True:
            reading = Reading(start, start, self.simulation.clock.now_ms)
            yield from self._read(reading)
            from_start = self._is_compacted or not self.has_read_all or self.rng.randrange(4) == 0
            start = 0 if from_start else self.rng.randint(max(reading.position - 20, 0), reading.position)
            if self._is_compacted:
                yield self.sleep(*(RESTS_MS if self.has_read_all else RETRY_MS))

    def _read(self, reading: Reading) -> Script:
        """Fetch and check until the pass has reached the last stable offset and its time is up, or `read_all` restarts it."""
        until_ms = reading.began_ms + self.rng.randint(*FOLLOWS_MS)
        while reading.began_ms >= self._read_all_requested_ms:
            leader = yield from self.leader_of(self._topic_id, self._index)
            data = (yield from self._fetch(leader, reading.position)) if leader is not None else None
            if leader is None or data is None:
                self.routes.doubt(self._topic_id, self._index)  # marks the cached leader as stale
                yield self.sleep(*RETRY_MS)
                continue
            now_ms = self.simulation.clock.now_ms
            # Abandon a pass over the compacted topic that is too slow or changes brokers: each replica compacts at its own time.
            if self._is_compacted and (
                reading.host not in (None, leader.host) or now_ms > reading.began_ms + COMPACTED_READING_MS
            ):
                return
            reading.host = leader.host
            self._check_response(reading, data)
            self.doing = f"the last stable offset {data.last_stable_offset} to reach {data.high_watermark}"
            if reading.position >= data.last_stable_offset:
                if reading.start == 0:
                    self._check_complete(reading, data)
                if self._is_compacted or now_ms >= until_ms:
                    return

    def _fetch(self, leader: Leader, offset: int) -> Script:
        """Fetch once. Returns the partition's part of the response, or None after a retriable error."""
        partition = FetchPartition(partition=self._index, fetch_offset=offset, partition_max_bytes=self.rng.choice(FETCH_BYTES))
        partition.current_leader_epoch = leader.epoch
        request = FetchRequest(
            max_wait_ms=TIMEOUTS.fetch_wait_ms,
            min_bytes=1,
            isolation_level=READ_COMMITTED,
            topics=[FetchTopic(topic_id=self._topic_id, partitions=[partition])],
        )
        response = yield self.send_request(request, host=leader.host)
        if not isinstance(response, FetchResponse):
            return None
        data = response.responses[0].partitions[0]
        code = error_of(data.error_code)
        # A replaced leader may lack offsets that its successor has served, so it may respond with OFFSET_OUT_OF_RANGE.
        is_replaced = code is ErrorCode.OFFSET_OUT_OF_RANGE and not self.oracle.leads(self._topic_id, self._index, leader.host)
        if code is not ErrorCode.NONE and code not in RETRIABLE and not is_replaced:
            raise InvariantBroken(f"{self.name}: a fetch at {offset} ended in {code.name}")
        return data if code is ErrorCode.NONE else None

    def _check_response(self, reading: Reading, data: PartitionData) -> None:
        stable_offset, high_watermark = data.last_stable_offset, data.high_watermark
        if stable_offset > high_watermark:
            raise InvariantBroken(
                f"{self.name}: the last stable offset {stable_offset} is beyond the high watermark {high_watermark}"
            )
        self._history.event_counts["a reader is held back"] += stable_offset < high_watermark
        aborted_batches = AbortedBatches(data.aborted_transactions)
        for header, batch in iter_batches(data.records or b""):  # type: ignore[arg-type]
            is_aborted = aborted_batches.is_aborted(header, batch)
            if header.next_offset > stable_offset:
                raise InvariantBroken(
                    f"{self.name}: offset {header.last_offset} was given out, the last stable offset is {stable_offset}"
                )
            reading.position = max(reading.position, header.next_offset)
            if header.is_control:  # a marker must be below every high watermark at which its transaction's records were served
                name = reading.open.pop(header.producer_id, None)
                if name is not None and header.base_offset >= (stable_watermark := self._stable_at[name]):
                    raise InvariantBroken(
                        f"{self.name}: {name} was stable at high watermark {stable_watermark}, its marker is {header.base_offset}"
                    )
                continue
            for record in iter_records(batch, header):
                value = record.value or b""
                transaction = self._history.stored(value, record.offset)
                name = reading.open[header.producer_id] = transaction.name
                self._stable_at[name] = min(high_watermark, self._stable_at.get(name, high_watermark))
                witness = f"{self.name} at offset {record.offset}"
                self._history.ended(transaction, committed=not is_aborted, witness=witness)
                self._history.event_counts["a reader drops an aborted record"] += is_aborted
                reading.kept.add(value)

    def _check_complete(self, reading: Reading, data: PartitionData) -> None:
        """Check that a pass missed no committed record, or in the compacted topic none that is the newest of its key.

        A key whose newest record is beyond the position is not checked: a new leader may have compacted its older records away.
        """
        expected: dict[bytes, tuple[int, Output, bool]] = {}  # by key or value: the newest offset, its record, whether committed
        for transaction, output in self._history.outputs_in(self._place):
            may_be_committed = transaction.commit_asked and transaction.committed is not False  # None: the outcome is unknown
            if may_be_committed and output.offset is not None:
                key = output.key if self._is_compacted else output.value
                if key not in expected or expected[key][0] < output.offset:  # keep the newest
                    expected[key] = (output.offset, output, bool(transaction.committed))
        for offset, output, is_committed in expected.values():
            if is_committed and offset < reading.position and output.value not in reading.kept:
                raise InvariantBroken(f"{self.name}: {output.value!r} was committed at {offset}, and is missing")
        has_passed_all = all(offset < reading.position for offset, _, _ in expected.values())
        if data.last_stable_offset == data.high_watermark and has_passed_all:
            self.read_all_ms = reading.began_ms
