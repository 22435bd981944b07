"""A scripted transactional producer for raw conformance tests, and helpers that read a log together with its markers.

Requests use the versions of either transaction protocol, and results are returned as names of error codes. Only errors that
depend on timing are retried: a coordinator that is loading, and a transaction whose markers are still being written.
"""

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import describe_producers, write_txn_markers
from tinykraft_wire.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from tinykraft_wire.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.builder import ControlType, build_batch, control_type
from tinykraft_wire.record.records import Record, iter_records
from waiting import wait_until

from .raw import Raw

TRANSACTION_KEY = 1
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
LATEST = -1
TIMEOUT_MS = 60_000
NOT_YET = {"COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR", "CONCURRENT_TRANSACTIONS"}


@dataclass(frozen=True)
class Protocol:
    """The versions of the requests, which select the protocol."""

    produce: int
    end: int
    offsets: int
    # KIP-890: partitions are added by writing to them, and the end of each transaction raises the epoch.
    is_version_2: bool = False


OLD, NEW = Protocol(produce=11, end=4, offsets=4), Protocol(produce=12, end=5, offsets=5, is_version_2=True)


def code(answer: Any) -> str:
    return ErrorCode(answer.error_code).name


def settled(ask: Callable[[], Any], name: Callable[[Any], str] = code) -> Any:
    """Repeat a request until its error is not a temporary one, and return that response."""
    answers = []

    def is_settled() -> bool:
        answers.append(ask())
        return name(answers[-1]) not in NOT_YET

    wait_until(is_settled, "an answer that asks for no retry", 60)
    return answers[-1]


def wait_for_coordinator(raw: Raw) -> None:
    """Wait until the broker has loaded every partition of `__transaction_state`."""
    settled(lambda: raw.ask(FindCoordinatorRequest(key_type=TRANSACTION_KEY, coordinator_keys=["any"])).coordinators[0])
    everywhere = DescribeTransactionsRequest(transactional_ids=[f"somewhere-{number}" for number in range(200)])
    wait_until(lambda: not NOT_YET & set(map(code, raw.ask(everywhere, 0).transaction_states)), "the coordinator has loaded")
    settled(lambda: raw.ask(ListTransactionsRequest(), 0))


class Transactor:
    """One producer of a transactional id. `options` replace fields of a request."""

    def __init__(self, raw: Raw, transactional_id: str, protocol: Protocol = OLD) -> None:
        self.raw, self.transactional_id, self.protocol = raw, transactional_id, protocol
        self.producer_id = self.epoch = -1
        self.sequences: Counter[tuple[str, int]] = Counter()

    def _own(self, options: dict[str, Any]) -> dict[str, Any]:
        return {
            "transactional_id": self.transactional_id,
            "producer_id": self.producer_id,
            "producer_epoch": self.epoch,
        } | options

    def _continue_as(self, answer: Any) -> None:
        if (answer.producer_id, answer.producer_epoch) != (self.producer_id, self.epoch):
            self.producer_id, self.epoch = answer.producer_id, answer.producer_epoch
            self.sequences.clear()

    def init(self, version: int = 5, **options: Any) -> str:
        """Send InitProducerId as a new producer, or as an existing one if `producer_id` and `producer_epoch` are given."""
        values: dict[str, Any] = {"transactional_id": self.transactional_id, "transaction_timeout_ms": TIMEOUT_MS} | options
        answer = settled(lambda: self.raw.ask(InitProducerIdRequest(**values), version))
        if code(answer) == "NONE":
            self._continue_as(answer)
        return code(answer)

    def add(self, *partitions: tuple[str, int], version: int = 3, **options: Any) -> list[str]:
        """Send AddPartitionsToTxn and return the error of each partition."""
        fields = {f"v3_and_below_{name}": value for name, value in self._own(options).items()}
        request = AddPartitionsToTxnRequest(v3_and_below_topics=by_topic(*partitions), **fields)

        def ask() -> list[str]:
            found = errors_by_partition(self.raw.ask(request, version).results_by_topic_v3_and_below)
            return [found[partition] for partition in partitions]

        return list(settled(ask, lambda errors: str(errors[0])))

    def produce(self, topic: str, *values: bytes, index: int = 0, version: int | None = None, **options: Any) -> str:
        """Send Produce without AddPartitionsToTxn. `options` are fields of the batch, or the request's `transactional_id`."""
        fields = self._own({"base_sequence": self.sequences[topic, index], "transactional": True} | options)
        transactional_id = fields.pop("transactional_id")
        records = build_batch([Record(0, int(time.time() * 1000), b"k", value) for value in values], **fields)
        data = [TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=index, records=records)])]
        request = ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=data)
        answer = settled(lambda: self.raw.ask(request, version or self.protocol.produce).responses[0].partition_responses[0])
        if code(answer) == "NONE" and "base_sequence" not in options:
            self.sequences[topic, index] += len(values)
        return code(answer)

    def write(self, topic: str, *values: bytes, index: int = 0) -> None:
        """Write records as a real client does, first adding the partition if the protocol requires it."""
        if not self.protocol.is_version_2:
            added = self.add((topic, index))
            assert added == ["NONE"], added
        produced = self.produce(topic, *values, index=index)
        assert produced == "NONE", produced

    def add_offsets(self, group: str, version: int = 4, **options: Any) -> str:
        return code(settled(lambda: self.raw.ask(AddOffsetsToTxnRequest(group_id=group, **self._own(options)), version)))

    def commit_offset(
        self,
        group: str,
        topic: str,
        offset: int,
        *,
        index: int = 0,
        metadata: str = "",
        version: int | None = None,
        **options: Any,
    ) -> str:
        """Send TxnOffsetCommit without AddOffsetsToTxn."""
        item = TxnOffsetCommitRequestPartition(partition_index=index, committed_offset=offset, committed_metadata=metadata)
        topics = [TxnOffsetCommitRequestTopic(name=topic, partitions=[item])]
        request = TxnOffsetCommitRequest(group_id=group, topics=topics, **self._own(options))
        chosen = self.protocol.offsets if version is None else version
        return code(settled(lambda: self.raw.ask(request, chosen).topics[0].partitions[0]))

    def send_offset(self, group: str, topic: str, offset: int, **options: Any) -> str:
        """Commit an offset as a real client does, first adding the group if the protocol requires it."""
        if not self.protocol.is_version_2:
            added = self.add_offsets(group)
            assert added == "NONE", added
        return self.commit_offset(group, topic, offset, **options)

    def end(self, *, commit: bool, version: int | None = None, **options: Any) -> str:
        """Send EndTxn and, if it succeeds, wait until the markers are written."""
        chosen = self.protocol.end if version is None else version
        answer = settled(lambda: self.raw.ask(EndTxnRequest(committed=commit, **self._own(options)), chosen))
        if code(answer) == "NONE":
            if chosen >= NEW.end:
                self._continue_as(answer)
            self.wait_for("CompleteCommit" if commit else "CompleteAbort")
        return code(answer)

    def commit(self, **options: Any) -> str:
        return self.end(commit=True, **options)

    def abort(self, **options: Any) -> str:
        return self.end(commit=False, **options)

    def described(self) -> Any:
        return self.raw.ask(DescribeTransactionsRequest(transactional_ids=[self.transactional_id]), 0).transaction_states[0]

    def wait_for(self, state: str) -> None:
        def is_there() -> bool:
            found = self.described()
            return bool(found.transaction_state == state and found.producer_epoch >= self.epoch)

        wait_until(is_there, f"{self.transactional_id} is in the state {state}", 60)


