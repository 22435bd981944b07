"""A simulated transactional Kafka producer, for the older protocol or version 2 (KIP-890). It reports its responses to `history`.

Like Kafka's clients, it retries a request until the response is final. It hands its requests to `late`, which may replay them.
`history` checks the outcomes of all transactions. An `Output` is a record to write, and its `place` is its topic and partition.
Two failures are deliberately not simulated, because the older protocol does not withstand them in Apache Kafka either:
- a timed-out EndTxn or TxnOffsetCommit that arrives in a later transaction of the same epoch (`fits_any_transaction`)
- a response from a replaced coordinator, which would mistake an EndTxn for the retry of an earlier one
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from tinykraft_wire.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tinykraft_wire.record.builder import build_batch

from simulation.consumer import REJOIN  # the errors after which a member has to join its group again
from simulation.oracle import InvariantBroken
from simulation.producer import BY_ID_SINCE  # the first Produce version with topic ids
from simulation.script import GROUP_KEY, RETRY_MS, TRANSACTION_KEY, CheckedClient, Script, all_of  # Script: a generator
from simulation.transactions.history import History, Identity, Output, Place, Transaction
from simulation.transactions.late import LateRequests, Sent

TIMEOUT_MS = 2500  # the transaction timeout
# These errors end a transaction or a producer. A correct broker returns no other non-retriable error.
REFUSALS = frozenset(
    {
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.PRODUCER_FENCED,
        ErrorCode.INVALID_TXN_STATE,
        ErrorCode.TRANSACTION_ABORTABLE,
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    }
)
CONCURRENT_RETRY_MS = (5, 40)  # the range of the backoff after CONCURRENT_TRANSACTIONS


class Protocol(NamedTuple):
    """A client's request versions. With `adds`, it adds partitions and offsets itself, and keeps its epoch after EndTxn."""

    name: str
    init_producer_id: int
    produce: int
    txn_offset_commit: int
    end_txn: int
    adds: bool


OLDER = Protocol("the older protocol", init_producer_id=4, produce=10, txn_offset_commit=3, end_txn=1, adds=True)  # librdkafka
VERSION_2 = Protocol("version 2", init_producer_id=5, produce=13, txn_offset_commit=5, end_txn=5, adds=False)  # Java


class Refused(Exception):
    """Raised when an error prevents the transaction from continuing."""

    def __init__(self, code: ErrorCode) -> None:
        super().__init__(code.name)
        self.code = code


