"""Tests of partition reassignments: they start, complete and are cancelled as in Kafka, and no dropped replica can be elected.

During a reassignment (a move), a partition has both its old and its new replicas. The move completes when the new ones are in the
ISR.
"""

import random

import pytest
from tinykraft.controller import brokers, elections, isr, leaders, reassignments, topics
from tinykraft.metadata.image import NO_LEADER
from tinykraft.metadata.records import ELR_FEATURE
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest, PartitionData, TopicData
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
)
from tinykraft_wire.protocol.messages.metadata_records import FeatureLevelRecord
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster, create, outcomes, topic


class MovingCluster(Cluster):
    """A cluster of six brokers and one partition, with helpers that reassign it and change its ISR."""

    def __init__(self, replicas=(1, 2, 3), *, elr=True, **configs):
        super().__init__(range(1, 7), unclean_recovery_timeout_ms="0")
        levels = {"metadata.version": 30, ELR_FEATURE: int(elr)}
        self.replay([FeatureLevelRecord(name=name, feature_level=level) for name, level in levels.items()])
        self.decide(topics.create_topics, create(topic("t", -1, -1, [(0, replicas)], **configs)))

    @property
    def partition(self):
        return self.image.topics["t"].partitions[0]

    @property
    def assignment(self):
        """The partition's (replicas, replicas being added, replicas being removed)."""
        return self.partition.replicas, self.partition.adding, self.partition.removing

    def move(self, *targets, name="t", index=0, **options):
        """Request a move to the target replicas, and return the error's name. A target of None cancels the move."""
        asked = [ReassignablePartition(partition_index=index, replicas=target) for target in targets]
        request = AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=name, partitions=asked)], **options)
        return ErrorCode(self.decide(reassignments.alter_reassignments, request).responses[0].partitions[0].error_code).name

    def in_sync(self, *members):
        """Let the leader change the ISR to these brokers, and return the error's name."""
        now = self.partition
        data = PartitionData(leader_epoch=now.leader_epoch, partition_epoch=now.partition_epoch, new_isr=list(members))
        asked = TopicData(topic_id=self.image.topics["t"].topic_id, partitions=[data])
        request = AlterPartitionRequest(broker_id=now.leader, broker_epoch=now.leader, topics=[asked])
        return ErrorCode(self.decide(isr.alter_partition, request).topics[0].partitions[0].error_code).name

    def heartbeat(self, broker_id, **fields):
        """Send a broker's heartbeat. It unfences the broker, or with `want_fence=True` takes it out of service."""
        offset = self.image.offset
        request = BrokerHeartbeatRequest(broker_id=broker_id, broker_epoch=broker_id, current_metadata_offset=offset, **fields)
        self.decide(brokers.heartbeat, request)


def test_old_replicas_are_dropped_when_all_new_ones_are_in_sync():
    cluster = MovingCluster()
    assert cluster.move([5, 1, 4]) == "NONE"
    cluster.in_sync(1, 2, 3, 4)
    assert (cluster.assignment, cluster.partition.leader_epoch) == (((5, 1, 4, 2, 3), (4, 5), (2, 3)), 0)
    assert cluster.in_sync(1, 2, 3, 4, 5) == "NONE"
    assert cluster.assignment == ((5, 1, 4), (), ())
    assert (cluster.partition.isr, cluster.partition.leader, cluster.partition.leader_epoch) == ((1, 4, 5), 1, 1)


def test_a_removed_leader_hands_over_in_a_clean_election():
    cluster = MovingCluster([1])
    cluster.move([2])
    before = cluster.context
    assert cluster.in_sync(1, 2) == "NEW_LEADER_ELECTED"
    assert (cluster.partition.leader, cluster.partition.isr) == (2, (2,))
    assert leaders.unclean_elections(cluster.records, before) == []


def test_reordering_replicas_does_not_change_the_leader():
    cluster = MovingCluster()
    cluster.move([3, 2, 1])
    assert (cluster.assignment, cluster.partition.leader, cluster.partition.leader_epoch) == (((3, 2, 1), (), ()), 1, 0)


def test_a_lower_replication_factor_waits_for_the_whole_target():
    cluster = MovingCluster()
    cluster.in_sync(1, 3)
    cluster.move([1, 2])
    assert cluster.partition.removing == (3,)
    cluster.in_sync(1, 2, 3)
    assert cluster.assignment == ((1, 2), (), ())


