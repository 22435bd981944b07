"""Tests the ShareFetch handler with a fake share coordinator: acquiring records, waiting, sessions, permissions and quotas.

The conformance tests cover the rejection of invalid requests.

A `Member` consumes the topic t in the share group g (KIP-932) over its own connection. Its `fetch` and `acknowledge` take
acknowledgements as (first offset, last offset, type), `wait` starts a fetch that finds nothing yet, `woken` returns that fetch's
response, and `go` disconnects. `acquired` lists the records that a response locks for the member as (first offset, last offset,
delivery count). `configure` sets the group's `share.*` settings. The fake `Coordinator` keeps the writes in `written` and the
start offsets in `starts`.

`partitions` lists the partitions of a response, `values` the record values of one, and `delete` deletes a topic. A 2 after a
request is its API version, and `share_acquire_mode=1` makes `max_records` an exact limit. `GUARDED` turns ACLs on, and `grant`
adds ACLs for the members' user, alice.
"""

import pytest
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.records import encode_record
from tinykraft.server.handlers.share_fetch import BATCHES_PER_TURN
from tinykraft.share.sessions import PARTITIONS_MAX
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import alter_client_quotas as quotas
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord
from tinykraft_wire.protocol.messages.share_acknowledge import ShareAcknowledgeResponse
from tinykraft_wire.protocol.messages.share_fetch import ForgottenTopic, ShareFetchRequest, ShareFetchResponse
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

from ..guarded import GUARDED, acl, grant
from ..world import Node, batch, codes, running
from .sharing import ACCEPT, RELEASE, RENEW, Coordinator, Member, acquired, configure, partitions
from .test_fetch import delete, values


def prepare(node: Node) -> Coordinator:
    configure(node, auto_offset_reset="earliest")
    node.topic("t", 3)
    return Coordinator(node)


@pytest.fixture(autouse=True)
def coordinator(node: Node) -> Coordinator:
    return prepare(node)


# Reading.


def test_only_the_batches_of_acquired_records_are_sent(node: Node) -> None:
    for number in range(10):
        node.produce("t", b"%d" % number)
    member = Member(node)
    assert values(partitions(member.fetch(max_records=4))[0]) == [b"0", b"1", b"2", b"3"]
    response = member.fetch((1, 1, RELEASE), max_records=3)
    assert (acquired(response), values(partitions(response)[0])) == ([(1, 1, 2), (4, 5, 1)], [b"1", b"4", b"5"])


def test_max_bytes_covers_all_partitions_which_are_served_round_robin(node: Node) -> None:
    for index in (0, 1, 2) * 2:
        node.produce("t", bytes(1000), index=index)
    member = Member(node, indexes=(0, 1, 2))
    member.fetch(max_bytes=1)
    node.pass_time(5)
    served = [[data.partition_index for data in partitions(member.fetch(max_bytes=1)) if data.records] for _ in range(3)]
    assert served == [[1], [2], [0]]


def test_negative_limits_and_a_repeated_partition(node: Node) -> None:
    node.produce("t", b"x")
    assert codes([Member(node, indexes=(0, 0)).fetch()]) == ["INVALID_REQUEST"]
    assert codes(partitions(Member(node).fetch(max_bytes=-1))) == ["INVALID_REQUEST"]
    member = Member(node, indexes=(0, 7))
    assert [codes(partitions(member.fetch(max_records=0))) for _ in range(2)] == [["UNKNOWN_TOPIC_OR_PARTITION"]] * 2
    response = Member(node).fetch(max_records=-1)
    assert (codes(partitions(response)), acquired(response)) == (["NONE"], [])


def test_records_are_delivered_again_with_all_that_were_first_delivered_with_them(node: Node) -> None:
    for _ in range(3):
        node.produce("t", b"x")
    member = Member(node)
    member.fetch()
    assert member.acknowledge((0, 0, RENEW), (0, 2, RELEASE), is_renew_ack=True) == "NONE"
    assert acquired(member.fetch(max_records=1)) == [(0, 2, 2)]
    assert codes([member.fetch(share_session_epoch=-1, share_acquire_mode=7)]) == ["NONE"]


