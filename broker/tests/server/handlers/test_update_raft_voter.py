"""Tests the UpdateRaftVoter handler. Apache Kafka's voters retry this request until a new leader accepts it.

The fixture `node` is a started broker with id 1 that runs without sockets on a simulated clock and disk. It is also the
controller, and the only voter of its quorum. The node's `ask(request, version)` returns the handler's response. `codes(results)`
lists the names of the results' error codes.
"""

from tinykraft_wire.protocol.messages.update_raft_voter import UpdateRaftVoterRequest

from ..world import Node, codes


def test_leader_accepts_the_update_and_identifies_itself(node: Node) -> None:
    response = node.ask(UpdateRaftVoterRequest(cluster_id=node.services.cluster_id, voter_id=2), 0, listener="CONTROLLER")
    assert codes([response]) == ["NONE"]
    assert (response.current_leader.leader_id, response.current_leader.leader_epoch) == (
        node.services.node_id,
        node.services.quorum.epoch,
    )


def test_wrong_cluster_id_or_resigned_leader_rejects_the_update(node: Node) -> None:
    foreign = node.ask(UpdateRaftVoterRequest(cluster_id="another", voter_id=2), 0, listener="CONTROLLER")
    node.services.quorum.core.resign(0)
    resigned = node.ask(UpdateRaftVoterRequest(cluster_id=None, voter_id=2), 0, listener="CONTROLLER")
    assert codes([foreign, resigned]) == ["INCONSISTENT_CLUSTER_ID", "NOT_LEADER_OR_FOLLOWER"]
