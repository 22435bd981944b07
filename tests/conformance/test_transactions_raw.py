"""Conformance tests of transactions with raw requests, against tinykraft and Apache Kafka.

They cover the old protocol (`OLD`), version 2 of KIP-890 (`NEW`), old API versions, and every error code.

A `Transactor` is a producer made of raw requests. Its methods return the name of the error code, and their keyword arguments
override request fields. `produce` and `commit_offset` send only that one request, whereas `write` and `send_offset` first add the
partition or the group to the transaction, as a real client does. `described` returns the DescribeTransactions result.

`whole_log` returns all values of a partition, and `shown` those of one fetch. A marker appears there with its producer epoch, as
in "COMMIT 1". `fetch` is read_committed by default, and `aborted` lists its aborted transactions as (producer id, first offset).
"""

import time
from collections.abc import Callable, Iterator
from copy import copy
from typing import Any

import pytest
from tinykraft_wire.protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTransaction
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.fetch import FetchRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestTopic
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import iter_records
from waiting import wait_until

from .conftest import Target
from .raw import Raw
from .test_groups_raw import Member, is_loaded
from .transactor import (
    NEW,
    OLD,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    TIMEOUT_MS,
    TRANSACTION_KEY,
    Protocol,
    Transactor,
    aborted,
    active_producers,
    by_topic,
    code,
    errors_by_partition,
    fetch,
    fetch_request,
    list_offset,
    shown,
    wait_for_coordinator,
    whole_log,
    write_marker,
)

Start = Callable[..., Transactor]
STATE_TOPIC = "__transaction_state"
MAX_TIMESTAMP, EARLIEST = -3, -2
both_protocols = pytest.mark.parametrize("protocol", [OLD, NEW], ids=["old", "version-2"])


@pytest.fixture
def raw(target: Target) -> Iterator[Raw]:
    with Raw(target) as connected:
        wait_for_coordinator(connected)
        yield connected


@pytest.fixture
def topic(raw: Raw, target: Target) -> str:
    """Create a topic with two partitions, and wait until the broker leads them."""
    name = target.fresh("topic")
    request = CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=2, replication_factor=1)], timeout_ms=30_000)
    assert code(raw.ask(request).topics[0]) == "NONE"
    wait_until(lambda: {code(list_offset(raw, name, 0, index=index)) for index in (0, 1)} == {"NONE"}, f"{name} is led")
    return name


@pytest.fixture
def group(raw: Raw, target: Target) -> str:
    name = target.fresh("group")
    wait_until(lambda: is_loaded(raw, name), "the group coordinator has loaded")
    return name


@pytest.fixture
def start(raw: Raw, target: Target) -> Start:
    """Return a function that initializes a producer with a new transactional id, or with the id of `after`, which it fences."""

    def make(protocol: Protocol = OLD, after: Transactor | None = None, **options: Any) -> Transactor:
        producer = Transactor(raw, after.transactional_id if after else target.fresh("txn"), protocol)
        assert producer.init(**options) == "NONE"
        return producer

    return make


def write_plain(raw: Raw, topic: str, value: bytes) -> None:
    """Write a record outside any transaction."""
    outside = Transactor(raw, "")
    assert outside.produce(topic, value, transactional=False, transactional_id=None, base_sequence=-1) == "NONE"


class TestCoordinator:
    """FindCoordinator, and the coordinator's topic."""

    @pytest.mark.parametrize("version", [1, 3, 4, 6])
    def test_coordinator_is_found(self, raw: Raw, target: Target, version: int) -> None:
        if version < 4:
            found = raw.ask(FindCoordinatorRequest(key="id", key_type=TRANSACTION_KEY), version)
        else:
            (found,) = raw.ask(FindCoordinatorRequest(coordinator_keys=["id"], key_type=TRANSACTION_KEY), version).coordinators
        assert (code(found), found.node_id, f"{found.host}:{found.port}") == ("NONE", 1, target.bootstrap_servers)

    def test_state_topic_is_internal_and_compacted(self, raw: Raw) -> None:
        (metadata,) = raw.ask(MetadataRequest(topics=[MetadataRequestTopic(name=STATE_TOPIC)])).topics
        assert (code(metadata), metadata.is_internal, len(metadata.partitions)) == ("NONE", True, 5)
        names = ["cleanup.policy", "compression.type", "min.insync.replicas", "unclean.leader.election.enable"]
        resource = DescribeConfigsResource(resource_type=2, resource_name=STATE_TOPIC, configuration_keys=names)
        configs = {
            config.name: config.value for config in raw.ask(DescribeConfigsRequest(resources=[resource])).results[0].configs
        }
        assert [configs[name] for name in names] == ["compact", "uncompressed", "1", "false"]
        outside = Transactor(raw, "")
        refusal = outside.produce(STATE_TOPIC, b"v", transactional=False, transactional_id=None, base_sequence=-1)
        assert refusal == "INVALID_TOPIC_EXCEPTION"


