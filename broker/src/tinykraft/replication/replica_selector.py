"""Chooses the replica that a consumer should fetch from (KIP-392), as Kafka's ``RackAwareReplicaSelector`` does."""

from collections.abc import Container

from tinykraft.replication.leader_state import PartitionLeader

NO_REPLICA = -1


def preferred_read_replica(leader: PartitionLeader, offset: int, in_rack: Container[int]) -> int:
    """Return the in-sync follower with the longest log that has `offset`, among `in_rack`, the brokers in the consumer's rack.

    Return `NO_REPLICA` if there is none, or the leader itself is in the rack.
    """
    if leader.node_id in in_rack:
        return NO_REPLICA
    candidates = [
        (follower.log_end_offset, replica)
        for replica, follower in leader.followers.items()
        if replica in in_rack and replica in leader.isr and follower.log_start_offset <= offset <= follower.log_end_offset
    ]
    return max(candidates)[1] if candidates else NO_REPLICA
