"""Tests the BeginQuorumEpoch handler, with which a new leader of the Raft quorum announces itself."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest, PartitionData, TopicData

from ..world import Node


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize(("leader", "code"), [(2, ErrorCode.INCONSISTENT_VOTER_SET), (1, ErrorCode.INVALID_REQUEST)])
def test_announcement_from_a_non_voter_or_the_node_itself_is_rejected(
    node: Node, leader: int, code: ErrorCode, version: int
) -> None:
    data = PartitionData(leader_id=leader, leader_epoch=9)
    request = BeginQuorumEpochRequest(topics=[TopicData(topic_name="__cluster_metadata", partitions=[data])])
    (response,) = node.ask(request, version, listener="CONTROLLER").topics[0].partitions
    assert (response.error_code, response.leader_id, response.leader_epoch) == (code, 1, 1)
    assert node.broker.driver.is_leader