class TestInitProducerId:
    """Epochs, and who is fenced."""

    @pytest.mark.parametrize("version", range(6))
    def test_each_start_raises_the_epoch(self, start: Start, version: int) -> None:
        first = start(version=version)
        second = start(after=first, version=version)
        assert (first.epoch, second.epoch, second.producer_id) == (0, 1, first.producer_id)
        assert start().producer_id != first.producer_id

    def test_invalid_requests_are_rejected(self, raw: Raw, target: Target) -> None:
        producer = Transactor(raw, target.fresh("txn"))
        assert producer.init(transactional_id="") == "INVALID_REQUEST"
        for timeout_ms in (-1, 0, 900_001):
            assert producer.init(transaction_timeout_ms=timeout_ms) == "INVALID_TRANSACTION_TIMEOUT"
        assert producer.init(producer_id=5) == producer.init(producer_epoch=5) == "INVALID_REQUEST"
        assert code(producer.described()) == "TRANSACTIONAL_ID_NOT_FOUND"
        refused = raw.ask(InitProducerIdRequest(transactional_id="", transaction_timeout_ms=1), 5)
        assert (refused.producer_id, refused.producer_epoch) == (-1, -1)
        assert producer.init(transaction_timeout_ms=900_000) == "NONE"

    def test_a_producer_raises_its_own_epoch_and_may_retry(self, start: Start) -> None:
        producer = start()
        for _ in range(2):
            assert (producer.init(producer_id=producer.producer_id, producer_epoch=0), producer.epoch) == ("NONE", 1)
        assert (producer.init(producer_id=producer.producer_id, producer_epoch=1), producer.epoch) == ("NONE", 2)
        for producer_id, epoch in [(producer.producer_id, 0), (producer.producer_id, 3), (producer.producer_id + 1, 2)]:
            # The first argument is the request's version.
            assert producer.init(4, producer_id=producer_id, producer_epoch=epoch) == "PRODUCER_FENCED"
            assert producer.init(3, producer_id=producer_id, producer_epoch=epoch) == "INVALID_PRODUCER_EPOCH"

    def test_a_fenced_producer_cannot_come_back(self, start: Start) -> None:
        first = start()
        start(after=first)
        assert first.init(producer_id=first.producer_id, producer_epoch=first.epoch) == "PRODUCER_FENCED"

    def test_unknown_transactional_id_gets_a_new_producer_id(self, start: Start) -> None:
        producer = start(producer_id=1 << 40, producer_epoch=7)
        assert (producer.producer_id != 1 << 40, producer.epoch) == (True, 0)

    @both_protocols
    def test_successor_aborts_the_open_transaction(self, raw: Raw, start: Start, topic: str, protocol: Protocol) -> None:
        first = start(protocol)
        first.write(topic, b"a")
        second = start(protocol, after=first)
        assert (second.epoch, second.described().transaction_state) == (2, "Empty")
        assert whole_log(raw, topic) == ["a", "ABORT 1"]
        assert first.produce(topic, b"b") == first.produce(topic, b"b", index=1) == "INVALID_PRODUCER_EPOCH"
        assert first.commit() == first.abort() == "PRODUCER_FENCED"
        second.write(topic, b"c")
        assert second.commit() == "NONE"
        assert whole_log(raw, topic) == ["a", "ABORT 1", "c", f"COMMIT {second.epoch}"]

    @both_protocols
    def test_init_by_the_same_producer_aborts_its_open_transaction(
        self, raw: Raw, start: Start, topic: str, protocol: Protocol
    ) -> None:
        producer = start(protocol)
        producer.write(topic, b"a")
        assert (producer.init(producer_id=producer.producer_id, producer_epoch=0), producer.epoch) == ("NONE", 1)
        assert whole_log(raw, topic) == ["a", "ABORT 1"]


