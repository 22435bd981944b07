"""UpdateRaftVoter: Apache Kafka's voters ask a new leader until it answers; here there is nothing to note."""

from tinykraft_wire.protocol.messages.update_raft_voter import UpdateRaftVoterRequest

from ..world import Node, codes


def test_the_leader_accepts_and_says_who_it_is(node: Node) -> None:
    response = node.ask(UpdateRaftVoterRequest(cluster_id=node.services.cluster_id, voter_id=2), 0, listener="CONTROLLER")
    assert codes([response]) == ["NONE"]
    assert (response.current_leader.leader_id, response.current_leader.leader_epoch) == (
        node.services.node_id,
        node.services.quorum.epoch,
    )


def test_who_does_not_lead_and_who_belongs_elsewhere_refuses(node: Node) -> None:
    foreign = node.ask(UpdateRaftVoterRequest(cluster_id="another", voter_id=2), 0, listener="CONTROLLER")
    node.services.quorum.core.resign(0)
    resigned = node.ask(UpdateRaftVoterRequest(cluster_id=None, voter_id=2), 0, listener="CONTROLLER")
    assert codes([foreign, resigned]) == ["INCONSISTENT_CLUSTER_ID", "NOT_LEADER_OR_FOLLOWER"]
