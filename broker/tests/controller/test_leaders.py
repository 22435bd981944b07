"""Tests of preferred and unclean leader elections, both requested (ElectLeaders) and automatic, and of their warnings.

A preferred election returns leadership to the first replica. An unclean election picks a replica outside the ISR: brokers report
where their logs end, and the most complete log wins. An automatic one waits up to 30 seconds for these reports, and
`elect_awaited` finishes it. `changes_with(context, None)` returns the elections of a newly active controller. `last_known_elr`
records the last leader of a leaderless partition.
"""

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
from .test_directories import OWN, ask

PREFERRED, UNCLEAN = 0, 1


def cluster(*partitions: tuple[int, list[int]], fenced: tuple[int, ...] = ()) -> Cluster:
    """Return a cluster with the topic "t". Each argument is the (leader, ISR) of a partition on the replicas 1, 2 and 3."""
    state = Cluster((1, 2, 3), fenced)
    state.replay([TopicRecord(name="t", topic_id=UUID(int=7))])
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
        state.replay([record])
    return state


def partition(state: Cluster, index: int = 0) -> PartitionImage:
    return state.image.topics["t"].partitions[index]


def elect(state: Cluster, kind: int, *indexes: int, topic: str = "t") -> dict[int, str]:
    """Send ElectLeaders and return the error code name by partition. Without `indexes` it covers all that need it."""
    named = [TopicPartitions(topic=topic, partitions=list(indexes))] if indexes else None
    response = state.decide(elect_leaders, ElectLeadersRequest(election_type=kind, topic_partitions=named))
    assert response.error_code == 0
    results: list[Any] = response.replica_election_results
    return {result.partition_id: ErrorCode(result.error_code).name for topic in results for result in topic.partition_result}


def report(state: Cluster, ends: dict[int, tuple[int, int]]) -> None:
    """Let brokers report their logs of partition 0; `ends` maps a broker id to (last epoch, end offset)."""
    for broker_id, (epoch, offset) in ends.items():
        end = ReplicaLogEnd(topic_id=UUID(int=7), current_leader_epoch=4, last_epoch=epoch, end_offset=offset)
        state.sessions.open(broker_id, broker_id, state.now_ms).report([end])


@pytest.mark.parametrize(
    # `second` and `third` are the logs of brokers 2 and 3, as (last leader epoch, end offset). An epoch of -1 is unknown.
    ("second", "third", "leader"),
    [((3, 10), (3, 11), 3), ((2, 90), (3, 11), 3), ((3, 11), (3, 11), 2), ((3, 11), (-1, 0), 2), ((3, 11), (-1, 12), 3)],
)
def test_requested_unclean_election_picks_the_most_complete_log(
    second: tuple[int, int], third: tuple[int, int], leader: int
) -> None:
    state = cluster((NO_LEADER, [1]), fenced=(1,))
    report(state, {2: second, 3: third})
    assert elect(state, UNCLEAN, 0) == {0: "NONE"}
    assert partition(state).leader == leader


def test_election_waits_for_missing_log_reports_only_until_a_timeout() -> None:
    state = cluster((NO_LEADER, []), fenced=(3,))
    state.replay([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), last_known_elr=[1])])
    report(state, {1: (3, 10), 2: (3, 11)})
    context = state.context
    assert changes_with(context, None) == []
    assert elect_awaited(replace(context, now_ms=29_999)) == []
    records = elect_awaited(replace(context, now_ms=30_000))
    (warning,) = unclean_elections(records, context)
    assert warning.startswith("broker 2 for t-0: broker 1 ends at offset 10")
    assert warning.endswith("broker 3 has not reported its log")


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
def test_warning_mentions_data_loss_only_if_it_is_possible(
    change: dict[str, Any], ends: dict[int, tuple[int, int]], may_lose: bool
) -> None:
    state = cluster((NO_LEADER, []))
    state.replay([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), **{"last_known_elr": [1]} | change)])
    report(state, ends)
    (line,) = election_warnings([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), leader=1, isr=[1])], state.context)
    assert "t-0" in line
    assert ("lost" in line) is may_lose


def test_a_new_disk_is_remembered_while_the_election_waits() -> None:
    """The metadata places broker 1's replica in a directory that the broker no longer has, so its log may have been lost."""
    state, place = cluster((NO_LEADER, [])), {"topic_id": UUID(int=7), "partition_id": 0}
    state.replay([PartitionChangeRecord(**place, last_known_elr=[1], directories=[UUID(int=2**99), UUID(int=0), UUID(int=0)])])
    report(state, {1: (-1, 0), 2: (3, 9)})
    state.sessions.open(3, 3, state.now_ms).report([])
    waiting = state.context
    assert changes_with(waiting, None) == []
    ask(state, OWN, 0)  # Broker 1 sends AssignReplicasToDirs for its new directory.
    report(state, {3: (3, 9)})
    context = replace(state.context, waits=waiting.waits)
    (line,) = election_warnings(elect_awaited(context), context)
    assert line.endswith("records may be lost")