class TestAddPartitions:
    """AddPartitionsToTxn and AddOffsetsToTxn."""

    @pytest.mark.parametrize("version", range(4))
    def test_partitions_are_added_once(self, start: Start, topic: str, version: int) -> None:
        producer = start()
        assert producer.add((topic, 0), version=version) == ["NONE"]
        assert producer.add((topic, 0), (topic, 1), version=version) == ["NONE", "NONE"]
        assert [(added.topic, sorted(added.partitions)) for added in producer.described().topics] == [(topic, [0, 1])]

    def test_no_partition_is_added_if_one_is_invalid(self, start: Start, topic: str) -> None:
        producer = start()
        assert producer.add((topic, 0), (topic, 2), (topic, -1), ("never-made", 0), (STATE_TOPIC, 0)) == [
            "OPERATION_NOT_ATTEMPTED",
            *["UNKNOWN_TOPIC_OR_PARTITION"] * 3,
            "TOPIC_AUTHORIZATION_FAILED",
        ]
        assert producer.described().transaction_state == "Empty"

    @pytest.mark.parametrize(
        ("version", "fenced"),
        [(0, "INVALID_PRODUCER_EPOCH"), (1, "INVALID_PRODUCER_EPOCH"), (2, "PRODUCER_FENCED"), (3, "PRODUCER_FENCED")],
    )
    def test_wrong_producer_id_or_epoch_is_rejected(
        self, start: Start, topic: str, group: str, version: int, fenced: str
    ) -> None:
        producer = start(after=start())
        wrong: list[tuple[dict[str, Any], str]] = [
            ({"producer_epoch": 0}, fenced),
            ({"producer_epoch": 2}, fenced),
            ({"producer_id": producer.producer_id + 1}, "INVALID_PRODUCER_ID_MAPPING"),
            ({"transactional_id": "never-begun"}, "INVALID_PRODUCER_ID_MAPPING"),
            ({"transactional_id": ""}, "INVALID_REQUEST"),
        ]
        for options, expected in wrong:
            assert producer.add((topic, 0), version=version, **options) == [expected], options
            assert producer.add_offsets(group, version, **options) == expected, options
            assert producer.commit(version=version, **options) == expected, options
        assert producer.described().transaction_state == "Empty"

    @pytest.mark.parametrize("version", [4, 5])
    def test_broker_request_verifies_or_adds_for_several_transactions(
        self, raw: Raw, start: Start, topic: str, version: int
    ) -> None:
        checked, added, stale = start(), start(), start()
        checked.add((topic, 0))
        start(after=stale)
        transactions = [
            AddPartitionsToTxnTransaction(
                transactional_id=producer.transactional_id,
                producer_id=producer.producer_id,
                producer_epoch=producer.epoch,
                verify_only=producer is not added,
                topics=by_topic((topic, 0), (topic, 1)),
            )
            for producer in (checked, added, stale)
        ]
        response = raw.ask(AddPartitionsToTxnRequest(transactions=transactions), version)
        found = {result.transactional_id: errors_by_partition(result.topic_results) for result in response.results_by_transaction}
        assert (code(response), found) == (
            "NONE",
            {
                checked.transactional_id: {(topic, 0): "NONE", (topic, 1): "TRANSACTION_ABORTABLE"},
                added.transactional_id: {(topic, 0): "NONE", (topic, 1): "NONE"},
                stale.transactional_id: {(topic, 0): "PRODUCER_FENCED", (topic, 1): "PRODUCER_FENCED"},
            },
        )
        assert [sorted(producer.described().topics[0].partitions) for producer in (checked, added)] == [[0], [0, 1]]


