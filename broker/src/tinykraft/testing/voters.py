"""Chooses the first voters of a test cluster's dynamic controller quorum, and adds and removes voters (KIP-853).

`try_add` and `try_remove` return True if the change is already in effect, and otherwise request it and return False. Callers poll
them until they return True; repeating a request is safe. They raise KafkaError if the quorum refuses.
"""

from collections.abc import Mapping

from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse, Listener
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.commands.quorum.metadata_quorum import quorum_of
from tinykraft.cli.failures import check
from tinykraft.clock.randomness import Randomness
from tinykraft.config.broker import Endpoint
from tinykraft.raft.voter_set import Voter, VoterSet
from tinykraft.testing.settings import HOST

LISTENER = "CONTROLLER"
ADD_TIMEOUT_MS = 10_000


def first_voters(ports: Mapping[int, int]) -> VoterSet:
    """Return the initial voters, with new directory ids. `ports` has the controller listener's port for each node id."""
    voters = [Voter(node_id, Randomness().uuid4(), (Endpoint(LISTENER, HOST, port),)) for node_id, port in ports.items()]
    return VoterSet.of(voters)


def try_add(connections: Connections, node_id: int, port: int) -> bool:
    quorum, _ = quorum_of(connections, controllers=False)
    if any(voter.replica_id == node_id for voter in quorum.current_voters):
        return True
    # The node must first follow the log as an observer, which tells us its directory id.
    if observer := next((replica for replica in quorum.observers if replica.replica_id == node_id), None):
        request = AddRaftVoterRequest(
            cluster_id=None,
            timeout_ms=ADD_TIMEOUT_MS,
            voter_id=node_id,
            voter_directory_id=observer.replica_directory_id,
            listeners=[Listener(name=LISTENER, host=HOST, port=port)],
        )
        response = connections.any().ask(request, AddRaftVoterResponse)
        check(response.error_code, message=response.error_message)
    return False


def try_remove(connections: Connections, node_id: int) -> bool:
    quorum, _ = quorum_of(connections, controllers=False)
    voter = next((replica for replica in quorum.current_voters if replica.replica_id == node_id), None)
    if voter is None:
        # A leader that removes itself leads until that is committed.
        return quorum.leader_id != node_id
    request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=voter.replica_directory_id)
    response = connections.any().ask(request, RemoveRaftVoterResponse)
    check(response.error_code, message=response.error_message)
    return False
