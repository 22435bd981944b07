"""Tests the UpdateRaftVoter handler. Apache Kafka's voters retry this request until a new leader accepts it."""

from typing import Any
from uuid import UUID

import pytest
from tinykraft_wire.protocol.messages.update_raft_voter import KRaftVersionFeature, Listener, UpdateRaftVoterRequest

from ..world import Node, codes


def update(node: Node, **changes: Any) -> Any:
    fields = {
        "cluster_id": node.services.cluster_id,
        "current_leader_epoch": 1,
        "voter_id": 1,
        "voter_directory_id": UUID(int=500),
    }
    request = UpdateRaftVoterRequest(listeners=[Listener(name="CONTROLLER", host="h", port=1)], **fields | changes)
    return node.ask(request, 0, listener="CONTROLLER")


def test_leader_accepts_the_update_and_identifies_itself(node: Node) -> None:
    response = update(node)
    assert codes([response]) == ["NONE"]
    assert (response.current_leader.leader_id, response.current_leader.leader_epoch) == (
        node.services.node_id,
        node.services.quorum.epoch,
    )


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"cluster_id": "another"}, "INCONSISTENT_CLUSTER_ID"),
        ({"current_leader_epoch": 0}, "FENCED_LEADER_EPOCH"),
        ({"voter_id": 2}, "VOTER_NOT_FOUND"),
        ({"voter_directory_id": UUID(int=0)}, "INVALID_REQUEST"),
        ({"k_raft_version_feature": KRaftVersionFeature(max_supported_version=-1)}, "INVALID_REQUEST"),
        ({"k_raft_version_feature": KRaftVersionFeature(min_supported_version=1, max_supported_version=1)}, "INVALID_REQUEST"),
    ],
)
def test_static_quorum_rejects_an_invalid_update(node: Node, changes: dict[str, Any], code: str) -> None:
    assert codes([update(node, **changes)]) == [code]


def test_resigned_leader_rejects_the_update(node: Node) -> None:
    node.services.quorum.core.resign(0)
    assert codes([update(node, cluster_id=None)]) == ["NOT_LEADER_OR_FOLLOWER"]