class TransactionalProducer:
    """A transactional producer on the connections of `client`. Its methods are generators that may raise Refused."""

    def __init__(
        self,
        client: CheckedClient,
        history: History,
        late: LateRequests,
        *,
        transactional_id: str,
        protocol: Protocol,
        topic_ids: Mapping[str, UUID],
    ) -> None:
        self._client = client
        self._history = history
        self._late = late
        self.transactional_id = transactional_id
        self.protocol = protocol
        self._topic_ids = topic_ids
        self.identity = Identity(-1, -1)
        self._sequences: dict[Place, int] = {}  # the next sequence number, by topic and partition
        self._coordinators: dict[int, str | None] = {}  # the cached hosts, by FindCoordinator key type
        # Whether a batch of this epoch is not acknowledged: then the next sequence number is unknown.
        self.has_gap = False

    def init(self) -> Script:
        """Get the first epoch, which fences a predecessor, or the next one (KIP-360). An open transaction is aborted."""
        request = InitProducerIdRequest(
            transactional_id=self.transactional_id,
            transaction_timeout_ms=TIMEOUT_MS,
            producer_id=self.identity.producer_id,
            producer_epoch=self.identity.epoch,
        )
        response = yield from self._ask(request, self.protocol.init_producer_id)
        self._set_identity(Identity(response.producer_id, response.producer_epoch))

    def _set_identity(self, identity: Identity) -> None:
        if identity.producer_id == self.identity.producer_id and identity.epoch <= self.identity.epoch:
            raise InvariantBroken(f"{self._client.name}: after epoch {self.identity.epoch} it is given {identity.epoch}")
        self._history.event_counts["new producer id"] += self.identity.producer_id not in (-1, identity.producer_id)
        self._client.note(f"{self.transactional_id} is producer {identity.producer_id} in epoch {identity.epoch}")
        self._history.identified(identity)
        self.identity, self._sequences, self.has_gap = identity, {}, False

    @property
    def _identity_fields(self) -> dict[str, Any]:
        producer_id, epoch = self.identity
        return {"transactional_id": self.transactional_id, "producer_id": producer_id, "producer_epoch": epoch}

    def send(self, batches: Sequence[Sequence[Output]], *, delayed: bool = False) -> Script:
        """Write batches to one partition, all in flight at once. With `delayed`, keep them for late delivery and time out."""
        topic, index = batches[0][0].place
        if self.protocol.adds:
            yield from self._add_partition(topic, index)
        pending = [(outputs, self._produce_request(outputs)) for outputs in batches]
        self.has_gap = True  # until all batches are acknowledged
        is_retry = False
        while pending:
            self._client.doing = f"to write to {topic}-{index}"
            leader = yield from self._client.leader_of(self._topic_ids[topic], index)
            if leader is not None:
                attempts = [Sent(request, self.protocol.produce, leader.host) for _, request in pending]
                for attempt in attempts:
                    self._late.keep(self.transactional_id, attempt)
                if delayed:
                    raise Refused(ErrorCode.REQUEST_TIMED_OUT)
                outcomes = yield all_of(
                    [
                        self._client.send_request(attempt.request, version_max=attempt.version, host=attempt.host)
                        for attempt in attempts
                    ]
                )
                # A restarted broker knows only a producer's last batch, and reports a retry of the one before it as out of order.
                tolerates_out_of_order = is_retry and len(batches) > 1
                for (outputs, _), outcome in zip(list(pending), outcomes, strict=True):
                    if not self._handle_produce_response(outputs, outcome, tolerates_out_of_order=tolerates_out_of_order):
                        break  # this batch and all later ones are sent again
                    del pending[0]
                is_retry = True
            if pending:
                self._client.routes.doubt(self._topic_ids[topic], index)  # marks the cached leader as stale
                yield self._client.sleep(*RETRY_MS)
        self.has_gap = False

    def _add_partition(self, topic: str, index: int) -> Script:
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.transactional_id,
            v3_and_below_producer_id=self.identity.producer_id,
            v3_and_below_producer_epoch=self.identity.epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[index])],
        )
        yield from self._ask(
            request, version=0, code_of=lambda r: r.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        )

    def _produce_request(self, outputs: Sequence[Output]) -> ProduceRequest:
        topic_name, index = place = outputs[0].place
        sequence = self._sequences.get(place, 0)
        self._sequences[place] = sequence + len(outputs)
        for output in outputs:
            output.is_fenced = self._is_fenced()
        records = build_batch(
            [(output.key, output.value) for output in outputs],
            self._client.wall_ms,
            producer_id=self.identity.producer_id,
            producer_epoch=self.identity.epoch,
            base_sequence=sequence,
            transactional=True,
        )
        topic = TopicProduceData(partition_data=[PartitionProduceData(index=index, records=records)])
        if self.protocol.produce >= BY_ID_SINCE:
            topic.topic_id = self._topic_ids[topic_name]
        else:
            topic.name = topic_name
        return ProduceRequest(transactional_id=self.transactional_id, acks=-1, timeout_ms=10_000, topic_data=[topic])

    def _handle_produce_response(self, outputs: Sequence[Output], outcome: Any, *, tolerates_out_of_order: bool) -> bool:
        """Record the offsets of a written batch, and return True. Returns False if the batch has to be sent again."""
        if not isinstance(outcome, Response):
            return False
        response = outcome.responses[0].partition_responses[0]  # type: ignore[attr-defined]
        also_refusals = frozenset({ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER} if tolerates_out_of_order else ())
        if not self._has_succeeded("Produce", error_of(response.error_code), also_refusals):
            return False
        self._client.note(f"{outputs[0].value.decode()} is at {response.base_offset}")
        for offset, output in enumerate(outputs, response.base_offset):
            self._history.stored(output.value, offset)
        return True

    def send_offsets(self, transaction: Transaction, topic: str, group: str, member_id: str, generation: int) -> Script:
        """Add the offsets after the transaction's inputs, with its name as their metadata."""
        if self.protocol.adds:
            yield from self._ask(AddOffsetsToTxnRequest(**self._identity_fields, group_id=group), version=0)
        partitions = [
            TxnOffsetCommitRequestPartition(
                partition_index=index, committed_offset=offsets.stop, committed_metadata=f"{transaction.name}:"
            )
            for index, offsets in transaction.inputs.items()
        ]
        topics = [TxnOffsetCommitRequestTopic(name=topic, partitions=partitions)]
        request = TxnOffsetCommitRequest(
            **self._identity_fields, group_id=group, generation_id=generation, member_id=member_id, topics=topics
        )
        is_fenced = self._is_fenced()  # if so before the request, the coordinator must refuse it

        def code_of(response: Any) -> int:
            return max(int(partition.error_code) for partition in response.topics[0].partitions)

        yield from self._ask(request, self.protocol.txn_offset_commit, code_of, group=group)
        if is_fenced:
            raise InvariantBroken(f"a fenced producer has written the offsets of {transaction.name}")

    def end(self, transaction: Transaction, *, commit: bool) -> Script:
        """Commit or abort. If this raises Refused, the outcome of a commit is unknown."""
        name = self._client.name
        transaction.commit_asked = commit
        if not commit or self._is_fenced():  # the transaction can only abort, whatever the response
            self._history.ended(transaction, committed=False, witness=f"{name}, which {'is fenced' if commit else 'aborts it'}")
        self._client.note(f"{'commits' if commit else 'aborts'} {transaction.name}")
        response = yield from self._ask(EndTxnRequest(**self._identity_fields, committed=commit), self.protocol.end_txn)
        self._history.ended(transaction, committed=commit, witness=f"the coordinator's answer to {name}")
        self._history.event_counts[f"{'commit' if commit else 'abort'} in {self.protocol.name}"] += 1
        if not self.protocol.adds:  # version 2 gets a new epoch after every transaction
            self._set_identity(Identity(response.producer_id, response.producer_epoch))

    def _is_fenced(self) -> bool:  # whether a newer epoch was given out; the simulation knows that, a real client would not
        is_fenced = self._history.is_fenced(self.identity)
        self._history.event_counts["a fenced producer goes on"] += is_fenced
        return is_fenced

    def _ask(
        self, request: Request, version: int, code_of: Callable[[Any], int] = lambda r: r.error_code, *, group: str | None = None
    ) -> Script:
        """Repeat a request to the coordinator of the transactional id, or of a group, until it succeeds; returns the response."""
        client, what = self._client, type(request).__name__.removesuffix("Request")
        key, key_type = (self.transactional_id, TRANSACTION_KEY) if group is None else (group, GROUP_KEY)
        while True:
            client.doing = what  # reported if the run gets stuck
            pause_ms = RETRY_MS
            # The host is taken out of the cache, and put back only if its response shows that it is the coordinator.
            host = self._coordinators.pop(key_type, None) or (yield from client.coordinator_of(key, key_type))
            response = (yield from self._exchange(Sent(request, version, host))) if host is not None else None
            if response is not None:
                code = error_of(code_of(response))
                if code not in RETRIABLE or code is ErrorCode.CONCURRENT_TRANSACTIONS:
                    self._coordinators[key_type], pause_ms = host, CONCURRENT_RETRY_MS
                if self._has_succeeded(what, code, REJOIN if group is not None else frozenset()):
                    return response
            yield client.sleep(*pause_ms)

    def _exchange(self, sent: Sent) -> Script:
        """Send a request once. Returns the response, or None if it failed or cannot be trusted."""
        client = self._client
        if sent not in self._late.kept.get(self.transactional_id, ()):
            self._late.keep(self.transactional_id, sent)
        is_coordinator = client.oracle.coordinates(sent.host, TRANSACTION_STATE, self.transactional_id)
        outcome = yield client.send_request(sent.request, version_max=sent.version, host=sent.host)
        if isinstance(outcome, Response):
            # Ignore a replaced coordinator's response to an EndTxn of the older protocol (see the module's docstring).
            is_doubtful = sent.fits_any_transaction and isinstance(sent.request, EndTxnRequest) and not is_coordinator
            return None if is_doubtful else outcome
        self._history.event_counts["EndTxn unanswered"] += isinstance(sent.request, EndTxnRequest)
        if sent.fits_any_transaction:  # drop the request from the network, so that it cannot arrive in a later transaction
            client.simulation.wires.cut_connections(sent.host, client.name)
        return None

    def _has_succeeded(self, what: str, code: ErrorCode, also_refusals: frozenset[ErrorCode]) -> bool:
        """Return False for a retriable error. Raises Refused for a fatal one, and InvariantBroken for an impossible one."""
        if code is ErrorCode.NONE:
            return True
        self._client.note(f"{what}: {code.name}")
        self._history.event_counts[code.name] += 1
        if code in RETRIABLE:
            return False
        if code in REFUSALS | also_refusals:
            raise Refused(code)
        raise InvariantBroken(f"{self._client.name}: {what} ended in {code.name}")