def test_a_dead_broker_that_stays_does_not_block_a_move():
    cluster = MovingCluster(min_insync_replicas="3")
    cluster.heartbeat(2, want_fence=True)
    cluster.move([1, 2, 4])
    cluster.in_sync(1, 3, 4)
    assert (cluster.assignment, cluster.partition.elr) == (((1, 2, 4), (), ()), (2,))


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        (None, ((1, 2, 3), (), ())),
        ([1, 2, 3], ((1, 2, 3), (), ())),
        ([1, 2, 4], ((1, 2, 4, 3), (4,), (3,))),
        ([1, 2, 3, 4], ((1, 2, 3, 4), (4,), ())),
        ([1, 2, 5], ((1, 2, 5, 3, 4), (5,), (3, 4))),
    ],
)
def test_a_second_request_replaces_the_first(second, expected):
    cluster = MovingCluster()
    cluster.move([1, 2, 4])
    assert (cluster.move(second), cluster.assignment) == ("NONE", expected)


@pytest.mark.parametrize(
    ("targets", "options", "code"),
    [
        ([[4]], {"name": "other"}, "UNKNOWN_TOPIC_OR_PARTITION"),
        ([[4]], {"index": 1}, "UNKNOWN_TOPIC_OR_PARTITION"),
        ([[]], {}, "INVALID_REPLICA_ASSIGNMENT"),
        ([[4, 4]], {}, "INVALID_REPLICA_ASSIGNMENT"),
        ([[9]], {}, "INVALID_REPLICA_ASSIGNMENT"),
        ([[4]], {"allow_replication_factor_change": False}, "INVALID_REPLICATION_FACTOR"),
        ([None], {}, "NO_REASSIGNMENT_IN_PROGRESS"),
    ],
)
def test_invalid_reassignment_is_rejected(targets, options, code):
    cluster = MovingCluster()
    assert (cluster.move(*targets, **options), cluster.records) == (code, [])


def test_last_of_several_targets_for_one_partition_takes_effect():
    cluster = MovingCluster()
    assert (cluster.move([1, 2, 5], [1, 2, 4]), cluster.assignment) == ("NONE", ((1, 2, 4, 3), (4,), (3,)))
    assert len(cluster.records) == 1


@pytest.mark.parametrize("elr", [True, False])
@pytest.mark.parametrize(("unclean", "code", "leader"), [("false", "INVALID_REPLICA_ASSIGNMENT", 2), ("true", "NONE", 1)])
def test_cancelling_with_only_new_replicas_in_sync_needs_unclean_elections(elr, unclean, code, leader):
    cluster = MovingCluster([1], elr=elr, unclean_leader_election_enable=unclean)
    cluster.move([2, 3])
    cluster.in_sync(1, 2)
    cluster.heartbeat(1, want_fence=True)
    assert cluster.move(None) == code
    cluster.heartbeat(1)
    assert cluster.partition.leader == leader


@pytest.mark.parametrize("elr", [True, False])
@pytest.mark.parametrize("is_requested", [True, False])
def test_only_an_operator_elects_a_replica_that_is_still_being_copied(elr, is_requested):
    cluster = MovingCluster([1], elr=elr, unclean_leader_election_enable="true")
    cluster.move([2])
    cluster.heartbeat(1, want_fence=True)
    assert (cluster.partition.leader, cluster.assignment) == (-1, ((2, 1), (2,), (1,)))
    if is_requested:
        cluster.decide(leaders.elect_leaders, ElectLeadersRequest(election_type=leaders.UNCLEAN, topic_partitions=None))
    cluster.heartbeat(1)
    assert cluster.partition.leader == (2 if is_requested else 1)


def test_partitions_that_are_added_during_a_move_get_the_replication_factor_of_its_target():
    cluster = MovingCluster()
    cluster.move([4, 5, 6])
    more = CreatePartitionsTopic(name="t", count=2, assignments=None)
    cluster.decide(topics.create_partitions, CreatePartitionsRequest(topics=[more]))
    assert len(cluster.image.topics["t"].partitions[1].replicas) == 3


def test_a_cordoned_broker_gets_no_replicas_until_it_reports_otherwise():
    """A broker cordons its directories to get no new replicas. None in a heartbeat leaves the cordon as it is."""
    cluster = MovingCluster()
    cluster.heartbeat(4, cordoned_log_dirs=[UUID(int=104)])
    cluster.heartbeat(4, cordoned_log_dirs=None)
    assert cluster.move([1, 2, 4]) == "INVALID_REPLICA_ASSIGNMENT"
    assert "cordoned" in cluster.decide(topics.create_topics, create(topic("u", 1, 6))).topics[0].error_message
    cluster.heartbeat(4, cordoned_log_dirs=[])
    cluster.heartbeat(1, cordoned_log_dirs=[UUID(int=101)])  # It keeps the replica that it has.
    assert cluster.move([1, 2, 4]) == "NONE"