class TestProduce:
    """Verification (KIP-890), sequences and epochs."""

    @pytest.mark.parametrize(
        ("version", "expected"), [(3, "INVALID_TXN_STATE"), (10, "INVALID_TXN_STATE"), (11, "TRANSACTION_ABORTABLE")]
    )
    def test_write_to_a_partition_that_was_not_added_is_rejected(
        self, raw: Raw, start: Start, topic: str, version: int, expected: str
    ) -> None:
        producer = start()
        assert producer.produce(topic, b"before", version=version) == expected
        producer.write(topic, b"a")
        assert producer.produce(topic, b"beside", index=1, version=version) == expected
        assert producer.commit() == "NONE"
        assert producer.produce(topic, b"after", version=version) == expected
        assert (whole_log(raw, topic), whole_log(raw, topic, 1)) == (["a", "COMMIT 0"], [])

    def test_version_2_adds_the_partition_on_the_first_write(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start(NEW)
        assert producer.produce(topic, b"a", index=1) == "NONE"
        assert [(added.topic, added.partitions) for added in producer.described().topics] == [(topic, [1])]
        late = copy(producer)  # The copy keeps the epoch that the commit ends.
        assert producer.commit() == "NONE"
        assert late.produce(topic, b"late", index=1, base_sequence=1) == late.produce(topic, b"late") == "INVALID_PRODUCER_EPOCH"
        assert (whole_log(raw, topic), whole_log(raw, topic, 1)) == ([], ["a", "COMMIT 1"])

    @both_protocols
    def test_wrong_producer_id_epoch_or_transactional_id_is_rejected(
        self, raw: Raw, start: Start, topic: str, protocol: Protocol
    ) -> None:
        producer = start(protocol)
        assert producer.produce(topic, b"v", producer_epoch=1) == "INVALID_PRODUCER_EPOCH"
        assert producer.produce(topic, b"v", producer_id=producer.producer_id + 1) == "INVALID_PRODUCER_ID_MAPPING"
        assert producer.produce(topic, b"v", transactional_id="never-begun") == "INVALID_PRODUCER_ID_MAPPING"
        assert producer.produce(topic, b"v", transactional_id="") == "INVALID_REQUEST"
        assert producer.produce(topic, b"v", transactional_id=None) == "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
        assert producer.produce(topic, b"v", index=2) == "UNKNOWN_TOPIC_OR_PARTITION"
        assert (whole_log(raw, topic), producer.described().transaction_state) == ([], "Empty")

    @both_protocols
    def test_open_transaction_accepts_a_retry_but_no_gap_plain_or_control_batch(
        self, raw: Raw, start: Start, topic: str, protocol: Protocol
    ) -> None:
        producer = start(protocol)
        producer.write(topic, b"a", b"b")
        assert producer.produce(topic, b"a", b"b", base_sequence=0) == "NONE"
        assert producer.produce(topic, b"gap", base_sequence=5) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
        assert producer.produce(topic, b"outside", transactional=False) == "INVALID_TXN_STATE"
        assert producer.produce(topic, b"\0\0\0\0\0\0", control=True) == "INVALID_RECORD"
        assert whole_log(raw, topic) == ["a", "b"]

    def test_sequences_continue_in_the_old_protocol(self, start: Start, topic: str) -> None:
        producer = start()
        producer.write(topic, b"a", b"b")
        assert (producer.commit(), producer.add((topic, 0))) == ("NONE", ["NONE"])
        assert producer.produce(topic, b"c", base_sequence=3) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
        assert producer.produce(topic, b"c", base_sequence=2) == "NONE"

    def test_no_batch_overtakes_one_that_failed_its_verification(self, start: Start, topic: str) -> None:
        producer = start()
        assert producer.produce(topic, b"a") == "TRANSACTION_ABORTABLE"
        producer.add((topic, 0))
        assert producer.produce(topic, b"b", base_sequence=1) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
        assert [producer.produce(topic, value) for value in (b"a", b"b")] == ["NONE", "NONE"]

    def test_sequences_begin_at_0_in_version_2(self, start: Start, topic: str) -> None:
        producer = start(NEW)
        assert producer.produce(topic, b"a", base_sequence=3) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
        producer.write(topic, b"a", b"b")
        assert producer.commit() == "NONE"
        assert producer.produce(topic, b"c", base_sequence=2) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
        assert producer.produce(topic, b"c", base_sequence=0) == "NONE"


class TestEndTxn:
    """Outcomes, retries and markers."""

    @pytest.mark.parametrize("version", range(5))
    @pytest.mark.parametrize("commit", [True, False])
    def test_old_protocol_accepts_a_retry_but_not_the_opposite_outcome(
        self, raw: Raw, start: Start, topic: str, version: int, commit: bool
    ) -> None:
        producer = start()
        assert producer.commit(version=version) == producer.abort(version=version) == "INVALID_TXN_STATE"
        producer.write(topic, b"a")
        producer.add((topic, 1))
        assert [producer.end(commit=commit, version=version) for _ in range(2)] == ["NONE", "NONE"]
        assert producer.end(commit=not commit, version=version) == "INVALID_TXN_STATE"
        marker = "COMMIT 0" if commit else "ABORT 0"
        assert (whole_log(raw, topic), whole_log(raw, topic, 1)) == (["a", marker], [marker])

    @pytest.mark.parametrize("commit", [True, False])
    def test_version_2_raises_the_epoch_and_accepts_a_retry(
        self, target: Target, raw: Raw, start: Start, topic: str, commit: bool
    ) -> None:
        producer = start(NEW)
        assert producer.commit() == "INVALID_TXN_STATE"
        producer.write(topic, b"a")
        for _ in range(2):
            assert (producer.end(commit=commit, producer_epoch=0), producer.epoch) == ("NONE", 1)
        is_fenced = target.name == "ours" and not commit  # A known difference; see docs/broker.md.
        assert producer.end(commit=not commit, producer_epoch=0) == ("PRODUCER_FENCED" if is_fenced else "INVALID_TXN_STATE")
        assert producer.commit() == "INVALID_TXN_STATE"
        assert (producer.abort(), producer.epoch) == ("NONE", 2)
        assert producer.commit(producer_epoch=0) == producer.abort(producer_epoch=3) == "PRODUCER_FENCED"
        assert whole_log(raw, topic) == ["a", "COMMIT 1" if commit else "ABORT 1"]

    def test_version_2_aborts_when_nothing_has_begun(self, raw: Raw, start: Start) -> None:
        producer = start(NEW, after=start())
        assert producer.abort(producer_epoch=0) == producer.commit(producer_epoch=0) == "PRODUCER_FENCED"
        assert (producer.abort(), producer.epoch) == ("NONE", 2)
        refused = raw.ask(EndTxnRequest(transactional_id="never-begun", producer_id=1, producer_epoch=0), 5)
        assert (code(refused), refused.producer_id, refused.producer_epoch) == ("INVALID_PRODUCER_ID_MAPPING", -1, -1)

    def test_a_delayed_end_does_not_end_the_next_transaction(self, start: Start, topic: str) -> None:
        producer = start(NEW)
        producer.write(topic, b"a")
        assert producer.commit() == "NONE"
        producer.write(topic, b"b")
        assert producer.commit(producer_epoch=0) == producer.abort(producer_epoch=0) == "PRODUCER_FENCED"
        assert producer.described().transaction_state == "Ongoing"

    def test_marker_has_kafkas_binary_format(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        producer.write(topic, b"a")
        producer.commit()
        ((header, batch),) = iter_batches(bytes(fetch(raw, topic, 1).records))
        assert (header.is_control, header.is_transactional, header.codec, header.size) == (True, True, 0, 78)
        assert (header.producer_id, header.producer_epoch, header.base_sequence) == (producer.producer_id, 0, -1)
        (record,) = iter_records(batch, header)
        # Key: version 0, COMMIT. Value: version 0, coordinator epoch 0.
        assert (record.key, record.value) == (b"\0\0\0\1", bytes(6))

    def test_transaction_commits_after_its_topic_was_deleted(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        producer.write(topic, b"a")
        assert code(raw.ask(DeleteTopicsRequest(topic_names=[topic], timeout_ms=30_000), 5).responses[0]) == "NONE"
        wait_until(lambda: code(list_offset(raw, topic, 0)) == "UNKNOWN_TOPIC_OR_PARTITION", "the topic is gone")
        assert producer.commit() == "NONE"

    @both_protocols
    def test_a_transaction_times_out(self, target: Target, raw: Raw, start: Start, topic: str, protocol: Protocol) -> None:
        producer = start(protocol, transaction_timeout_ms=1)
        # The old protocol can begin a transaction without a record. Version 2 needs one, which may itself miss the timeout.
        if protocol is OLD:
            assert producer.add((topic, 0)) == ["NONE"]
        else:
            producer.produce(topic, b"a")
        producer.wait_for("CompleteAbort")
        assert (producer.described().producer_epoch, whole_log(raw, topic)[-1]) == (1, "ABORT 1")
        assert producer.produce(topic, b"late") == "INVALID_PRODUCER_EPOCH"
        is_fenced = target.name == "ours" or protocol is OLD  # A known difference; see docs/broker.md.
        assert producer.commit() == ("PRODUCER_FENCED" if is_fenced else "INVALID_TXN_STATE")
        assert (producer.init(producer_id=producer.producer_id, producer_epoch=0), producer.epoch) == ("NONE", 1)

    @pytest.mark.soak
    def test_exhausted_epoch_gives_a_new_producer_id(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start(NEW)
        while producer.epoch < 32766:  # The epoch is an int16, and 32767 is reserved for the last marker.
            assert producer.init() == "NONE"
        producer.write(topic, b"a")
        before = producer.producer_id
        for _ in range(2):
            assert producer.commit(producer_id=before, producer_epoch=32766) == "NONE"
            assert (producer.producer_id != before, producer.epoch) == (True, 0)
        producer.write(topic, b"b")
        assert producer.commit() == "NONE"
        assert whole_log(raw, topic) == ["a", "COMMIT 32767", "b", "COMMIT 1"]


class TestReading:
    """The last stable offset, and the aborted transactions of a Fetch."""

    @pytest.mark.parametrize("version", [4, 11, 12])
    def test_an_open_transaction_holds_back_all_that_follows(self, raw: Raw, start: Start, topic: str, version: int) -> None:
        first, second = start(), start(NEW)
        write_plain(raw, topic, b"before")
        first.write(topic, b"a")
        second.write(topic, b"b")
        write_plain(raw, topic, b"after")
        second.commit()
        data = fetch(raw, topic, version=version)
        assert (shown(data), data.last_stable_offset, data.high_watermark, aborted(data)) == (["before"], 1, 5, [])
        data = fetch(raw, topic, version=version, isolation_level=READ_UNCOMMITTED)
        assert (len(shown(data)), data.last_stable_offset, data.aborted_transactions) == (5, 1, None)
        for offset in (1, 3, 5):
            data = fetch(raw, topic, offset, version=version)
            assert (code(data), shown(data)) == ("NONE", [])
        first.abort()
        data = fetch(raw, topic, version=version)
        assert (len(shown(data)), data.last_stable_offset, aborted(data)) == (6, 6, [(first.producer_id, 1)])

    def test_fetch_lists_the_aborted_transactions_that_overlap_it(self, raw: Raw, start: Start, topic: str) -> None:
        long, short = start(), start()
        long.write(topic, b"0")  # Each value names the offsets at which it is stored.
        for _ in range(2):
            short.write(topic, b"1 and 3")
            short.abort()
        long.abort()
        short.write(topic, b"6")
        short.commit()
        first, second, third = (short.producer_id, 1), (short.producer_id, 3), (long.producer_id, 0)
        found = [aborted(fetch(raw, topic, offset)) for offset in (0, 2, 3, 5, 6)]
        assert found == [[first, second, third], [first, second, third], [second, third], [third], []]
        # This fetch returns one batch. The broker must list that batch's transaction, and may list more.
        assert third in aborted(fetch(raw, topic, max_bytes=1))

    def test_deleted_records_leave_their_transaction_aborted(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        producer.write(topic, b"0")
        producer.write(topic, b"1")
        topics = [DeleteRecordsTopic(name=topic, partitions=[DeleteRecordsPartition(partition_index=0, offset=1)])]
        assert code(raw.ask(DeleteRecordsRequest(topics=topics, timeout_ms=30_000)).topics[0].partitions[0]) == "NONE"
        assert list_offset(raw, topic, READ_COMMITTED).offset == fetch(raw, topic, 1).last_stable_offset == 1
        producer.abort()
        assert aborted(fetch(raw, topic, 1)) == [(producer.producer_id, 0)]

    def test_a_fetch_waits_for_the_marker(self, raw: Raw, target: Target, start: Start, topic: str) -> None:
        producer = start()
        with Raw(target) as reader:
            reader.send(fetch_request(topic, max_wait_ms=600_000), 12)
            producer.write(topic, b"a")
            assert not reader.is_answered(0.2)
            producer.commit()
            assert shown(reader.receive().responses[0].partitions[0]) == ["a", "COMMIT 0"]

    def test_a_session_reports_the_last_stable_offset(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        producer.write(topic, b"a")
        session = raw.ask(fetch_request(topic, session_epoch=0), 12).session_id
        assert raw.ask(FetchRequest(session_id=session, session_epoch=1, isolation_level=READ_COMMITTED), 12).responses == []
        producer.abort()
        response = raw.ask(FetchRequest(session_id=session, session_epoch=2, isolation_level=READ_COMMITTED), 12)
        data = response.responses[0].partitions[0]
        assert (data.last_stable_offset, aborted(data)) == (2, [(producer.producer_id, 0)])

    def test_list_offsets_respects_the_isolation_level(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        write_plain(raw, topic, b"before")
        time.sleep(0.01)
        moment = int(time.time() * 1000)
        producer.write(topic, b"a", b"b")

        def offsets(level: int) -> list[int]:
            return [list_offset(raw, topic, level, timestamp).offset for timestamp in (-1, EARLIEST, moment, MAX_TIMESTAMP)]

        assert offsets(READ_COMMITTED) == [1, 0, -1, -1]
        assert offsets(READ_UNCOMMITTED)[:3] == [3, 0, 1]
        assert list_offset(raw, topic, READ_COMMITTED, version=2).offset == 1
        producer.abort()
        assert offsets(READ_COMMITTED)[:3] == [4, 0, 1]


def committed(raw: Raw, group: str, topic: str, *, stable: bool = True) -> list[tuple[str, int]]:
    """Return the error and committed offset of both partitions."""
    topics = [OffsetFetchRequestTopic(name=topic, partition_indexes=[0, 1])]
    response = raw.ask(OffsetFetchRequest(group_id=group, topics=topics, require_stable=stable), 7)
    return [(code(partition), partition.committed_offset) for partition in response.topics[0].partitions]


def commit_outside(raw: Raw, group: str, topic: str, offset: int) -> None:
    """Commit an offset for partition 0 outside any transaction."""
    topics = [OffsetCommitRequestTopic(name=topic, partitions=[OffsetCommitRequestPartition(committed_offset=offset)])]
    assert code(raw.ask(OffsetCommitRequest(group_id=group, topics=topics), 9).topics[0].partitions[0]) == "NONE"


class TestOffsets:
    """Offsets in transactions (KIP-447)."""

    @pytest.mark.parametrize("version", range(6))
    def test_offsets_take_effect_only_on_commit(self, raw: Raw, start: Start, topic: str, group: str, version: int) -> None:
        producer = start(NEW if version == NEW.offsets else OLD)
        for offset, commit, before, after in [(5, False, -1, -1), (6, True, -1, 6), (7, False, 6, 6)]:
            assert producer.send_offset(group, topic, offset, version=version) == "NONE"
            assert [added.topic for added in producer.described().topics] == ["__consumer_offsets"]
            assert committed(raw, group, topic) == [("UNSTABLE_OFFSET_COMMIT", -1), ("NONE", -1)]
            assert committed(raw, group, topic, stable=False) == [("NONE", before), ("NONE", -1)]
            assert producer.end(commit=commit) == "NONE"
            assert committed(raw, group, topic) == [("NONE", after), ("NONE", -1)]

    def test_fetching_all_offsets_of_a_group_handles_pending_ones(self, raw: Raw, start: Start, topic: str, group: str) -> None:
        producer = start()
        commit_outside(raw, group, topic, 1)
        assert producer.send_offset(group, topic, 5) == producer.send_offset(group, topic, 5, index=1) == "NONE"
        for stable, expected in [(True, (0, "UNSTABLE_OFFSET_COMMIT", -1)), (False, (0, "NONE", 1))]:
            (found,) = raw.ask(OffsetFetchRequest(group_id=group, topics=None, require_stable=stable), 7).topics
            assert [
                (partition.partition_index, code(partition), partition.committed_offset) for partition in found.partitions
            ] == [expected]

    def test_offset_written_later_wins_whatever_the_commit_order(self, raw: Raw, start: Start, topic: str, group: str) -> None:
        first, second = start(), start(NEW)
        first.send_offset(group, topic, 5)
        commit_outside(raw, group, topic, 3)
        first.commit()
        assert committed(raw, group, topic)[0] == ("NONE", 3)
        first.send_offset(group, topic, 8)
        second.send_offset(group, topic, 7)
        second.commit()
        assert committed(raw, group, topic)[0] == ("UNSTABLE_OFFSET_COMMIT", -1)
        first.commit()
        assert committed(raw, group, topic)[0] == ("NONE", 7)

    @pytest.mark.parametrize(
        ("version", "expected"), [(0, "INVALID_TXN_STATE"), (3, "INVALID_TXN_STATE"), (4, "TRANSACTION_ABORTABLE")]
    )
    def test_offset_for_a_group_that_was_not_added_is_rejected(
        self, raw: Raw, start: Start, topic: str, group: str, version: int, expected: str
    ) -> None:
        assert start().commit_offset(group, topic, 5, version=version) == expected
        assert committed(raw, group, topic)[0] == ("NONE", -1)

    @both_protocols
    def test_invalid_offset_commits_are_rejected(
        self, raw: Raw, start: Start, topic: str, group: str, protocol: Protocol
    ) -> None:
        producer = start(protocol)
        assert producer.commit_offset(group, topic, 5, producer_epoch=1) == "INVALID_PRODUCER_EPOCH"
        assert producer.commit_offset(group, topic, 5, producer_id=producer.producer_id + 1) == "INVALID_PRODUCER_ID_MAPPING"
        assert producer.commit_offset(group, topic, 5, transactional_id="never-begun") == "INVALID_PRODUCER_ID_MAPPING"
        assert producer.send_offset(group, topic, 5, generation_id=1, member_id="m") == "ILLEGAL_GENERATION"
        assert producer.send_offset(group, topic, 5, index=2) == "UNKNOWN_TOPIC_OR_PARTITION"
        assert producer.send_offset(group, "never-made", 5) == "UNKNOWN_TOPIC_OR_PARTITION"
        assert producer.send_offset(group, topic, 5, metadata="m" * 4097) == "OFFSET_METADATA_TOO_LARGE"
        assert committed(raw, group, topic)[0] == ("NONE", -1)

    @both_protocols
    def test_successor_drops_pending_offsets(self, raw: Raw, start: Start, topic: str, group: str, protocol: Protocol) -> None:
        producer = start(protocol)
        producer.send_offset(group, topic, 5)
        start(after=producer)
        assert producer.commit_offset(group, topic, 6) == "INVALID_PRODUCER_EPOCH"
        assert committed(raw, group, topic)[0] == ("NONE", -1)

    @both_protocols
    def test_member_id_generation_and_instance_id_are_checked(
        self, target: Target, start: Start, topic: str, group: str, protocol: Protocol
    ) -> None:
        producer, member = start(protocol), Member(target, group, instance="one")
        with member.raw:
            member.join(session_timeout_ms=TIMEOUT_MS)
            own = {"generation_id": member.generation, "member_id": member.member_id, "group_instance_id": "one"}
            # Unlike OffsetCommit, also while the group waits for its assignment.
            assert producer.send_offset(group, topic, 1, **own) == "NONE"
            member.sync()
            wrong: list[tuple[dict[str, Any], str]] = [
                ({"generation_id": member.generation + 1}, "ILLEGAL_GENERATION"),
                ({"generation_id": -1}, "ILLEGAL_GENERATION"),
                ({"member_id": "other", "group_instance_id": None}, "UNKNOWN_MEMBER_ID"),
                ({"member_id": "other"}, "FENCED_INSTANCE_ID"),
                ({"group_instance_id": "other"}, "UNKNOWN_MEMBER_ID"),
            ]
            for options, expected in wrong:
                assert producer.send_offset(group, topic, 2, **(own | options)) == expected, options
            # Clients from before KIP-447 name no member.
            assert producer.send_offset(group, topic, 3) == "NONE"

    def test_deleted_offsets_stay_deleted(self, raw: Raw, start: Start, topic: str, group: str) -> None:
        producer = start()
        producer.send_offset(group, topic, 5)
        producer.send_offset(group, topic, 6, index=1)
        topics = [OffsetDeleteRequestTopic(name=topic, partitions=[OffsetDeleteRequestPartition(partition_index=0)])]
        assert code(raw.ask(OffsetDeleteRequest(group_id=group, topics=topics)).topics[0].partitions[0]) == "NONE"
        producer.commit()
        assert committed(raw, group, topic) == [("NONE", -1), ("NONE", 6)]
        producer.send_offset(group, topic, 7)
        assert code(raw.ask(DeleteGroupsRequest(groups_names=[group])).results[0]) == "NONE"
        producer.commit()
        assert committed(raw, group, topic) == [("NONE", -1), ("NONE", -1)]


class TestAdministration:
    """Describing and listing transactions, and markers written by an administrator (KIP-664)."""

    def test_a_transaction_is_described(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start()
        found = producer.described()
        assert (found.transaction_state, found.transaction_start_time_ms, found.topics) == ("Empty", -1, [])
        assert (found.producer_id, found.producer_epoch, found.transaction_timeout_ms) == (producer.producer_id, 0, TIMEOUT_MS)
        before = int(time.time() * 1000)
        producer.write(topic, b"a")
        began = producer.described().transaction_start_time_ms
        assert before - 1000 <= began <= time.time() * 1000 + 1000
        producer.write(topic, b"b", index=1)
        producer.commit()
        assert (producer.described().transaction_start_time_ms, producer.described().topics) == (began, [])
        states = raw.ask(DescribeTransactionsRequest(transactional_ids=["never-begun", ""]), 0).transaction_states
        assert [(state.transactional_id, code(state)) for state in states] == [
            ("never-begun", "TRANSACTIONAL_ID_NOT_FOUND"),
            ("", "INVALID_REQUEST"),
        ]

    def test_transactions_are_listed(self, raw: Raw, start: Start, topic: str) -> None:
        idle, busy = start(), start()
        busy.write(topic, b"a")
        ids = [idle.producer_id, busy.producer_id]
        empty, ongoing = (idle.transactional_id, "Empty"), (busy.transactional_id, "Ongoing")

        def listed(version: int, **filters: Any) -> set[tuple[str, str]]:
            response = raw.ask(ListTransactionsRequest(producer_id_filters=ids, **filters), version)
            assert code(response) == "NONE"
            return {(state.transactional_id, state.transaction_state) for state in response.transaction_states}

        assert listed(0) == listed(2, transactional_id_pattern="") == {empty, ongoing}
        assert listed(0, state_filters=["Ongoing", "Dead"]) == {ongoing}
        assert listed(0, state_filters=["ongoing"]) == set()
        # A transaction that never began counts as begun in 1970.
        assert listed(1, duration_filter=3_600_000) == {empty}
        assert listed(2, transactional_id_pattern=r"t.n-\d+") == {empty, ongoing}
        assert listed(2, transactional_id_pattern=f"x|{busy.transactional_id}") == {ongoing}
        assert listed(2, transactional_id_pattern="txn") == set()
        assert raw.ask(ListTransactionsRequest(state_filters=["Empty", "Open"]), 0).unknown_state_filters == ["Open"]
        for pattern in ("(", r"(a)\1", "a(?=b)"):
            assert code(raw.ask(ListTransactionsRequest(transactional_id_pattern=pattern), 2)) == "INVALID_REGULAR_EXPRESSION"

    @both_protocols
    def test_describe_producers_shows_the_open_transaction(self, raw: Raw, start: Start, topic: str, protocol: Protocol) -> None:
        producer = start(protocol)

        def state() -> tuple[int, ...]:
            (active,) = active_producers(raw, topic)
            return active.producer_epoch, active.last_sequence, active.coordinator_epoch, active.current_txn_start_offset

        write_plain(raw, topic, b"before")
        producer.write(topic, b"a", b"b")
        assert state() == (0, 1, -1, 1)
        producer.commit()
        assert state() == ((1, -1, 0, -1) if protocol is NEW else (0, 1, 0, -1))

    def test_administrator_aborts_a_transaction_with_a_marker(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start(after=start())
        producer.write(topic, b"a")
        own: dict[str, Any] = {"producer_id": producer.producer_id, "transaction_result": False}
        assert write_marker(raw, topic, producer_epoch=0, coordinator_epoch=5, **own) == "INVALID_PRODUCER_EPOCH"
        assert write_marker(raw, topic, producer_epoch=1, index=2, **own) == "UNKNOWN_TOPIC_OR_PARTITION"
        assert write_marker(raw, "never-made", producer_epoch=1, **own) == "UNKNOWN_TOPIC_OR_PARTITION"
        assert write_marker(raw, topic, producer_epoch=1, coordinator_epoch=5, **own) == "NONE"
        assert write_marker(raw, topic, producer_epoch=1, coordinator_epoch=4, **own) == "TRANSACTION_COORDINATOR_FENCED"
        data = fetch(raw, topic)
        assert (shown(data), aborted(data)) == (["a", "ABORT 1"], [(producer.producer_id, 0)])

    def test_a_marker_of_version_2_needs_a_higher_epoch(self, raw: Raw, start: Start, topic: str) -> None:
        producer = start(NEW)
        producer.write(topic, b"a")
        own: dict[str, Any] = {"producer_id": producer.producer_id, "transaction_result": True, "transaction_version": 2}
        answers = [write_marker(raw, topic, version=2, producer_epoch=epoch, **own) for epoch in (0, 1, 1)]
        assert answers == ["INVALID_PRODUCER_EPOCH", "NONE", "NONE"]
        assert whole_log(raw, topic) == ["a", "COMMIT 1", "COMMIT 1"]
