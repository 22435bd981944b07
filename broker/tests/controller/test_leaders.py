"""Leaders that are asked for, or due: preferred ones, unclean ones, and those that are given back."""

from dataclasses import replace
from typing import Any

import pytest
from confluent_kafka import Producer
from tinykraft.controller import leaders
from tinykraft.controller.elections import RECOVERING, changes_with
from tinykraft.controller.leaders import (
    balance,
    elect_awaited,
    elect_leaders,
    elect_unclean,
    election_warnings,
    unclean_elections,
)
from tinykraft.metadata.image import NO_LEADER, TOPIC_RESOURCE, PartitionImage
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.broker_heartbeat import ReplicaLogEnd
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, PartitionChangeRecord, PartitionRecord, TopicRecord
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster, outcomes

PREFERRED, UNCLEAN = 0, 1


def cluster(*partitions: tuple[int, list[int]], fenced: tuple[int, ...] = ()) -> Cluster:
    """Topic t, with the leader and the ISR of each partition; replicas are 1, 2, 3 in this order."""
    made = Cluster((1, 2, 3), fenced)
    made.replay([TopicRecord(name="t", topic_id=UUID(int=7))])
    for index, (leader, isr) in enumerate(partitions):
        record = PartitionRecord(
            partition_id=index,
            topic_id=UUID(int=7),
            replicas=[1, 2, 3],
            isr=isr,
            leader=leader,
            leader_epoch=4,
            partition_epoch=8,
        )
        made.replay([record])
    return made


def partition(made: Cluster, index: int = 0) -> PartitionImage:
    return made.image.topics["t"].partitions[index]


def elect(made: Cluster, kind: int, *indexes: int, topic: str = "t") -> dict[int, str]:
    """Partition -> code. Without partitions: all that need it."""
    named = [TopicPartitions(topic=topic, partitions=list(indexes))] if indexes else None
    response = made.decide(elect_leaders, ElectLeadersRequest(election_type=kind, topic_partitions=named))
    assert response.error_code == 0
    results: list[Any] = response.replica_election_results
    return {one.partition_id: ErrorCode(one.error_code).name for topic in results for one in topic.partition_result}


def report(made: Cluster, ends: dict[int, tuple[int, int]]) -> None:
    """By broker: the last epoch and the end offset of partition 0."""
    for broker_id, (epoch, offset) in ends.items():
        end = ReplicaLogEnd(topic_id=UUID(int=7), current_leader_epoch=4, last_epoch=epoch, end_offset=offset)
        made.sessions.open(broker_id, broker_id, made.now_ms).report([end])


@pytest.mark.parametrize(
    ("second", "third", "leader"),
    [((3, 10), (3, 11), 3), ((2, 90), (3, 11), 3), ((3, 11), (3, 11), 2), ((3, 11), (-1, 0), 2), ((3, 11), (-1, 12), 3)],
)
def test_an_operator_gets_the_most_complete_log(second: tuple[int, int], third: tuple[int, int], leader: int) -> None:
    made = cluster((NO_LEADER, [1]), fenced=(1,))
    report(made, {2: second, 3: third})
    assert elect(made, UNCLEAN, 0) == {0: "NONE"}
    assert partition(made).leader == leader


def test_the_wait_for_a_report_is_bounded() -> None:
    made = cluster((NO_LEADER, []), fenced=(3,))
    made.replay([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), last_known_elr=[1])])
    report(made, {1: (3, 10), 2: (3, 11)})
    context = made.context
    assert changes_with(context, None) == []
    assert elect_awaited(replace(context, now_ms=29_999)) == []
    records = elect_awaited(replace(context, now_ms=30_000))
    (said,) = unclean_elections(records, context)
    assert said.startswith("broker 2 for t-0: broker 1 ends at offset 10")
    assert said.endswith("broker 3 has not reported its log")


@pytest.mark.parametrize(
    ("change", "ends", "may_lose"),
    [
        pytest.param({"replicas": [1]}, {}, False, id="the only replica"),
        pytest.param({}, {1: (3, 11), 2: (3, 11), 3: (3, 9)}, False, id="the most complete of all"),
        pytest.param({}, {1: (3, 11), 2: (3, 11)}, True, id="a replica is away"),
        pytest.param({}, {1: (3, 11), 2: (3, 12), 3: (3, 9)}, True, id="another has more"),
        pytest.param({"replicas": [1], "directories": [UUID(int=2**99)]}, {}, True, id="a new disk"),
        pytest.param({"replicas": [1], "last_known_elr": []}, {}, True, id="the last leader was dropped"),
    ],
)
def test_only_a_possible_loss_is_reported(change: dict[str, Any], ends: dict[int, tuple[int, int]], may_lose: bool) -> None:
    made = cluster((NO_LEADER, []))
    made.replay([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), **{"last_known_elr": [1]} | change)])
    report(made, ends)
    (line,) = election_warnings([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), leader=1, isr=[1])], made.context)
    assert "t-0" in line
    assert ("lost" in line) is may_lose


def test_a_new_disk_is_remembered_while_the_election_waits() -> None:
    made, place = cluster((NO_LEADER, [])), {"topic_id": UUID(int=7), "partition_id": 0}
    made.replay([PartitionChangeRecord(**place, last_known_elr=[1], directories=[UUID(int=2**99), UUID(int=0), UUID(int=0)])])
    report(made, {1: (-1, 0), 2: (3, 9)})
    made.sessions.open(3, 3, made.now_ms).report([])
    waiting = made.context
    assert changes_with(waiting, None) == []
    # After AssignReplicasToDirs, the metadata no longer names the lost directory.
    made.replay([PartitionChangeRecord(**place, directories=[UUID(int=0)] * 3)])
    report(made, {3: (3, 9)})
    context = replace(made.context, waits=waiting.waits)
    (line,) = election_warnings(elect_awaited(context), context)
    assert line.endswith("records may be lost")