def test_unchanged_partition_is_reported_only_once(node: Node) -> None:
    member = Member(node, indexes=(0, 1, 7))
    assert sorted(codes(partitions(member.fetch()))) == ["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    assert codes(partitions(member.fetch())) == ["UNKNOWN_TOPIC_OR_PARTITION"]


@pytest.mark.parametrize(("reset", "start"), [("latest", 3), ("by_duration:PT1M", 2), ("by_duration:PT1S", 3), ("earliest", 0)])
def test_the_first_start_offset_is_stored_at_once(node: Node, coordinator: Coordinator, reset: str, start: int) -> None:
    configure(node, auto_offset_reset=reset)
    node.produce("t", b"old", b"old", timestamp=node.clock.wall_ms() - 120_000)
    node.produce("t", b"recent", timestamp=node.clock.wall_ms() - 30_000)
    Member(node).fetch()
    assert [change.start_offset for change in coordinator.written] == [start]


def test_the_group_follows_the_start_of_the_log(node: Node, coordinator: Coordinator) -> None:
    node.produce("t", b"0", b"1", b"2", b"3")
    member = Member(node)
    assert acquired(member.fetch(max_records=1, share_acquire_mode=1)) == [(0, 0, 1)]
    node.ask(DeleteRecordsRequest(topics=[DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(offset=3)])]))
    assert acquired(member.fetch()) == [(3, 3, 1)]
    assert member.acknowledge((0, 0, ACCEPT)) == "NONE"
    node.pass_time(5)
    assert coordinator.written[-1].start_offset == 3


def test_record_removed_by_compaction_is_skipped_even_after_a_release(node: Node, coordinator: Coordinator) -> None:
    delete(node, "t")
    log = node.partition(node.topic("t", cleanup_policy="compact")).log
    node.produce("t", b"0")
    member = Member(node)
    assert acquired(member.fetch()) == [(0, 0, 1)]
    assert member.acknowledge((0, 0, RELEASE)) == "NONE"
    for number in range(1, 5):
        node.produce("t", b"%d" % number)
        log.roll(node.clock.wall_ms())
    node.until(lambda: log.first_dirty_offset > 4)
    response = member.fetch(max_records=1, share_acquire_mode=1)
    assert (acquired(response), values(partitions(response)[0])) == ([(4, 4, 1)], [b"4"])
    assert (member.acknowledge((4, 4, ACCEPT)), coordinator.written[-1].start_offset) == ("NONE", 5)


def test_a_fetch_reads_on_past_any_number_of_aborted_batches(node: Node) -> None:
    configure(node, isolation_level="read_committed")
    replicas, partition, count = node.services.replicas, node.partition("t"), BATCHES_PER_TURN + 10
    for sequence in range(count):
        guard = replicas.start_verification(partition, 7, 0, sequence, supports_epoch_bump=False)
        replicas.append(partition, batch(producer_id=7, producer_epoch=0, base_sequence=sequence, transactional=True), 1, guard)
    replicas.append_marker(partition, TxnMarker(7, 0, coordinator_epoch=0, committed=False))
    node.produce("t", b"v")
    assert acquired(Member(node).fetch(max_records=1)) == [(count + 1, count + 1, 1)]


@pytest.mark.parametrize("isolation_level", ["read_uncommitted", "read_committed"])
def test_a_marker_is_not_acquired(node: Node, isolation_level: str) -> None:
    """librdkafka would never acknowledge a response that has only a transaction marker."""
    configure(node, isolation_level=isolation_level)
    replicas, partition, member = node.services.replicas, node.partition("t"), Member(node)
    member.fetch()
    replicas.append_marker(partition, TxnMarker(7, 0, coordinator_epoch=0, committed=True))
    assert acquired(member.fetch()) == []
    node.produce("t", b"v")
    assert acquired(member.fetch()) == [(1, 1, 1)]


