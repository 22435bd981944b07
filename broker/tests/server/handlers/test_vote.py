"""Tests the Vote handler, with which a candidate asks for a vote in the Raft quorum."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.vote import PartitionData, TopicData, VoteRequest

from ..world import Node


def request(candidate: int = 2, epoch: int = 5, **fields: object) -> VoteRequest:
    ballot = PartitionData(replica_id=candidate, replica_epoch=epoch, last_offset_epoch=4, last_offset=100)
    return VoteRequest(topics=[TopicData(topic_name="__cluster_metadata", partitions=[ballot])], **fields)


@pytest.mark.parametrize("version", [0, 1, 2])
def test_non_voter_gets_no_vote_and_learns_the_leader(node: Node, version: int) -> None:
    response = node.ask(request(), version, listener="CONTROLLER")
    (result,) = response.topics[0].partitions
    assert (result.error_code, result.vote_granted) == (ErrorCode.INCONSISTENT_VOTER_SET, False)
    assert (result.leader_id, result.leader_epoch) == (1, 1)
    endpoints = [(leader.node_id, leader.host, leader.port) for leader in response.node_endpoints]
    assert endpoints == ([(1, "127.0.0.1", 9093)] if version >= 1 else [])


def test_wrong_cluster_id_voter_id_or_empty_request_is_rejected(node: Node) -> None:
    assert node.ask(request(cluster_id="another"), listener="CONTROLLER").error_code == ErrorCode.INCONSISTENT_CLUSTER_ID
    assert node.ask(request(voter_id=7), listener="CONTROLLER").error_code == ErrorCode.INVALID_VOTER_KEY
    assert node.ask(VoteRequest(), listener="CONTROLLER").error_code == ErrorCode.INVALID_REQUEST
