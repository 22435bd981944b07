"""Tests of reading consumer groups' offsets and of waiting for zero lag, against a real broker and with fake snapshots.

A `Position(group, topic, partition, committed offset, log end)` is a group's progress in one partition, and a `Cluster` is a
snapshot of all groups. `wait_for_groups(servers, groups, seconds)` returns a sentence for each lag that remains. "popular" and
"read-view" are the groups of two services.
"""

import pytest
from board_cli.running.clients import groups
from board_cli.running.clients.groups import BrokerSilent, group_positions, wait_for_groups, what_is_behind
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.testing import BrokerThread
from tinykraft_cluster.values import Cluster, Group, Partition, Position
from waiting import wait_until

TOPIC = "article-topic"


def make_topic(bootstrap_servers: str, records: int) -> None:
    """Create a topic with two partitions, and write the records to partition 1."""
    admin = AdminClient({"bootstrap.servers": bootstrap_servers})
    admin.create_topics([NewTopic(TOPIC, 2, 1)])[TOPIC].result()
    producer = Producer({"bootstrap.servers": bootstrap_servers})
    for _ in range(records):
        producer.produce(TOPIC, b"x", partition=1)
    assert producer.flush(30) == 0


def test_positions_show_offsets_and_lag_with_and_without_a_member() -> None:
    with BrokerThread() as broker:
        assert group_positions(broker.bootstrap_servers) == []
        make_topic(broker.bootstrap_servers, 5)
        settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "popular", "enable.auto.commit": False}
        consumer = Consumer(settings)
        consumer.subscribe([TOPIC])
        wait_until(lambda: consumer.poll(0.1) is None and len(consumer.assignment()) == 2, "an assignment")
        consumer.commit(offsets=[TopicPartition(TOPIC, 1, 2)], asynchronous=False)
        rows = group_positions(broker.bootstrap_servers)
        assert [(r.group, r.topic, r.partition, r.committed, r.log_end, r.lag, r.host) for r in rows] == [
            ("popular", TOPIC, 0, None, 0, None, "/127.0.0.1"),
            ("popular", TOPIC, 1, 2, 5, 3, "/127.0.0.1"),
        ]
        assert all(row.member and row.member.startswith("rdkafka-") for row in rows)
        assert wait_for_groups(broker.bootstrap_servers, ["popular", "read-view"], 0) == [
            "group read-view has no partition",
            f"group popular is behind on {TOPIC}-1: committed 2, log end 5",
        ]
        consumer.commit(offsets=[TopicPartition(TOPIC, 1, 5)], asynchronous=False)
        consumer.close()
        assert wait_for_groups(broker.bootstrap_servers, ["popular"], 30) == []
        # What was committed stays when the last member has left.
        assert group_positions(broker.bootstrap_servers) == [Position("popular", TOPIC, 1, 5, 5, seconds_behind=0.0)]


def test_unreachable_broker_raises_an_error_with_its_address() -> None:
    with pytest.raises(BrokerSilent, match=r"no broker answers: 127.0.0.1:1 does not answer"):
        group_positions("127.0.0.1:1")
    with pytest.raises(BrokerSilent):
        wait_for_groups("127.0.0.1:1", ["popular"], 0)


def test_group_positions_retries_until_the_lag_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    position = Position("popular", TOPIC, 0, 3, 5)
    whole = Cluster(groups={"popular": Group("popular", "Stable", 1, (), (position,))}, groups_complete=True)
    # During a leader change, the partition's end offset is unknown.
    without_end = Group("popular", "Stable", 1, (), (Position("popular", TOPIC, 0, 3, None),))
    between = Cluster(
        partitions={(TOPIC, 0): Partition(TOPIC, 0, None, 0, (1,), ())}, groups={"popular": without_end}, groups_complete=True
    )
    snapshots = iter([Cluster(), between, whole])  # Only the third snapshot has every value.

    async def take_snapshot(bootstrap_servers: str, answer_seconds: float, *, with_seconds: bool, security: object) -> Cluster:
        return next(snapshots, Cluster())

    monkeypatch.setattr(groups, "take_snapshot", take_snapshot)
    assert group_positions("any") == [position]
    monkeypatch.setattr(groups, "TIMEOUT_SECONDS", 0)
    with pytest.raises(BrokerSilent, match="some groups or the ends of their partitions cannot be read now"):
        group_positions("any")


def test_a_learners_topic_without_a_leader_hides_no_other_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    positions = [Position("popular", TOPIC, 0, 5, 5), Position("mine", "single", 0, 3, None)]
    snapshot = Cluster(
        partitions={("single", 0): Partition("single", 0, None, 0, (1,), ())},
        groups={position.group: Group(position.group, "Empty", 1, (), (position,)) for position in positions},
        groups_complete=True,
    )
    monkeypatch.setattr(groups, "cluster_snapshot", lambda servers, with_seconds: snapshot)
    assert group_positions("any") == positions
    assert wait_for_groups("any", ["popular"], 30) == []


def test_wait_for_groups_needs_two_snapshots_in_a_row_without_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    done, behind = [Position("popular", TOPIC, 0, 3, 3)], [Position("popular", TOPIC, 0, 3, 5)]
    snapshots = [done, behind, done, done]
    monkeypatch.setattr(groups, "group_positions", lambda bootstrap_servers: snapshots.pop(0))
    assert wait_for_groups("any", ["popular"], 30) == []
    assert snapshots == []


def test_empty_partition_without_a_commit_does_not_count_as_lag() -> None:
    def row(group: str, committed: int | None, log_end: int | None) -> Position:
        return Position(group, TOPIC, 0, committed, log_end)

    assert what_is_behind([row("popular", None, 0), row("other", 0, 9)], ["popular"]) == []
    assert what_is_behind([row("popular", None, 1)], ["popular"]) == [
        f"group popular is behind on {TOPIC}-0: committed None, log end 1"
    ]
    assert what_is_behind([], ["popular"]) == ["group popular has no partition"]


def test_groups_are_waited_for_and_named_while_their_lag_falls(monkeypatch: pytest.MonkeyPatch, clock: list[float]) -> None:
    def positions(bootstrap_servers: str) -> list[Position]:
        """The group joins after one second, reads one record per second, and stops at offset 20."""
        return [Position("popular", TOPIC, 0, min(len(clock), 20), 30), Position("mine", TOPIC, 0, 0, 99)] if clock else []

    monkeypatch.setattr(groups, "POLL_SECONDS", 1.0)
    monkeypatch.setattr(groups, "group_positions", positions)
    shown: list[str] = []
    behind = wait_for_groups("any", ["popular"], 3, shown.append)
    assert behind == [f"group popular is behind on {TOPIC}-0: committed 20, log end 30"]
    assert shown[:2] == ["waiting for the groups: popular", "waiting for the groups: popular (lag 29)"]
