"""Tests of `FollowerSession`, a leader's record of which partitions have news for a follower.

A fetch reads only changed partitions, and a follower of an idle partition still counts as caught up.

A session's `unread` holds the partitions that the next fetch must read, as (topic id, topic name, index). A leader's
`pending_isr` is the ISR that it has proposed, and `shrunk_isr` returns None if every follower is caught up.

A broker in `cluster.deaf` gets no metadata until `hear`.
"""

import weakref

import pytest
from tinykraft.metadata.image import TOPIC_RESOURCE
from tinykraft.replication.follower_session import RECHECK_MS, RECHECK_PARTITIONS, FollowerSession
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchRequest, FetchResponse
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, PartitionRecord, TopicRecord

from .cluster import Cluster
from .node import batch, topic_id

LAG_MAX_MS = 10_000
PARTITIONS = 20


@pytest.fixture
def cluster() -> Cluster:
    """Two brokers: 1 leads all partitions of the topic t, and 2 has caught up with them."""
    made = Cluster((1, 2), max_wait_ms=500, replica_lag_time_max_ms=str(LAG_MAX_MS))
    partitions = [
        PartitionRecord(
            partition_id=index,
            topic_id=topic_id(1),
            replicas=[1, 2],
            isr=[1, 2],
            leader=1,
            leader_epoch=0,
            partition_epoch=0,
        )
        for index in range(PARTITIONS)
    ]
    made.agree(TopicRecord(name="t", topic_id=topic_id(1)), *partitions)
    rounds(made, 3)
    assert session(made).unread == {}
    return made


def rounds(cluster: Cluster, times: int) -> None:
    """Let broker 2 fetch this many times, each time with enough time for the leader's wait to end."""
    for _ in range(times):
        cluster.fetch(2)
        cluster.tick(500)


def session(cluster: Cluster) -> FollowerSession:
    return cluster[1].partition().sessions[2]


def append(cluster: Cluster, index: int = 0, acks: int = 1) -> None:
    replicas = cluster[1].replicas
    replicas.append(replicas.find("t", index), batch(), acks)


def partitions_in(carried: tuple[FetchRequest, FetchResponse | None] | None) -> tuple[list[int], list[int]]:
    """The partitions that are named in the request, and in the response."""
    assert carried is not None
    request, response = carried
    asked = [data.partition for topic in request.topics for data in topic.partitions]
    responses = response.responses if response is not None else []
    return asked, [data.partition_index for topic in responses for data in topic.partitions]