def by_topic(*partitions: tuple[str, int]) -> list[AddPartitionsToTxnTopic]:
    names = dict.fromkeys(topic for topic, _ in partitions)
    return [
        AddPartitionsToTxnTopic(name=name, partitions=[index for topic, index in partitions if topic == name]) for name in names
    ]


def errors_by_partition(topics: Any) -> dict[tuple[str, int], str]:
    """Return the error of each partition in an AddPartitionsToTxn response."""
    return {
        (topic.name, result.partition_index): ErrorCode(result.partition_error_code).name
        for topic in topics
        for result in topic.results_by_partition
    }


def write_marker(raw: Raw, topic: str, *, index: int = 0, version: int = 1, **fields: Any) -> str:
    """Send WriteTxnMarkers, as a coordinator or the tool that aborts a hanging transaction does."""
    topics = [write_txn_markers.WritableTxnMarkerTopic(name=topic, partition_indexes=[index])]
    request = write_txn_markers.WriteTxnMarkersRequest(markers=[write_txn_markers.WritableTxnMarker(topics=topics, **fields)])
    return code(raw.ask(request, version).markers[0].topics[0].partitions[0])


def fetch_request(topic: str, offset: int = 0, *, index: int = 0, max_bytes: int = 1 << 20, **options: Any) -> FetchRequest:
    partitions = [FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes)]
    values: dict[str, Any] = {"max_wait_ms": 0, "min_bytes": 1, "isolation_level": READ_COMMITTED} | options
    return FetchRequest(topics=[FetchTopic(topic=topic, partitions=partitions)], **values)


def fetch(raw: Raw, topic: str, offset: int = 0, *, version: int = 12, **options: Any) -> Any:
    """The answer for one partition, `read_committed` unless `options` say otherwise."""
    return raw.ask(fetch_request(topic, offset, **options), version).responses[0].partitions[0]


def shown(data: Any) -> list[str]:
    """The values in a fetched partition; a marker is COMMIT or ABORT and its producer epoch."""
    return [
        f"{ControlType(control_type(record.key)).name} {header.producer_epoch}"
        if header.is_control
        else bytes(record.value or b"").decode()
        for header, batch in iter_batches(bytes(data.records or b""))
        for record in iter_records(batch, header)
    ]


def whole_log(raw: Raw, topic: str, index: int = 0) -> list[str]:
    return shown(fetch(raw, topic, index=index, isolation_level=READ_UNCOMMITTED))


def aborted(data: Any) -> list[tuple[int, int]]:
    """Producer id and first offset of the aborted transactions that come with a fetched partition."""
    return [(transaction.producer_id, transaction.first_offset) for transaction in data.aborted_transactions]


def list_offset(raw: Raw, topic: str, isolation_level: int, timestamp: int = LATEST, *, index: int = 0, version: int = 9) -> Any:
    topics = [ListOffsetsTopic(name=topic, partitions=[ListOffsetsPartition(partition_index=index, timestamp=timestamp)])]
    return (
        raw.ask(ListOffsetsRequest(replica_id=-1, isolation_level=isolation_level, topics=topics), version)
        .topics[0]
        .partitions[0]
    )


def active_producers(raw: Raw, topic: str) -> list[Any]:
    request = describe_producers.DescribeProducersRequest(
        topics=[describe_producers.TopicRequest(name=topic, partition_indexes=[0])]
    )
    return list(raw.ask(request).topics[0].partitions[0].active_producers)
