"""A simulated exactly-once worker: in one Kafka transaction it writes an output per input, a compacted record, and its offsets.

A worker with a fixed partition fences its predecessor by the transactional id alone. In a consumer group, the group's generation
fences old workers (KIP-447). After an abort or an unknown outcome, a worker continues at the group's stable offsets. It accepts
those only from the current coordinator, because a replaced one may respond with old offsets, in Apache Kafka as well.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any
from uuid import UUID

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics

from simulation.consumer import NAMED_UNTIL, REJOIN, Consumer, Rejoin, Timeouts  # REJOIN: the errors that end a membership
from simulation.oracle import InvariantBroken, Oracle
from simulation.replicas import LATEST  # the name of the compacted output topic
from simulation.script import RETRY_MS, CheckedClient, Script  # a Script is a generator; `yield` waits like `await`
from simulation.transactions.history import History, Output, Place, Transaction
from simulation.transactions.late import LateRequests
from simulation.transactions.producer import Protocol, Refused, TransactionalProducer
from simulation.world import Simulation

INPUTS, OUTPUTS, GROUP = "inputs", "outputs", "workers"
PARTITIONS = 2  # the partition count of INPUTS and of OUTPUTS
LATEST_KEYS = 4  # the number of distinct keys in the compacted topic LATEST
TIMEOUTS = Timeouts(session_ms=2000, rebalance_ms=2000, heartbeat_ms=400, fetch_wait_ms=500)
REQUEST_TIMEOUT_MS = 1500
INPUTS_MAX = (2, 4, 100)  # each transaction draws one of these as its limit of inputs per partition
STANDING_MS = 10  # how often a paused worker checks whether it may continue


class Moment(Enum):
    """A point in a transaction at which a worker can be paused."""

    BEGUN = "has begun a transaction"
    PARTLY_WRITTEN = "has written to one partition"
    WRITTEN = "has written all records"
    ENDING = "is about to end its transaction"
    ENDED = "has ended its transaction"


@dataclass
class ApplicationContext:
    """The state that all clients of the application share. `reached` is called whenever a worker reaches a `Moment`."""

    simulation: Simulation
    oracle: Oracle
    brokers: str | Sequence[str]
    topic_ids: Mapping[str, UUID]
    history: History  # records and checks how each transaction ended
    late: LateRequests  # records the producers' requests, and replays them
    reached: Callable[["Worker", Moment], None]


def stable_offsets(client: CheckedClient, history: History, indexes: Sequence[int]) -> Script:
    """Fetch the group's offsets by partition, and check them against the history. Returns None if they are unavailable now."""
    host = yield from client.coordinator_of(GROUP)
    if host is None:
        return None
    floors = {index: history.committed_offset(index) for index in indexes}  # the offsets known to be committed
    group = OffsetFetchRequestGroup(group_id=GROUP, topics=[OffsetFetchRequestTopics(name=INPUTS, partition_indexes=[*indexes])])
    is_coordinator = client.oracle.coordinates(host, CONSUMER_OFFSETS, GROUP)
    # NAMED_UNTIL is the last version that names topics. With `require_stable`, an open transaction causes a retriable error.
    response = yield client.send_request(
        OffsetFetchRequest(groups=[group], require_stable=True), version_max=NAMED_UNTIL, host=host
    )
    if isinstance(response, Exception):
        return None
    partitions: list[Any] = [partition for topic in response.groups[0].topics for partition in topic.partitions]
    if error_codes := [entry.error_code for entry in (response.groups[0], *partitions) if entry.error_code]:
        code = error_of(error_codes[0])
        if code not in RETRIABLE:
            raise InvariantBroken(f"{client.name}: OffsetFetch ended in {code.name}")
        history.event_counts[code.name] += 1
        return None
    for entry in partitions:
        if entry.committed_offset >= 0:  # the offset's metadata names the transaction that committed it
            history.ended(history.named_in(entry.metadata.encode()), committed=True, witness=f"the offsets of group {GROUP}")
        if is_coordinator and max(entry.committed_offset, 0) < (floor := floors[entry.partition_index]):
            raise InvariantBroken(
                f"group {GROUP} stands at {entry.committed_offset} in {INPUTS}-{entry.partition_index}, {floor} was committed"
            )
    return {entry.partition_index: max(entry.committed_offset, 0) for entry in partitions} if is_coordinator else None