@pytest.mark.parametrize(("new_disk", "is_enabled", "waits"), [(1, "false", True), (2, "false", False), (1, "true", False)])
def test_only_the_last_leaders_new_disk_suspends_the_timeout(new_disk: int, is_enabled: str, waits: bool) -> None:
    state = cluster((NO_LEADER, []), fenced=(3,))
    directories = [UUID(int=2**99 if replica == new_disk else 100 + replica) for replica in (1, 2, 3)]
    setting = ConfigRecord(
        resource_type=TOPIC_RESOURCE, resource_name="t", name="unclean.leader.election.enable", value=is_enabled
    )
    state.replay([PartitionChangeRecord(partition_id=0, topic_id=UUID(int=7), last_known_elr=[1], directories=directories)])
    state.replay([setting])
    context = state.context
    assert changes_with(context, None) == []
    assert (elect_awaited(replace(context, now_ms=30_000)) == []) is waits


@pytest.mark.ci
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


def test_resumed_partitions_share_one_log_line() -> None:
    state = cluster(*[(NO_LEADER, [])] * 12)
    places = [{"topic_id": UUID(int=7), "partition_id": index} for index in range(12)]
    state.replay([PartitionChangeRecord(**place, replicas=[1], last_known_elr=[1]) for place in places])
    (line,) = election_warnings([PartitionChangeRecord(**place, leader=1, isr=[1]) for place in places], state.context)
    assert "t-9 and 2 more" in line


def test_the_preferred_leader_leads_again() -> None:
    state = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]))
    expected = {0: "NONE", 1: "PREFERRED_LEADER_NOT_AVAILABLE", 2: "ELECTION_NOT_NEEDED"}
    assert elect(state, PREFERRED, 0, 1, 2) == expected
    assert [partition(state, index).leader for index in range(3)] == [1, 2, 1]
    assert (partition(state).leader_epoch, partition(state).isr) == (5, (2, 1))


def test_election_of_all_partitions_reports_only_those_that_needed_one() -> None:
    state = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]))
    assert elect(state, PREFERRED) == {0: "NONE", 1: "PREFERRED_LEADER_NOT_AVAILABLE"}


def test_fenced_preferred_replica_is_not_elected() -> None:
    state = cluster((2, [2, 1]), fenced=(1,))
    assert elect(state, PREFERRED, 0) == {0: "PREFERRED_LEADER_NOT_AVAILABLE"}


def test_an_unclean_election_is_for_partitions_without_a_leader() -> None:
    state = cluster((NO_LEADER, [1]), (2, [2]), fenced=(1,))
    assert elect(state, UNCLEAN, 0, 1) == {0: "NONE", 1: "ELECTION_NOT_NEEDED"}
    found = partition(state)
    assert (found.leader, found.isr, found.leader_recovery_state) == (2, (2,), RECOVERING)


def test_unclean_election_fails_when_all_replicas_are_fenced() -> None:
    state = cluster((NO_LEADER, [1]), fenced=(1, 2, 3))
    assert elect(state, UNCLEAN, 0) == {0: "ELIGIBLE_LEADERS_NOT_AVAILABLE"}


@pytest.mark.parametrize(("topic", "index"), [("no", 0), ("t", 9)])
def test_election_for_an_unknown_partition_fails(topic: str, index: int) -> None:
    assert elect(cluster((1, [1])), PREFERRED, index, topic=topic) == {index: "UNKNOWN_TOPIC_OR_PARTITION"}


def test_unknown_election_type_is_rejected() -> None:
    response = cluster((1, [1])).decide(elect_leaders, ElectLeadersRequest(election_type=7, topic_partitions=None))
    assert response.error_code == ErrorCode.INVALID_REQUEST


def test_balancing_restores_preferred_leaders_that_are_in_sync() -> None:
    state = cluster((2, [2, 1]), (2, [2]), (1, [1, 2]), (NO_LEADER, [1]))
    state.replay(balance(state.context))
    assert [partition(state, index).leader for index in range(4)] == [1, 2, 1, 1]
    assert balance(state.context) == []


def test_balancing_skips_fenced_preferred_replicas() -> None:
    assert balance(cluster((2, [2, 1]), fenced=(1,)).context) == []


def test_unclean_elections_happen_where_the_topic_allows_them() -> None:
    state = cluster((NO_LEADER, [1]), (2, [2, 1]), fenced=(1,))
    assert elect_unclean(state.context) == []
    setting = ConfigRecord(resource_type=TOPIC_RESOURCE, resource_name="t", name="unclean.leader.election.enable", value="true")
    state.replay([setting])
    assert elect_unclean(state.context) == [], "2 and 3 have not reported their logs"
    report(state, {2: (3, 10), 3: (3, 10)})
    state.replay(elect_unclean(state.context))
    assert [partition(state, index).leader for index in range(2)] == [2, 2]
    assert elect_unclean(state.context) == []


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
    state = cluster(*[(2, [2, 1])] * 3)
    for expected in ([1, 1, 2], [1, 1, 1]):
        state.replay(balance(state.context))
        assert [partition(state, index).leader for index in range(3)] == expected