@pytest.mark.full
def test_a_killed_lone_broker_reports_no_loss() -> None:
    with BrokerProcess() as broker:
        with Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
            producer.produce("t", b"kept")
            assert producer.flush(60) == 0
        broker.kill()
        broker.start()
        log = broker.log_path.read_text()
    assert "resuming t-0 " in log
    assert " lost" not in log


def test_partitions_that_resume_share_one_line() -> None:
    made = cluster(*[(NO_LEADER, [])] * 12)
    places = [{"topic_id": UUID(int=7), "partition_id": index} for index in range(12)]
    made.replay([PartitionChangeRecord(**place, replicas=[1], last_known_elr=[1]) for place in places])
    (line,) = election_warnings([PartitionChangeRecord(**place, leader=1, isr=[1]) for place in places], made.context)
    assert "t-9 and 2 more" in line


def test_the_preferred_leader_leads_again() -> None:
    made = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]))
    expected = {0: "NONE", 1: "PREFERRED_LEADER_NOT_AVAILABLE", 2: "ELECTION_NOT_NEEDED"}
    assert elect(made, PREFERRED, 0, 1, 2) == expected
    assert [partition(made, index).leader for index in range(3)] == [1, 2, 1]
    assert (partition(made).leader_epoch, partition(made).isr) == (5, (2, 1))


def test_of_all_partitions_only_those_are_told_that_needed_it() -> None:
    made = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]))
    assert elect(made, PREFERRED) == {0: "NONE", 1: "PREFERRED_LEADER_NOT_AVAILABLE"}


def test_a_fenced_one_does_not_lead() -> None:
    made = cluster((2, [2, 1]), fenced=(1,))
    assert elect(made, PREFERRED, 0) == {0: "PREFERRED_LEADER_NOT_AVAILABLE"}


def test_an_unclean_election_is_for_partitions_without_a_leader() -> None:
    made = cluster((NO_LEADER, [1]), (2, [2]), fenced=(1,))
    assert elect(made, UNCLEAN, 0, 1) == {0: "NONE", 1: "ELECTION_NOT_NEEDED"}
    found = partition(made)
    assert (found.leader, found.isr, found.leader_recovery_state) == (2, (2,), RECOVERING)


def test_nobody_is_there() -> None:
    made = cluster((NO_LEADER, [1]), fenced=(1, 2, 3))
    assert elect(made, UNCLEAN, 0) == {0: "ELIGIBLE_LEADERS_NOT_AVAILABLE"}


@pytest.mark.parametrize(("topic", "index"), [("no", 0), ("t", 9)])
def test_what_does_not_exist(topic: str, index: int) -> None:
    assert elect(cluster((1, [1])), PREFERRED, index, topic=topic) == {index: "UNKNOWN_TOPIC_OR_PARTITION"}


def test_a_kind_of_election_that_nobody_knows() -> None:
    response = cluster((1, [1])).decide(elect_leaders, ElectLeadersRequest(election_type=7, topic_partitions=None))
    assert response.error_code == ErrorCode.INVALID_REQUEST


def test_leaders_are_given_back_when_they_are_in_sync() -> None:
    made = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]), (NO_LEADER, [1]))
    made.replay(balance(made.context))
    assert [partition(made, index).leader for index in range(4)] == [1, 2, 1, 1]
    assert balance(made.context) == []


def test_leaders_are_not_given_back_to_the_fenced() -> None:
    assert balance(cluster((2, [2, 1]), fenced=(1,)).context) == []


def test_unclean_elections_happen_where_the_topic_allows_them() -> None:
    made = cluster((NO_LEADER, [1]), (2, [2, 1]), fenced=(1,))
    assert elect_unclean(made.context) == []
    setting = ConfigRecord(resource_type=TOPIC_RESOURCE, resource_name="t", name="unclean.leader.election.enable", value="true")
    made.replay([setting])
    assert elect_unclean(made.context) == [], "2 and 3 have not reported their logs"
    report(made, {2: (3, 10), 3: (3, 10)})
    made.replay(elect_unclean(made.context))
    assert [partition(made, index).leader for index in range(2)] == [2, 2]
    assert elect_unclean(made.context) == []


def test_each_refused_election_says_why() -> None:
    named = [TopicPartitions(topic="t", partitions=[0, 1, 9]), TopicPartitions(topic="x" * 300, partitions=[0])]
    request = ElectLeadersRequest(election_type=PREFERRED, topic_partitions=named)
    response = cluster((1, [1]), (2, [2])).decide(elect_leaders, request)
    assert outcomes([result for topic in response.replica_election_results for result in topic.partition_result]) == [
        ("ELECTION_NOT_NEEDED", "The leader is the right one already."),
        ("PREFERRED_LEADER_NOT_AVAILABLE", "No replica that may lead is available."),
        ("UNKNOWN_TOPIC_OR_PARTITION", "No such partition as t-9"),
        ("UNKNOWN_TOPIC_OR_PARTITION", f"No such topic as {'x' * 249}"),
    ]


def test_balancing_leaves_what_exceeds_its_limit_to_the_next_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leaders, "BALANCED_MAX", 2)
    made = cluster(*[(2, [2, 1])] * 3)
    for expected in ([1, 1, 2], [1, 1, 1]):
        made.replay(balance(made.context))
        assert [partition(made, index).leader for index in range(3)] == expected