class Worker(Consumer):
    """Processes inputs in transactions. `index` is its fixed partition, or None if it is a member of the group.

    The base class spawns `_run`, which calls `_join` and `_consume`, and starts over when either raises `Rejoin`.
    """

    def __init__(
        self, context: ApplicationContext, name: str, transactional_id: str, protocol: Protocol, index: int | None
    ) -> None:
        topics = {INPUTS: (context.topic_ids[INPUTS], PARTITIONS)}
        super().__init__(context.simulation, context.oracle, name, context.brokers, group=GROUP, topics=topics)
        self.timeouts, self.request_timeout_ms = TIMEOUTS, REQUEST_TIMEOUT_MS
        self.producer = TransactionalProducer(
            self, context.history, context.late, transactional_id=transactional_id, protocol=protocol, topic_ids=context.topic_ids
        )
        self._context = context
        self._index = index
        self._heartbeat_sent_ms = 0  # when it last sent a heartbeat during a transaction
        self.transaction: Transaction | None = None
        # Probabilities that it aborts a transaction, and that the network delays a batch beyond its timeout.
        self.aborts = self.is_delayed = 0.0
        # The worker pauses at `stops_at` until that is changed; `stands_at` is where it is paused now.
        self.stops_at: Moment | None = None
        self.stands_at: Moment | None = None

    def spawn(self, script: Script) -> None:
        self._script = script  # kept so that `kill` can close it
        super().spawn(script)

    def kill(self) -> None:
        """End the process, whatever it is doing."""
        if not self.left:
            self._script.close()
            self._end("dies")

    def _end(self, why: str) -> None:
        self.note(why)
        self.close()
        self.left, self.transaction = True, None

    def _run(self) -> Script:
        try:
            yield from self.producer.init()
            yield from super()._run()
        except Refused as why:
            self._context.history.event_counts["worker fenced"] += 1
            self._end(f"gives up: {why}")

    def _join(self) -> Script:
        yield from (super()._join() if self._index is None else self._find_positions([(INPUTS, self._index)]))

    def _send_heartbeat(self) -> Script:
        if self._index is None and self.simulation.clock.now_ms - self._last_heartbeat_ms >= self.timeouts.heartbeat_ms:
            yield from super()._send_heartbeat()

    def _find_positions(self, assigned: list[tuple[str, int]]) -> Script:
        self.doing = "stable offsets"
        while (offsets := (yield from stable_offsets(self, self._context.history, [index for _, index in assigned]))) is None:
            yield self.sleep(*RETRY_MS)
            yield from self._send_heartbeat()
        self.positions = {(INPUTS, index): offset for index, offset in offsets.items()}

    def _consume(self) -> Script:
        while True:
            starts = dict(self.positions)  # the next offset to read, by topic and partition
            inputs_max = self.rng.choice(INPUTS_MAX)
            yield from self._fetch()  # advances `positions`; records beyond `inputs_max` are fetched again next time
            self._uncommitted.clear()  # the transaction commits the offsets, not the base class
            self.positions = {key: min(self.positions[key], start + inputs_max) for key, start in starts.items()}
            inputs = {key[1]: range(start, self.positions[key]) for key, start in starts.items() if self.positions[key] > start}
            if inputs and not (yield from self._process(inputs)):  # not known to be committed: go back to the group's offsets
                yield from self._find_positions(list(self.positions))
            yield from self._send_heartbeat()

    def _process(self, inputs: Mapping[int, range]) -> Script:
        """Run one transaction, and return whether its commit was acknowledged. Raises Refused if the producer is fenced."""
        transaction = self.transaction = self._context.history.begin(inputs)
        self.note(f"begins {transaction.name} for {dict(inputs)}")
        refusal = None
        try:
            yield from self._write(transaction)
        except Refused as why:
            refusal = why.code
        yield from self._reach(Moment.ENDING)
        commit = refusal is None and self.rng.random() >= self.aborts
        try:
            yield from self.producer.end(transaction, commit=commit)
            needs_epoch = self.producer.has_gap  # after an unacknowledged batch, only a new epoch resets the sequence numbers
        except Refused:
            commit, needs_epoch = False, True
        yield from self._reach(Moment.ENDED)
        if needs_epoch:
            yield from self.producer.init()
        self.transaction = None
        if refusal in REJOIN:
            self.member_id = "" if refusal is ErrorCode.UNKNOWN_MEMBER_ID else self.member_id
            raise Rejoin(f"TxnOffsetCommit: {refusal.name}")
        return commit

    def _write(self, transaction: Transaction) -> Script:
        """Write an output for each input and one record to LATEST, and then add the input offsets to the transaction."""
        outputs: dict[Place, list[Output]] = {}
        for index, offsets in transaction.inputs.items():
            for offset in offsets:
                place = (OUTPUTS, offset % PARTITIONS)
                outputs.setdefault(place, []).append(transaction.add(place, b"", f"{index}@{offset}"))
        outputs[LATEST, 0] = [transaction.add((LATEST, 0), b"k%d" % self.rng.randrange(LATEST_KEYS), LATEST)]
        for number, records in enumerate(outputs.values()):
            if number < 2:  # BEGUN is before the first partition, and PARTLY_WRITTEN before the second
                yield from self._reach(Moment.PARTLY_WRITTEN if number else Moment.BEGUN)
            split_at = self.rng.randrange(len(records))  # splits the records into up to two batches
            batches = [batch for batch in (records[:split_at], records[split_at:]) if batch]
            yield from self.producer.send(batches, delayed=self.rng.random() < self.is_delayed)
        yield from self._reach(Moment.WRITTEN)
        yield from self.producer.send_offsets(transaction, INPUTS, GROUP, self.member_id, self.generation)

    def _reach(self, moment: Moment) -> Script:  # reports the moment, sends a heartbeat if due, and pauses if asked to
        self._context.reached(self, moment)
        now_ms = self.simulation.clock.now_ms
        if (
            self._index is None
            and self.coordinator is not None
            and now_ms - self._heartbeat_sent_ms >= self.timeouts.heartbeat_ms
        ):
            # Kafka's consumers send heartbeats from a thread, so ignore the response. A rebalance is noticed later.
            self._heartbeat_sent_ms = now_ms
            request = HeartbeatRequest(group_id=GROUP, generation_id=self.generation, member_id=self.member_id)
            self.send_request(request, host=self.coordinator, purpose="heartbeats")(
                lambda outcome: None
            )  # starts without waiting
        while self.stops_at is moment:
            self.stands_at = moment
            yield self.sleep(STANDING_MS)
        self.stands_at = None