def test_fetch_reads_only_changed_partitions(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    append(cluster, 3)
    assert [key[2] for key in session(cluster).unread] == [3]
    read_partitions: list[int] = []
    read = cluster[1].replicas.read_as_follower

    def watch(partition, *args, **settings):  # type: ignore[no-untyped-def]
        read_partitions.append(partition.index)
        return read(partition, *args, **settings)

    monkeypatch.setattr(cluster[1].replicas, "read_as_follower", watch)
    assert partitions_in(cluster.fetch(2)) == ([], [3])
    assert partitions_in(cluster.fetch(2))[0] == [3]
    cluster.tick(500)
    rounds(cluster, 3)
    assert set(read_partitions) == {3}
    assert session(cluster).unread == {}
    assert cluster[2].partition(index=3).high_watermark == 1


def test_append_wakes_a_waiting_fetch(cluster: Cluster) -> None:
    cluster.fetch(2)
    assert session(cluster).is_waiting
    append(cluster, 5)
    cluster.turn()
    assert cluster[2].partition(index=5).log.log_end_offset == 1
    assert not session(cluster).is_waiting


def test_many_appends_of_one_turn_wake_once(cluster: Cluster) -> None:
    cluster.fetch(2)
    for index in (5, 6, 7):
        append(cluster, index)
    cluster.turn()
    assert [cluster[2].partition(index=index).log.log_end_offset for index in (4, 5, 6, 7)] == [0, 1, 1, 1]


def test_follower_of_an_idle_partition_stays_caught_up_while_it_fetches(cluster: Cluster) -> None:
    """The first record after a long idle time must not remove the follower from the ISR."""
    rounds(cluster, 10 * LAG_MAX_MS // 500)
    append(cluster)
    leader = cluster[1].partition().leader
    assert leader is not None
    assert leader.shrunk_isr(1, cluster.clock.now_ms) is None
    rounds(cluster, 3)
    assert cluster[1].partition().high_watermark == 1
    assert leader.pending_isr is None


def test_dead_follower_of_an_idle_partition_falls_behind_after_an_append(cluster: Cluster) -> None:
    cluster.tick(LAG_MAX_MS // 2)
    append(cluster)
    leader = cluster[1].partition().leader
    assert leader is not None
    assert leader.shrunk_isr(1, cluster.clock.now_ms) is None
    cluster.tick(LAG_MAX_MS)
    assert leader.pending_isr == (1,)


def test_follower_that_fetches_only_other_partitions_falls_behind(cluster: Cluster) -> None:
    """An Apache Kafka follower does this when a partition has failed on it."""
    follower = cluster[2].replicas
    follower._fetchers.remove(follower.find("t", 0))
    rounds(cluster, 3)
    append(cluster)
    rounds(cluster, 3 * LAG_MAX_MS // 500)
    leader = cluster[1].partition().leader
    assert leader is not None
    assert leader.pending_isr == (1,)


def test_partitions_that_exceed_the_response_limit_are_sent_later() -> None:
    """Each response has room for only one batch, so the partitions must take turns."""
    made = Cluster((1, 2), replica_fetch_response_max_bytes="1")
    for number in (1, 2, 3):
        partition = PartitionRecord(
            partition_id=0, topic_id=topic_id(number), replicas=[1, 2], isr=[1, 2], leader=1, leader_epoch=0, partition_epoch=0
        )
        made.agree(TopicRecord(name=f"t{number}", topic_id=topic_id(number)), partition)
    made.catch_up(2)
    replicas = made[1].replicas
    for _ in range(4):
        for number in (1, 2, 3):
            replicas.append(replicas.find(f"t{number}", 0), batch(), 1)
    ends = []
    for _ in range(12):
        made.fetch(2)
        ends.append(sum(made[2].partition(f"t{number}").log.log_end_offset for number in (1, 2, 3)))
    assert ends == list(range(1, 13))
    assert [made[2].partition(f"t{number}").log.log_end_offset for number in (1, 2, 3)] == [4, 4, 4]


def test_new_log_start_offset_reaches_the_follower(cluster: Cluster) -> None:
    append(cluster)
    rounds(cluster, 3)
    cluster.agree(ConfigRecord(resource_type=TOPIC_RESOURCE, resource_name="t", name="retention.ms", value="1"))
    cluster.tick(1000)
    cluster[1].replicas.apply_retention()
    rounds(cluster, 2)
    assert cluster[2].partition().log.log_start_offset == 1


def test_partitions_of_a_follower_outside_the_isr_are_checked_on_every_fetch(cluster: Cluster) -> None:
    """Whether the follower may join depends on the metadata and on pending ISR changes, which can change without an append."""
    cluster.fence(2)
    rounds(cluster, 3)
    assert len(session(cluster).unread) == PARTITIONS
    assert cluster.decide(1) is None
    cluster.unfence(2)
    rounds(cluster, 1)
    cluster.decide(1)
    rounds(cluster, 3)
    assert all(cluster[1].partition(index=index).image.isr == (1, 2) for index in range(PARTITIONS))  # type: ignore[union-attr]
    assert session(cluster).unread == {}


def test_new_leader_epoch_is_reported_to_the_follower(cluster: Cluster) -> None:
    cluster.deaf.add(2)
    cluster.fence(2)
    cluster.fence(1)
    response = cluster.fetch(2)
    assert response is not None
    assert response[1] is not None
    assert len(partitions_in(response)[1]) == PARTITIONS


def test_replaced_session_marks_all_its_partitions_as_changed(cluster: Cluster) -> None:
    """A follower that lost its connection starts a new session, and the old session is no longer notified of changes."""
    old = session(cluster)
    cluster.fetch(2, drop="request")
    cluster.tick(1000)
    rounds(cluster, 3)
    assert session(cluster) is not old
    assert len(old.unread) == PARTITIONS
    append(cluster, 2)
    rounds(cluster, 2)
    assert cluster[2].partition(index=2).log.log_end_offset == 1


def test_session_is_freed_when_its_fetch_stops_waiting(cluster: Cluster) -> None:
    """Any client can claim to be a follower, under two billion ids, so sessions that stayed in memory would be a leak."""
    replicas, claimed = cluster[1].replicas, FollowerSession(77, by_id=True)
    replicas.follower_waits(claimed, lambda: None, lambda: None)
    replicas.follower_left(claimed)
    cached = weakref.ref(claimed)
    del claimed
    assert cached() is None


def test_all_partitions_are_rechecked_in_turn() -> None:
    """`recheck` periodically marks a limited number of partitions as unread, in case a notification was missed."""
    keys = [(topic_id(1), "", index) for index in range(RECHECK_PARTITIONS + 1)]
    quiet = FollowerSession(2, by_id=True)
    counts = []
    for now_ms in (0, RECHECK_MS - 1, RECHECK_MS, RECHECK_MS + 1, 2 * RECHECK_MS):
        quiet.recheck(keys, now_ms)
        counts.append(len(quiet.unread))
    assert counts == [0, 0, RECHECK_PARTITIONS, RECHECK_PARTITIONS, len(keys)]


def test_fetch_of_an_old_broker_incarnation_is_rejected(cluster: Cluster) -> None:
    """The fetch was delayed in a connection while its broker lost the end of its log and registered again (KIP-903)."""
    append(cluster, acks=-1)
    cluster.fetch(2)
    old = cluster[2].fetches.pop()
    cluster[2].fetches.clear()
    assert cluster[1].partition().high_watermark == 0
    cluster.register(2, clean=False)
    cluster[2].fetches.append(old)
    carried = cluster.fetch(2)
    assert carried is not None
    assert carried[1] is not None
    found = [data.error_code for topic in carried[1].responses for data in topic.partitions]
    assert found
    assert set(found) == {ErrorCode.NOT_LEADER_OR_FOLLOWER}
    leader = cluster[1].partition().leader
    assert leader is not None
    assert leader.followers[2].log_end_offset == 0


def add_topic(cluster: Cluster) -> None:
    """Another topic, led by 1 and followed by 2."""
    placed = {"replicas": [1, 2], "isr": [1, 2], "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
    cluster.agree(TopicRecord(name="u", topic_id=topic_id(2)), PartitionRecord(partition_id=0, topic_id=topic_id(2), **placed))


def append_to_new(cluster: Cluster) -> None:
    replicas = cluster[1].replicas
    replicas.append(replicas.find("u", 0), batch(), -1)
    cluster.turn()


def test_waiting_fetch_is_answered_when_the_follower_gets_a_new_partition(cluster: Cluster) -> None:
    cluster.fetch(2)
    add_topic(cluster)
    assert partitions_in(cluster.fetch(2))[0] == [0], "the next fetch must not wait for the previous one's timeout"


def test_first_record_of_a_new_partition_wakes_a_waiting_fetch(cluster: Cluster) -> None:
    """The first record of a partition, or of a new leader, does not wait for the end of a fetch."""
    cluster.fetch(2)
    add_topic(cluster)
    cluster.fetch(2)
    append_to_new(cluster)
    assert cluster[2].partition("u").log.log_end_offset == 1


def test_first_record_wakes_a_follower_that_learns_of_the_partition_late(cluster: Cluster) -> None:
    cluster.deaf.add(2)
    cluster.fetch(2)
    add_topic(cluster)
    assert partitions_in(cluster.fetch(2))[0] == []
    cluster.hear(2)
    append_to_new(cluster)
    cluster.fetch(2)
    assert cluster[2].partition("u").log.log_end_offset == 1


def test_fetch_is_answered_once_if_woken_twice_in_one_turn(cluster: Cluster) -> None:
    """The deadline and an update come in the same turn."""
    cluster.fetch(2)
    append(cluster, 3)
    add_topic(cluster)
    cluster.turn()
    assert len(cluster[2].fetches) == 1