def test_two_fetches_that_wait_for_the_disk_get_different_records(node: Node) -> None:
    members = [Member(node, name) for name in "ab"]
    for member in members:
        member.fetch()
    node.produce("t", bytes(10_000))
    node.produce("t", bytes(10_000))
    node.broker.world.storage.drop_caches()
    for member in members:
        member.send(member.fetch_request(max_records=1), 2)
    assert not any(member.transport.written for member in members)
    assert sorted(acquired(member.answer(ShareFetchRequest(), 2)) for member in members) == [[(0, 0, 1)], [(1, 1, 1)]]


def test_many_partitions_are_opened_in_steps(node: Node) -> None:
    delete(node, "t")
    node.topic("t", 250)
    node.until(lambda: ("t", 249) in node.services.replicas.partitions)
    node.produce("t", b"v", index=249)
    assert acquired(Member(node, indexes=tuple(range(250))).fetch()) == [(0, 0, 1)]


# Waiting.


def test_members_are_served_in_the_order_in_which_they_wait(node: Node) -> None:
    members = [Member(node, name) for name in "abc"]
    for member in members:
        member.wait()
    for offset, member in enumerate(members * 2):
        node.produce("t", b"v")
        assert acquired(member.woken()) == [(offset, offset, 1)]
        member.wait((offset, offset, ACCEPT))


def test_freed_record_locks_go_to_the_member_that_waited_first(node: Node) -> None:
    configure(node, partition_max_record_locks=100)
    for _ in range(3):
        node.produce("t", *[b"v"] * 100)
    first, second = Member(node), Member(node, "b")
    assert acquired(first.fetch()) == [(0, 99, 1)]
    second.wait()
    first.wait((0, 99, ACCEPT))
    assert acquired(second.woken()) == [(100, 199, 1)]
    configure(node, partition_max_record_locks=200)
    assert acquired(first.woken()) == [(200, 299, 1)]


def test_nothing_is_acquired_until_min_bytes_are_there(node: Node) -> None:
    patient, other = Member(node), Member(node, "b")
    patient.wait(min_bytes=2000)
    node.produce("t", bytes(1000))
    assert acquired(other.fetch()) == [(0, 0, 1)]
    node.produce("t", bytes(1000))
    node.produce("t", bytes(1000))
    assert acquired(patient.woken()) == [(1, 2, 1)]


