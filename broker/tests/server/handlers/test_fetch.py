"""Tests the Fetch handler on a broker with a simulated clock: reading, size limits, long polling and fetch sessions."""

import uuid
from dataclasses import replace
from typing import Any

import pytest
from tinykraft.log.cleaning import SEGMENTS_AT_ONCE
from tinykraft.metadata.records import encode_record
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import iter_records

from ..world import Node, batch, running

BY_NAME = 12  # the last version of Fetch that names topics by name instead of by id


def wanted(topic: str, *offsets: int, max_bytes: int = 1 << 20, epoch: int = -1) -> FetchTopic:
    """Build a topic's part of a request, which reads the partitions 0, 1, … from these offsets."""
    partitions = [
        FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes, current_leader_epoch=epoch)
        for index, offset in enumerate(offsets)
    ]
    return FetchTopic(topic=topic, partitions=partitions)


def request(*topics: FetchTopic, **options: Any) -> FetchRequest:
    return FetchRequest(**{"max_wait_ms": 0, "min_bytes": 1, "topics": list(topics), **options})


def values(data: Any) -> list[bytes | None]:
    records = bytes(data.records or b"")
    return [record.value for header, raw_batch in iter_batches(records) for record in iter_records(raw_batch, header)]


def parts(response: Any) -> dict[tuple[str, int], Any]:
    """Map (topic, partition index) to that partition's part of a response."""
    return {(topic.topic, data.partition_index): data for topic in response.responses for data in topic.partitions}


def delete(node: Node, topic: str) -> None:
    node.ask(DeleteTopicsRequest(topics=[DeleteTopicState(name=topic)], timeout_ms=1000))


# Reading.


def test_available_records_are_returned_at_once(node: Node) -> None:
    node.topic("t", 2)
    node.produce("t", b"a", b"b")
    node.produce("t", b"c")
    found = parts(node.ask(request(wanted("t", 0, 0)), BY_NAME))
    assert values(found["t", 0]) == [b"a", b"b", b"c"]
    assert (found["t", 0].high_watermark, found["t", 0].last_stable_offset, found["t", 0].log_start_offset) == (3, 3, 0)
    assert (values(found["t", 1]), found["t", 1].high_watermark) == ([], 0)


@pytest.mark.ci
@pytest.mark.parametrize("version", range(4, 19))
def test_every_version_returns_records(node: Node, version: int) -> None:
    node.topic("t")
    node.produce("t", b"a")
    topic = wanted("t", 0)
    topic.topic_id = node.topic_id("t")
    (response,) = node.ask(request(topic), version).responses
    assert values(response.partitions[0]) == [b"a"]
    assert (response.topic, response.topic_id) == (("t", uuid.UUID(int=0)) if version < 13 else ("", node.topic_id("t")))


def test_batch_that_contains_the_offset_is_returned_whole(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"a", b"b", b"c")
    node.produce("t", b"d")
    assert values(parts(node.ask(request(wanted("t", 2)), BY_NAME))["t", 0]) == [b"a", b"b", b"c", b"d"]


@pytest.mark.parametrize(("offset", "code"), [(-1, 1), (4, 1), (3, 0)])  # code 1 is OFFSET_OUT_OF_RANGE
def test_offset_outside_the_log_is_out_of_range(node: Node, offset: int, code: int) -> None:
    node.topic("t")
    node.produce("t", b"a", b"b", b"c")
    data = parts(node.ask(request(wanted("t", offset)), BY_NAME))["t", 0]
    assert data.error_code == code
    assert data.high_watermark == (-1 if code else 3)


