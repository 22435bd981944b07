"""Tests the EndQuorumEpoch handler, with which the leader of the Raft quorum announces its resignation."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.end_quorum_epoch import EndQuorumEpochRequest, PartitionData, TopicData

from ..world import Node


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize(("leader", "code"), [(2, ErrorCode.INCONSISTENT_VOTER_SET), (1, ErrorCode.INVALID_REQUEST)])
def test_request_cannot_make_the_current_leader_resign(node: Node, leader: int, code: ErrorCode, version: int) -> None:
    data = PartitionData(leader_id=leader, leader_epoch=1)
    request = EndQuorumEpochRequest(topics=[TopicData(topic_name="__cluster_metadata", partitions=[data])])
    (response,) = node.ask(request, version, listener="CONTROLLER").topics[0].partitions
    assert (response.error_code, response.leader_id, response.leader_epoch) == (code, 1, 1)
    assert node.broker.driver.is_leader
