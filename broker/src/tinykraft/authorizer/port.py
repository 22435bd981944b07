"""Defines the permissions that requests need, and the interface through which handlers check them, as Kafka's ``AuthHelper``.

ACLs are evaluated in `standard`, and `server.api_table` lists the permission that each API needs.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from tinykraft_wire.protocol.acls import CLUSTER_NAME, OPERATIONS, AclOperation, ResourceType, bits
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.principal import Caller, Principal

# The wording is Kafka's, since its tools print it.
DENIALS = {
    ResourceType.TOPIC: (ErrorCode.TOPIC_AUTHORIZATION_FAILED, "Topic authorization failed."),
    ResourceType.GROUP: (ErrorCode.GROUP_AUTHORIZATION_FAILED, "Group authorization failed."),
    ResourceType.CLUSTER: (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "Cluster authorization failed."),
    ResourceType.TRANSACTIONAL_ID: (ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "Transactional Id authorization failed."),
}
NO_AUTHORIZER = "No Authorizer is configured on the broker"
SUPPORTED = {resource_type: bits(*operations) for resource_type, operations in OPERATIONS.items()}  # Bit n: operation n applies.


class Permission(NamedTuple):
    operation: AclOperation
    resource_type: ResourceType

    def denial(self) -> KafkaError:
        """Return the error. It omits the resource's name, which a client that asks for a topic by id must not learn."""
        return KafkaError(*DENIALS[self.resource_type])


READ_TOPIC = Permission(AclOperation.READ, ResourceType.TOPIC)
WRITE_TOPIC = Permission(AclOperation.WRITE, ResourceType.TOPIC)
CREATE_TOPIC = Permission(AclOperation.CREATE, ResourceType.TOPIC)
DELETE_TOPIC = Permission(AclOperation.DELETE, ResourceType.TOPIC)
ALTER_TOPIC = Permission(AclOperation.ALTER, ResourceType.TOPIC)
DESCRIBE_TOPIC = Permission(AclOperation.DESCRIBE, ResourceType.TOPIC)
DESCRIBE_TOPIC_CONFIGS = Permission(AclOperation.DESCRIBE_CONFIGS, ResourceType.TOPIC)
ALTER_TOPIC_CONFIGS = Permission(AclOperation.ALTER_CONFIGS, ResourceType.TOPIC)
READ_GROUP = Permission(AclOperation.READ, ResourceType.GROUP)
DELETE_GROUP = Permission(AclOperation.DELETE, ResourceType.GROUP)
DESCRIBE_GROUP = Permission(AclOperation.DESCRIBE, ResourceType.GROUP)
WRITE_TRANSACTION = Permission(AclOperation.WRITE, ResourceType.TRANSACTIONAL_ID)
DESCRIBE_TRANSACTION = Permission(AclOperation.DESCRIBE, ResourceType.TRANSACTIONAL_ID)
CREATE_IN_CLUSTER = Permission(AclOperation.CREATE, ResourceType.CLUSTER)
DELETE_IN_CLUSTER = Permission(AclOperation.DELETE, ResourceType.CLUSTER)
ALTER_CLUSTER = Permission(AclOperation.ALTER, ResourceType.CLUSTER)
DESCRIBE_CLUSTER = Permission(AclOperation.DESCRIBE, ResourceType.CLUSTER)
DESCRIBE_CLUSTER_CONFIGS = Permission(AclOperation.DESCRIBE_CONFIGS, ResourceType.CLUSTER)
ALTER_CLUSTER_CONFIGS = Permission(AclOperation.ALTER_CONFIGS, ResourceType.CLUSTER)
IDEMPOTENT_WRITE = Permission(AclOperation.IDEMPOTENT_WRITE, ResourceType.CLUSTER)
CLUSTER_ACTION = Permission(AclOperation.CLUSTER_ACTION, ResourceType.CLUSTER)
CREATE_TOKENS = Permission(AclOperation.CREATE_TOKENS, ResourceType.USER)
# The ACL resource type that guards each ``ConfigResource`` type: topic, broker, logger, client metrics and group.
CONFIG_OWNERS = {
    2: ResourceType.TOPIC,
    4: ResourceType.CLUSTER,
    8: ResourceType.CLUSTER,
    16: ResourceType.CLUSTER,
    32: ResourceType.GROUP,
}


class Authorizer:
    """The base class, which allows everything, as without `authorizer.class.name`. Hot paths check only if `is_enabled`."""

    def __init__(self) -> None:
        self.is_enabled = False
        # The number of denials since the start, by resource type.
        self.denials: Counter[ResourceType] = Counter(dict.fromkeys(DENIALS, 0))

    def allows(self, caller: Caller, permission: Permission, name: str = CLUSTER_NAME, *, quiet: bool = False) -> bool:
        """Return whether the caller has the permission. With `quiet`, as in a listing, a denial is not logged or counted."""
        return True

    def can_judge(self, principal: Principal) -> bool:
        """Whether this principal's requests can be decided yet. Until the ACLs are loaded, only those of super users can."""
        return True

    def allows_some(self, caller: Caller, permission: Permission) -> bool:
        """Return whether the caller has the permission on at least one resource (KIP-679). A denial is not logged."""
        return True

    def operations(self, caller: Caller, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """Return the operations that the caller may perform on a resource, as a bit field (KIP-430). Nothing is logged."""
        return SUPPORTED[resource_type]

    def check(self, caller: Caller, permission: Permission, name: str = CLUSTER_NAME) -> None:
        if not self.allows(caller, permission, name):
            raise permission.denial()

    def divide(self, caller: Caller, permission: Permission, names: Iterable[str]) -> tuple[list[str], list[str]]:
        """Split the names into those on which the caller has the permission, and the others."""
        allowed: list[str] = []
        denied: list[str] = []
        for name in names:
            (allowed if self.allows(caller, permission, name) else denied).append(name)
        return allowed, denied

    def check_configs(self, caller: Caller, operation: AclOperation, config_type: int, name: str) -> None:
        """Like `check`, for the settings of a resource. An unknown `config_type` passes, and the handler must reject it."""
        owner = CONFIG_OWNERS.get(config_type)
        if owner is not None:
            self.check(caller, Permission(operation, owner), CLUSTER_NAME if owner is ResourceType.CLUSTER else name)