@pytest.mark.parametrize("elr", [True, False])
@pytest.mark.parametrize("unclean", ["true", "false"])
def test_any_sequence_of_changes_keeps_the_partition_consistent(elr, unclean):
    cluster = MovingCluster(elr=elr, min_insync_replicas="2", unclean_leader_election_enable=unclean)
    for _ in range(400):
        before, broker_id, step = cluster.partition, random.randint(1, 6), random.randrange(6)
        if step == 0:
            cluster.move(random.sample(range(1, 7), random.randint(0, 4)) or None)
        elif step < 3 and before.leader != NO_LEADER:
            cluster.in_sync(*{*before.isr, random.choice(before.replicas)})
        else:
            cluster.heartbeat(broker_id, want_fence=step == 3)
        after = cluster.partition
        assert {*after.isr, *after.elr, *after.last_known_elr, *after.adding, *after.removing} <= set(after.replicas)
        assert after.leader == NO_LEADER or (after.leader in after.isr and elections.is_active(cluster.context, after.leader))
        # The directories stay aligned with the replicas, and dropping a replica raises the leader epoch.
        assert [directory.int - 100 for directory in after.directories] == list(after.replicas)
        assert set(before.replicas) <= set(after.replicas) or after.leader_epoch > before.leader_epoch


def test_an_election_from_the_elr_completes_a_move():
    cluster = MovingCluster([1, 2], min_insync_replicas="2")
    for broker_id in (1, 2):
        cluster.heartbeat(broker_id, want_fence=True)
    cluster.move([2])
    cluster.heartbeat(2)
    assert (cluster.assignment, cluster.partition.isr, cluster.partition.elr) == (((2,), (), ()), (2,), ())


def moves(*targets, name="t", **options):
    """A request that gives each (partition index, replicas) its target."""
    asked = [ReassignablePartition(partition_index=index, replicas=replicas) for index, replicas in targets]
    return AlterPartitionReassignmentsRequest(topics=[ReassignableTopic(name=name, partitions=asked)], **options)


@pytest.mark.parametrize(
    ("asked", "code", "message"),
    [
        (moves((0, [1]), name="u"), "UNKNOWN_TOPIC_OR_PARTITION", "Unable to find a topic named u."),
        (moves((1, [1])), "UNKNOWN_TOPIC_OR_PARTITION", "Unable to find partition t:1."),
        (
            moves((0, [1, 2]), allow_replication_factor_change=False),
            "INVALID_REPLICATION_FACTOR",
            "The replication factor is changed from 3 to 2",
        ),
    ],
)
def test_a_refused_move_says_why(asked, code, message):
    cluster = MovingCluster()
    response = cluster.decide(reassignments.alter_reassignments, asked)
    assert (outcomes([response]), cluster.records) == ([("NONE", None)], [])
    assert response.allow_replication_factor_change == asked.allow_replication_factor_change
    assert [result.name for result in response.responses] == [asked.topics[0].name]
    assert set(outcomes(response.responses[0].partitions)) == {(code, message)}


def test_moves_beyond_the_limit_of_a_request_are_rejected_individually(monkeypatch):
    monkeypatch.setattr(reassignments, "RECORDS_PER_REQUEST_MAX", 1)
    cluster = MovingCluster()
    cluster.decide(topics.create_topics, create(topic("u", -1, -1, [(0, [1]), (1, [1])])))
    (result,) = cluster.decide(reassignments.alter_reassignments, moves((0, [2]), (1, [2]), name="u")).responses
    refusal = ("POLICY_VIOLATION", "One request changes at most 1 partitions; send this one again.")
    assert (outcomes(result.partitions), len(cluster.records)) == ([("NONE", None), refusal], 1)


def test_a_request_that_is_refused_whole_has_a_result_for_each_partition():
    error, refusal = KafkaError(ErrorCode.NOT_CONTROLLER, "ask node 2"), ("NOT_CONTROLLER", "ask node 2")
    altered = reassignments.refuse_alter(moves((3, [1])), error)
    assert outcomes([altered, *altered.responses[0].partitions]) == [refusal] * 2
    named = [ListPartitionReassignmentsTopics(name="t", partition_indexes=[3])]
    listed = reassignments.refuse_list(ListPartitionReassignmentsRequest(topics=named), error)
    assert outcomes([listed]) == [refusal]
    for (result,) in (altered.responses, listed.topics):
        assert (result.name, [found.partition_index for found in result.partitions]) == ("t", [3])
    assert reassignments.refuse_list(ListPartitionReassignmentsRequest(topics=None), error).topics == []