def test_only_a_wait_without_min_bytes_is_shortened_on_an_idle_broker(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    patient, other, shortened = Member(node), Member(node, "b"), []
    long_polls = node.services.replicas.long_polls
    monkeypatch.setattr(type(long_polls), "aligned_ms", lambda _, wait_ms: shortened.append(wait_ms) or wait_ms)
    patient.wait(min_bytes=2000)
    assert not shortened
    other.wait()
    assert shortened


def test_the_end_of_a_segment_is_no_reason_to_wait_for_min_bytes(node: Node) -> None:
    node.produce("t", b"v")
    node.partition("t").log.roll(node.clock.wall_ms())
    node.produce("t", bytes(5000))
    member = Member(node)
    member.send(member.fetch_request(min_bytes=2000), 2)
    assert acquired(member.woken()) == [(0, 0, 1)]


def test_a_request_behind_a_waiting_fetch_ends_the_wait(node: Node) -> None:
    node.produce("t", b"v")
    member = Member(node)
    member.fetch()
    member.wait()
    member.send(member.acknowledge_request((0, 0, ACCEPT)), 2)
    node.pass_time(5)
    fetched, acknowledged = member.answers((ShareFetchResponse, 2), (ShareAcknowledgeResponse, 2))
    assert (acquired(fetched), codes(partitions(acknowledged))) == ([], ["NONE"])


def test_fetch_waits_for_an_unavailable_coordinator(node: Node, coordinator: Coordinator) -> None:
    node.produce("t", b"v")
    coordinator.error = ErrorCode.COORDINATOR_NOT_AVAILABLE
    member = Member(node)
    assert codes(partitions(member.fetch())) == ["NONE"]
    member.wait()
    coordinator.error = ErrorCode.NONE
    node.pass_time(500)
    assert acquired(member.woken()) == [(0, 0, 1)]


def test_a_deleted_topic_ends_the_wait(node: Node) -> None:
    member = Member(node)
    member.wait()
    delete(node, "t")
    assert codes(partitions(member.woken())) == ["UNKNOWN_TOPIC_ID"]
    assert list(node.services.share_partitions.leaders()) == []


def elect(node: Node, leader: int) -> None:
    """Make this broker (-1 for none) the leader of partition 0, as if the controller had decided it."""
    metadata = node.services.metadata
    change = PartitionChangeRecord(partition_id=0, topic_id=node.topic_id("t"), leader=leader)
    metadata.handle_commit([encode_record(change)], metadata.image.offset)


def test_a_lost_leadership_ends_the_wait_and_the_locks(node: Node) -> None:
    node.produce("t", b"v")
    member = Member(node, indexes=(0, 1))
    assert acquired(member.fetch()) == [(0, 0, 1)]
    member.wait()
    elect(node, -1)
    (data,) = [data for data in partitions(member.woken()) if data.error_code]
    assert (codes([data]), data.current_leader.leader_epoch) == (["NOT_LEADER_OR_FOLLOWER"], 1)
    assert member.acknowledge((0, 0, ACCEPT)) == "NOT_LEADER_OR_FOLLOWER"
    elect(node, 1)
    assert acquired(member.fetch()) == [(0, 0, 1)]


# Sessions.


def test_records_of_a_closed_connection_are_released_at_once(node: Node) -> None:
    """That includes a partition that its session has forgotten. The closed member's waiting fetch must not acquire them again."""
    node.produce("t", b"v")
    first, second = Member(node, indexes=(0, 1)), Member(node, "b")
    assert acquired(first.fetch()) == [(0, 0, 1)]
    first.wait(topics=[], forgotten_topics_data=[ForgottenTopic(topic_id=first.topic_id, partitions=[0])])
    second.wait()
    first.go()
    assert acquired(second.woken()) == [(0, 0, 2)]


def test_a_session_on_a_new_connection_keeps_the_locks(node: Node) -> None:
    node.produce("t", b"v")
    old, new = Member(node), Member(node)
    old.fetch()
    old.wait()
    new.wait()
    assert acquired(old.woken()) == []
    old.go()
    node.produce("t", b"v")
    assert acquired(new.woken()) == [(1, 1, 1)]
    assert new.acknowledge((0, 1, ACCEPT)) == "NONE"


def test_new_session_sees_reset_group_offsets(node: Node, coordinator: Coordinator) -> None:
    node.produce("t", b"v")
    lingering = Member(node)
    lingering.fetch()
    assert lingering.acknowledge((0, 0, ACCEPT)) == "NONE"
    # An administrator resets the group's offsets to 0, which raises the state epoch.
    coordinator.state_epoch, coordinator.starts = 2, dict.fromkeys(coordinator.starts, 0)
    assert acquired(Member(node, "b").fetch()) == [(0, 0, 1)]


@pytest.mark.parametrize(("accepted", "start", "expected"), [(0, 0, (0, 2, 1)), (1, 0, (0, 2, 1)), (0, 2, (2, 2, 1))])
def test_new_session_sees_a_group_recreated_with_the_same_epoch(
    node: Node, coordinator: Coordinator, accepted: int, start: int, expected: tuple[int, int, int]
) -> None:
    node.produce("t", b"0", b"1", b"2")
    lingering = Member(node)
    lingering.fetch()
    assert lingering.acknowledge((accepted, accepted, ACCEPT)) == "NONE"
    coordinator.starts = dict.fromkeys(coordinator.starts, start)
    assert acquired(Member(node, "b").fetch()) == [expected]


def test_session_beyond_the_limit_is_rejected_after_max_wait() -> None:
    with running(group_share_max_share_sessions="1", group_share_max_size="1") as node:
        prepare(node)
        first, second = Member(node), Member(node, "b")
        first.fetch()
        began_ms = node.clock.now_ms
        assert (second.fetch().error_code, node.clock.now_ms - began_ms) == (ErrorCode.SHARE_SESSION_LIMIT_REACHED, 500)
        first.go()
        assert second.fetch(share_session_epoch=0).error_code == ErrorCode.NONE


@pytest.mark.full
def test_a_session_cannot_grow_without_bound(node: Node) -> None:
    member = Member(node, indexes=tuple(range(3, PARTITIONS_MAX + 3)))
    assert len(partitions(member.fetch())) == PARTITIONS_MAX
    member.indexes = (0,)
    assert member.fetch().error_code == ErrorCode.INVALID_REQUEST
    assert node.services.share_partitions.sessions.partition_count == 0


def test_without_the_feature_sessions_end_and_requests_are_refused(node: Node) -> None:
    member = Member(node)
    member.wait()
    node.ask(
        UpdateFeaturesRequest(feature_updates=[FeatureUpdateKey(feature="share.version", max_version_level=0, upgrade_type=2)])
    )
    assert acquired(member.woken()) == []
    assert (member.fetch().error_code, member.acknowledge()) == (ErrorCode.UNSUPPORTED_VERSION, "UNSUPPORTED_VERSION")


# Permissions and quotas.


def test_a_permission_that_is_taken_away_ends_a_waiting_fetch_without_records() -> None:
    with running(**GUARDED) as node:
        prepare(node)
        member = Member(node)
        assert member.fetch().error_code == ErrorCode.GROUP_AUTHORIZATION_FAILED
        grant(node, acl("READ", "GROUP", "g"), acl("READ", "TOPIC", "t"))
        member.epoch = 0
        member.wait()
        grant(node, acl("READ", "TOPIC", "t", "DENY"))
        node.produce("t", b"v")
        response = member.woken()
        assert (acquired(response), codes(partitions(response))) == ([], ["TOPIC_AUTHORIZATION_FAILED"])
        assert member.acknowledge((0, 0, ACCEPT)) == "TOPIC_AUTHORIZATION_FAILED"


def test_a_client_over_its_quota_waits_and_loses_no_delivery(node: Node) -> None:
    entity, rate = (
        quotas.EntityData(entity_type="user", entity_name="alice"),
        quotas.OpData(key="consumer_byte_rate", value=1000.0),
    )
    node.ask(quotas.AlterClientQuotasRequest(entries=[quotas.EntryData(entity=[entity], ops=[rate])]))
    for _ in range(10):
        node.produce("t", bytes(6000))
    member, began_ms, given, throttled_ms = Member(node), node.clock.now_ms, [], 0
    while len(given) < 10:
        response = member.fetch(*[(first, last, ACCEPT) for first, last, _ in given[-1:]])
        given += acquired(response)
        throttled_ms += response.throttle_time_ms
    assert given == [(offset, offset, 1) for offset in range(10)]
    assert min(throttled_ms, node.clock.now_ms - began_ms) > 20_000


def test_a_batch_that_does_not_fit_into_the_response_is_no_reason_to_wait_for_min_bytes(node: Node) -> None:
    node.produce("t", b"v")
    node.produce("t", bytes(5000), index=1)
    member = Member(node)
    member.indexes = (0, 1)
    member.send(member.fetch_request(min_bytes=2000, max_bytes=3000), 2)
    assert acquired(member.woken()) == [(0, 0, 1)]
