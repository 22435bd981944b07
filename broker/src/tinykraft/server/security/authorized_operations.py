"""Computes the authorized operations that responses report, as a bit field of ``AclOperation`` codes (KIP-430)."""

from tinykraft_wire.protocol.acls import ResourceType

from tinykraft.authorizer.port import DESCRIBE_CLUSTER, Authorizer
from tinykraft.principal import Caller

NOT_ASKED = -(2**31)  # the value of the field when the request did not ask for it


def cluster_operations(authorizer: Authorizer, caller: Caller) -> int:
    """Return the caller's operations on the cluster, or none if it may not describe the cluster."""
    return authorizer.operations(caller, ResourceType.CLUSTER) if authorizer.allows(caller, DESCRIBE_CLUSTER) else 0