def test_unknown_topics_and_partitions_get_errors(node: Node) -> None:
    node.topic("t")
    found = parts(node.ask(request(wanted("t", 0, 0), wanted("none", 0)), BY_NAME))
    assert found["t", 0].error_code == ErrorCode.NONE
    assert found["t", 1].error_code == found["none", 0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    unknown = FetchTopic(topic_id=uuid.UUID(int=9), partitions=[FetchPartition(partition=0, partition_max_bytes=1)])
    assert node.ask(request(unknown), 13).responses[0].partitions[0].error_code == ErrorCode.UNKNOWN_TOPIC_ID


@pytest.mark.parametrize(("epoch", "code"), [(-1, ErrorCode.NONE), (0, ErrorCode.NONE), (1, ErrorCode.UNKNOWN_LEADER_EPOCH)])
def test_newer_leader_epoch_is_rejected(node: Node, epoch: int, code: ErrorCode) -> None:
    node.topic("t")
    assert parts(node.ask(request(wanted("t", 0, epoch=epoch)), BY_NAME))["t", 0].error_code == code


@pytest.mark.parametrize("version", [11, 15, 18])
def test_stale_leader_epoch_returns_the_current_leader(node: Node, version: int) -> None:
    node.topic("t")
    partition = node.partition("t")
    assert partition.image is not None
    partition.image, partition.leader_epoch = replace(partition.image, leader_epoch=5), 5
    topic = wanted("t", 0, epoch=4)
    topic.topic_id = node.topic_id("t")
    response = node.ask(request(topic), version)
    data = response.responses[0].partitions[0]
    assert data.error_code == ErrorCode.FENCED_LEADER_EPOCH
    has_hint = version >= 16
    assert data.current_leader.leader_id == (1 if has_hint else -1)
    assert [leader.host for leader in response.node_endpoints] == (["broker.example"] if has_hint else [])


@pytest.mark.parametrize("version", [12, 18])
def test_broker_without_a_replica_is_not_served_as_a_follower(node: Node, version: int) -> None:
    node.topic("t")
    topic = wanted("t", 0)
    topic.topic_id = node.topic_id("t")
    asked = request(topic, replica_id=2) if version < 15 else request(topic, replica_state=ReplicaState(replica_id=2))
    response = node.ask(asked, version)
    assert response.responses[0].partitions[0].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_read_committed_gets_an_empty_list_of_aborted_transactions(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"a")
    for level, aborted in [(0, None), (1, [])]:
        assert parts(node.ask(request(wanted("t", 0), isolation_level=level), BY_NAME))["t", 0].aborted_transactions == aborted


# Size limits.


def test_first_batch_is_returned_even_if_it_exceeds_the_limits(node: Node) -> None:
    node.topic("t", 2)
    for index in (0, 1):
        node.produce("t", b"x" * 1000, index=index)
        node.produce("t", b"y", index=index)
    found = parts(node.ask(request(wanted("t", 0, 0, max_bytes=10), max_bytes=10), BY_NAME))
    assert [len(values(found["t", index])) for index in (0, 1)] == [1, 0]
    # Each partition has its own limit, and the bytes returned for all of them count against the request's limit.
    found = parts(node.ask(request(wanted("t", 0, 0, max_bytes=1100), max_bytes=5000), BY_NAME))
    assert [len(values(found["t", index])) for index in (0, 1)] == [1, 1]
    found = parts(node.ask(request(wanted("t", 0, 0), max_bytes=1400), BY_NAME))
    assert [len(values(found["t", index])) for index in (0, 1)] == [2, 0]


def test_a_size_limit_of_zero_allows_one_batch(node: Node) -> None:
    node.topic("t", 2)
    for index in (0, 1):
        node.produce("t", b"x", index=index)
    found = parts(node.ask(request(wanted("t", 0, 0, max_bytes=0)), BY_NAME))
    assert [len(values(found["t", index])) for index in (0, 1)] == [1, 0]


@pytest.mark.parametrize(
    "sent",
    [
        request(wanted("t", 0, max_bytes=-1)),
        request(wanted("t", 0, max_bytes=-(2**31))),
        request(wanted("t", 0), max_bytes=-1),
        request(wanted("t", 0), isolation_level=2),
    ],
)
def test_a_negative_size_limit_or_an_unknown_isolation_level_is_refused(node: Node, sent: FetchRequest) -> None:
    node.topic("t")
    node.produce("t", b"x")
    assert parts(node.ask(sent, BY_NAME))["t", 0].error_code == ErrorCode.INVALID_REQUEST


def test_any_negative_leader_epoch_means_none(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"x")
    assert values(parts(node.ask(request(wanted("t", 0, epoch=-7)), BY_NAME))["t", 0]) == [b"x"]


def test_aborted_transactions_are_null_where_they_are_in_kafka(node: Node) -> None:
    node.topic("t", 4)
    for index in (0, 1):
        node.produce("t", b"x", index=index)
    # The partitions: read, too large, at its end, out of range, and missing.
    found = parts(node.ask(request(wanted("t", 0, 0, 0, 9, 0, max_bytes=1), isolation_level=1), BY_NAME))
    assert [data.aborted_transactions for data in found.values()] == [[], None, [], None, []]


def test_fetch_max_bytes_limits_the_response() -> None:
    with running(fetch_max_bytes="1024") as node:
        node.topic("t")
        for _ in range(10):
            node.produce("t", b"x" * 400)
        assert len(values(parts(node.ask(request(wanted("t", 0)), BY_NAME))["t", 0])) == 2


# Waiting.


def waiters(node: Node, topic: str = "t", index: int = 0) -> int:
    """Count the fetches that wait for records of a partition."""
    return len(node.partition(topic, index).consumers)


def test_waiting_fetch_responds_when_records_arrive(node: Node) -> None:
    node.topic("t")
    asked = node.send(request(wanted("t", 0), max_wait_ms=500), BY_NAME)
    node.pass_time(300)
    assert asked.answers == []
    node.produce("t", b"a")
    node.produce("t", b"b")
    node.pass_time(0)
    assert values(parts(asked.answers[0])["t", 0]) == [b"a", b"b"]
    assert waiters(node) == 0
    node.pass_time(1000)
    assert len(asked.answers) == 1


def test_fetch_returns_no_records_after_max_wait(node: Node) -> None:
    node.topic("t")
    asked = node.send(request(wanted("t", 0), max_wait_ms=500), BY_NAME)
    node.pass_time(499)
    assert asked.answers == []
    node.pass_time(1)
    assert values(parts(asked.answers[0])["t", 0]) == []
    assert waiters(node) == 0


@pytest.mark.parametrize(("epoch", "leader", "ends"), [(-1, 1, False), (0, 1, True), (-1, -1, True)])
def test_new_leader_epoch_ends_only_the_waits_that_it_outdates(node: Node, epoch: int, leader: int, ends: bool) -> None:
    node.topic("t")
    asked = node.send(request(wanted("t", 0, epoch=epoch), max_wait_ms=10_000), BY_NAME)
    change = PartitionChangeRecord(partition_id=0, topic_id=node.topic_id("t"), leader=leader)
    node.services.metadata.handle_commit([encode_record(change)], node.services.metadata.image.offset)
    node.pass_time(100)
    assert node.partition("t").leader_epoch == 1
    assert (len(asked.answers), waiters(node)) == ((1, 0) if ends else (0, 1))


def test_min_bytes_counts_across_all_partitions(node: Node) -> None:
    node.topic("t", 2)
    size = len(batch(b"x" * 100))
    asked = node.send(request(wanted("t", 0, 0), max_wait_ms=10_000, min_bytes=3 * size), BY_NAME)
    for index in (0, 1):
        node.produce("t", b"x" * 100, index=index)
        node.pass_time(10)
        assert asked.answers == []
    node.produce("t", b"x" * 100)
    node.pass_time(0)
    found = parts(asked.answers[0])
    assert [len(values(found["t", index])) for index in (0, 1)] == [2, 1]
    assert (waiters(node), waiters(node, index=1)) == (0, 0)


@pytest.mark.parametrize("reason", ["partition limit", "response limit", "other partition", "end of segment", "read error"])
def test_a_read_that_stops_short_of_a_backlog_does_not_wait_for_min_bytes(node: Node, reason: str) -> None:
    node.topic("t", 2)
    log = node.partition("t").log
    node.produce("t", b"first")
    if reason == "end of segment":
        log.roll(node.clock.wall_ms())
    if reason == "read error":
        log.active.suspect = range(log.active.size, log.active.size + 1)
    node.produce("t", bytes(5000), index=int(reason == "other partition"))
    topic = wanted("t", 0, 0, max_bytes=2000 if reason in ("partition limit", "other partition") else 100_000)
    max_bytes = 2000 if reason == "response limit" else 100_000
    asked = node.send(request(topic, max_wait_ms=10_000, min_bytes=2000, max_bytes=max_bytes), BY_NAME)
    assert values(parts(asked.answers[0])["t", 0]) == [b"first"]


def test_an_append_that_does_not_fit_into_the_partitions_limit_ends_the_wait(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"first")
    asked = node.send(request(wanted("t", 0, max_bytes=2000), max_wait_ms=10_000, min_bytes=2000), BY_NAME)
    assert asked.answers == []
    node.produce("t", bytes(5000))
    node.pass_time(0)
    assert values(parts(asked.answers[0])["t", 0]) == [b"first"]


def test_last_fetched_epoch_reveals_records_that_a_later_epoch_has_replaced(node: Node) -> None:
    node.topic("t")
    for value in (b"a", b"b", b"c"):
        node.produce("t", value)
    node.partition("t").log.epochs.assign(2, 2)  # Epoch 0 ends at offset 2, and this log has no epoch 1.

    def fetched(offset: int, last_epoch: int) -> tuple[int, int, list[bytes | None]]:
        topic = wanted("t", offset)
        topic.partitions[0].last_fetched_epoch = last_epoch
        data = parts(node.send(request(topic, max_wait_ms=10_000), BY_NAME).answers[0])["t", 0]
        return data.diverging_epoch.epoch, data.diverging_epoch.end_offset, values(data)

    assert [fetched(3, 0), fetched(2, 1), fetched(2, 0)] == [(0, 2, []), (0, 2, []), (-1, -1, [b"c"])]


def test_min_bytes_is_capped_by_max_bytes(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"x" * 100)
    asked = node.send(request(wanted("t", 0), max_wait_ms=10_000, min_bytes=1_000_000, max_bytes=120), BY_NAME)
    assert values(parts(asked.answers[0])["t", 0]) == [b"x" * 100]


def test_fetch_with_min_bytes_does_not_reread_after_every_append(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.topic("t")
    partition = node.partition("t")
    reads: list[int] = []
    read = partition.read

    def counted(offset: int, max_bytes: int, *, at_least_one: bool) -> Any:
        reads.append(offset)
        return read(offset, max_bytes, at_least_one=at_least_one)

    monkeypatch.setattr(partition, "read", counted)
    asked = node.send(request(wanted("t", 0), max_wait_ms=60_000, min_bytes=100_000), BY_NAME)
    for _ in range(120):
        node.produce("t", b"x" * 1000)
        node.pass_time(1)
    assert len(values(parts(asked.answers[0])["t", 0])) >= 94
    assert len(reads) <= 3


def test_partition_error_is_returned_without_waiting(node: Node) -> None:
    node.topic("t", 2)
    asked = node.send(request(wanted("t", 0, 9), max_wait_ms=10_000), BY_NAME)
    assert parts(asked.answers[0])["t", 1].error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def test_missing_topic_does_not_end_the_wait_for_other_topics(node: Node) -> None:
    """As in Kafka: otherwise a consumer of two topics would busy-loop when one of them is deleted."""
    node.topic("t")
    asked = node.send(request(wanted("t", 0), wanted("none", 0), max_wait_ms=500), BY_NAME)
    node.pass_time(499)
    assert asked.answers == []
    node.pass_time(1)
    assert parts(asked.answers[0])["none", 0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    alone = node.send(request(wanted("none", 0), max_wait_ms=500), BY_NAME)
    assert len(alone.answers) == 1
    assert len(node.send(request(max_wait_ms=500), BY_NAME).answers) == 1


def test_deleting_a_topic_ends_the_wait(node: Node) -> None:
    node.topic("t")
    node.topic("u")
    asked = node.send(request(wanted("t", 0), wanted("u", 0), max_wait_ms=60_000), BY_NAME)
    before = node.clock.now_ms
    delete(node, "t")
    node.until(lambda: bool(asked.answers))
    assert node.clock.now_ms - before < 1000
    found = parts(asked.answers[0])
    assert found["t", 0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert found["u", 0].error_code == ErrorCode.NONE
    assert waiters(node, "u") == 0


def test_topic_recreated_during_the_wait_is_unknown(node: Node) -> None:
    node.topic("t")
    topic = wanted("t", 0)
    topic.topic_id = node.topic_id("t")
    asked = node.send(request(topic, max_wait_ms=60_000), 13)
    delete(node, "t")
    node.topic("t")
    node.until(lambda: bool(asked.answers))
    assert asked.answers[0].responses[0].partitions[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION  # type: ignore[attr-defined]


@pytest.mark.parametrize("replica_id", [-1, 9], ids=["consumer", "follower"])
def test_a_session_knows_the_name_of_its_deleted_topic(node: Node, replica_id: int) -> None:
    topic = wanted(node.topic("t"), 0)
    topic.topic_id = node.topic_id("t")
    session_id = node.ask(request(topic, replica_id=replica_id, session_epoch=0), 13).session_id

    def error(epoch: int, *topics: FetchTopic) -> int:
        fetch = request(*topics, replica_id=replica_id, session_id=session_id, session_epoch=epoch)
        return node.ask(fetch, 13).responses[0].partitions[0].error_code

    delete(node, "t")
    assert error(1) == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    node.topic("t")
    assert error(2) == error(3, topic) == ErrorCode.INCONSISTENT_TOPIC_ID
    assert error(0, topic) == ErrorCode.UNKNOWN_TOPIC_ID  # a new session


def test_disconnect_removes_the_waiter_and_its_timer(node: Node) -> None:
    node.topic("t")
    timers = node.clock.next_ms()
    asked = node.send(request(wanted("t", 0), max_wait_ms=1), BY_NAME)
    assert waiters(node) == 1
    assert asked.context.abandon is not None
    asked.context.abandon()  # as the connection does when it closes
    assert (waiters(node), node.clock.next_ms()) == (0, timers)
    node.produce("t", b"a")
    node.pass_time(1000)
    assert asked.answers == []


def test_wait_is_capped_at_five_minutes(node: Node) -> None:
    node.topic("t")
    asked = node.send(request(wanted("t", 0), max_wait_ms=2**31 - 1), BY_NAME)
    node.pass_time(5 * 60_000)
    assert len(asked.answers) == 1


# Sessions (KIP-227).


def opened(node: Node, *topics: FetchTopic, version: int = BY_NAME) -> int:
    """Open a fetch session, and return its id."""
    response = node.ask(request(*topics, session_epoch=0), version)
    assert response.session_id > 0
    return int(response.session_id)


def test_session_omits_unchanged_partitions(node: Node) -> None:
    node.topic("t", 2)
    session = opened(node, wanted("t", 0, 0))
    assert parts(node.ask(request(session_id=session, session_epoch=1), BY_NAME)) == {}
    node.produce("t", b"a")
    found = node.ask(request(session_id=session, session_epoch=2), BY_NAME)
    assert found.session_id == session
    assert {key: values(data) for key, data in parts(found).items()} == {("t", 0): [b"a"]}
    # The consumer has advanced, so nothing is new.
    assert parts(node.ask(request(wanted("t", 1), session_id=session, session_epoch=3), BY_NAME)) == {}
    # Repeating the same offset is not a change.
    assert parts(node.ask(request(wanted("t", 1), session_id=session, session_epoch=4), BY_NAME)) == {}


def test_session_adds_and_forgets_partitions(node: Node) -> None:
    node.topic("t", 2)
    node.topic("u")
    session = opened(node, wanted("t", 0))
    for topic in ("t", "u"):
        node.produce(topic, b"a")
    added = node.ask(request(wanted("u", 0), session_id=session, session_epoch=1), BY_NAME)
    assert set(parts(added)) == {("t", 0), ("u", 0)}
    forgotten = [ForgottenTopic(topic="t", partitions=[0])]
    left = node.ask(request(session_id=session, session_epoch=2, forgotten_topics_data=forgotten), BY_NAME)
    assert set(parts(left)) == {("u", 0)}
    # Without partitions there is no session.
    forgotten = [ForgottenTopic(topic="u", partitions=[0])]
    last = node.ask(request(session_id=session, session_epoch=3, forgotten_topics_data=forgotten), BY_NAME)
    assert (last.session_id, last.responses) == (0, [])
    gone = node.ask(request(session_id=session, session_epoch=4), BY_NAME)
    assert gone.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_session_tells_a_consumer_nothing_again_after_a_leader_epoch_change(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"a")
    session = opened(node, wanted("t", 1))
    assert parts(node.ask(request(wanted("t", 1, epoch=0), session_id=session, session_epoch=1), BY_NAME)) == {}


def test_an_earlier_fetch_as_a_follower_does_not_make_a_session_repeat_itself(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"a")
    session = opened(node, wanted("t", 1))
    node.ask(request(wanted("t", 1), replica_id=9, session_id=session, session_epoch=1), BY_NAME)
    assert parts(node.ask(request(wanted("t", 1), session_id=session, session_epoch=2), BY_NAME))["t", 0].high_watermark == 1
    assert parts(node.ask(request(wanted("t", 1, epoch=0), session_id=session, session_epoch=3), BY_NAME)) == {}


@pytest.mark.parametrize(("epoch", "code"), [(-1, ErrorCode.NOT_LEADER_OR_FOLLOWER), (0, ErrorCode.UNKNOWN_LEADER_EPOCH)])
def test_the_error_for_an_unknown_follower_depends_on_its_leader_epoch(node: Node, epoch: int, code: ErrorCode) -> None:
    node.topic("t")
    assert parts(node.ask(request(wanted("t", 0, epoch=epoch), replica_id=9), BY_NAME))["t", 0].error_code == code


def test_session_rejects_a_wrong_epoch_id_or_topic_naming(node: Node) -> None:
    node.topic("t")
    session = opened(node, wanted("t", 0))
    for epoch in (2, 5):
        wrong = node.ask(request(session_id=session, session_epoch=epoch), BY_NAME)
        assert wrong.error_code == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    assert node.ask(request(session_id=session, session_epoch=1), 13).error_code == ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
    assert node.ask(request(session_id=session, session_epoch=1), BY_NAME).error_code == ErrorCode.NONE
    assert node.ask(request(session_id=7, session_epoch=1), BY_NAME).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_session_reports_an_error_while_it_lasts_and_its_end_once(node: Node) -> None:
    node.topic("t")
    session = opened(node, wanted("t", 0), wanted("u", 0))
    for epoch in (1, 2):
        found = parts(node.ask(request(session_id=session, session_epoch=epoch), BY_NAME))
        assert {key: data.error_code for key, data in found.items()} == {("u", 0): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    node.topic("u")
    found = parts(node.ask(request(session_id=session, session_epoch=3), BY_NAME))
    assert {key: data.error_code for key, data in found.items()} == {("u", 0): ErrorCode.NONE}
    assert parts(node.ask(request(session_id=session, session_epoch=4), BY_NAME)) == {}


def test_session_reports_a_new_log_start_offset(node: Node) -> None:
    node.topic("t")
    node.produce("t", b"a", b"b")
    session = opened(node, wanted("t", 2))
    node.partition("t").log.log_start_offset = 1
    found = parts(node.ask(request(session_id=session, session_epoch=1), BY_NAME))
    assert found["t", 0].log_start_offset == 1
    assert parts(node.ask(request(session_id=session, session_epoch=2), BY_NAME)) == {}


def test_no_partition_of_a_session_starves(node: Node) -> None:
    node.topic("t", 3)
    for index in range(3):
        for _ in range(3):
            node.produce("t", b"x" * 1000, index=index)
    session = opened(node, wanted("t", 0, 0, 0))
    served = []
    for epoch in range(1, 4):
        found = parts(node.ask(request(session_id=session, session_epoch=epoch, max_bytes=1500), BY_NAME))
        served.append([index for (_, index), data in found.items() if values(data)])
    assert sorted(index for indexes in served for index in indexes) == [0, 1, 2]


def test_final_or_initial_epoch_closes_the_session(node: Node) -> None:
    node.topic("t")
    session = opened(node, wanted("t", 0))
    closing = node.ask(request(wanted("t", 0), session_id=session, session_epoch=-1), BY_NAME)
    assert (closing.session_id, len(closing.responses)) == (0, 1)
    assert len(node.services.fetch_sessions) == 0
    first = opened(node, wanted("t", 0))
    # A new full fetch takes the place of the old session.
    again = node.ask(request(wanted("t", 0), session_id=first, session_epoch=0), BY_NAME)
    assert again.session_id not in (0, first)
    assert len(node.services.fetch_sessions) == 1


def test_old_versions_have_no_sessions(node: Node) -> None:
    node.topic("t")
    assert node.ask(request(wanted("t", 0)), 6).responses[0].partitions[0].error_code == ErrorCode.NONE
    assert len(node.services.fetch_sessions) == 0


def test_full_session_cache_serves_the_fetch_without_a_session() -> None:
    with running(max_incremental_fetch_session_cache_slots="1") as node:
        node.topic("t")
        opened(node, wanted("t", 0))
        assert node.ask(request(wanted("t", 0), session_epoch=0), BY_NAME).session_id == 0


def test_incremental_fetch_waits_for_records(node: Node) -> None:
    node.topic("t")
    session = opened(node, wanted("t", 0))
    asked = node.send(request(session_id=session, session_epoch=1, max_wait_ms=500), BY_NAME)
    node.produce("t", b"a")
    node.pass_time(0)
    assert values(parts(asked.answers[0])["t", 0]) == [b"a"]


def test_consumer_skips_batches_emptied_by_compaction(node: Node) -> None:
    """kafkajs and kafka-go would repeat a fetch forever if it returned only empty batches."""
    log = node.partition(node.topic("t", cleanup_policy="compact")).log
    last = 2 * SEGMENTS_AT_ONCE
    for number in range(last + 1):
        node.produce("t", b"%d" % number)
        log.roll(node.clock.wall_ms())
    node.until(lambda: log.first_dirty_offset > last)  # until compaction has covered all records, which have the same key
    assert [header.records_count for header, _ in iter_batches(log.read(0, 1 << 20, last)[0])] == [0], (
        "the log must have an empty batch"
    )
    for offset in range(last + 1):
        assert values(parts(node.ask(request(wanted("t", offset)), BY_NAME))["t", 0]) == [b"%d" % last]
    # When nothing follows, the last empty batch tells the consumer that it has reached the end.
    emptied: Any = log.slice(0, 1 << 20, last, skip_empty=True)
    assert [header.next_offset for header, _ in iter_batches(emptied.read())] == [last]


def test_a_session_can_begin_without_partitions(node: Node) -> None:
    assert node.ask(request(session_epoch=0), BY_NAME).session_id


def test_a_follower_is_not_sent_the_endpoints_of_leaders(node: Node) -> None:
    node.topic("t")
    topic = FetchTopic(topic_id=node.partition("t").topic_id, partitions=[FetchPartition()])
    response = node.ask(request(topic, replica_state=ReplicaState(replica_id=9)), 16)
    assert (response.responses[0].partitions[0].current_leader.leader_id, response.node_endpoints) == (1, [])
