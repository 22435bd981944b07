"""The permissions that requests need, and what handlers may ask of an authorizer. `Authorizer` itself allows everything.

Source: ``AuthHelper``. Leaves out: ACLs (`standard`), which API needs what (`server.api_table`).
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from tinykraft_wire.protocol.acls import CLUSTER_NAME, OPERATIONS, AclOperation, ResourceType, bits
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.principal import Caller, Principal

# The words are Kafka's, since its tools print them.
DENIALS = {
    ResourceType.TOPIC: (ErrorCode.TOPIC_AUTHORIZATION_FAILED, "Topic authorization failed."),
    ResourceType.GROUP: (ErrorCode.GROUP_AUTHORIZATION_FAILED, "Group authorization failed."),
    ResourceType.CLUSTER: (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "Cluster authorization failed."),
    ResourceType.TRANSACTIONAL_ID: (ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "Transactional Id authorization failed."),
}
NO_AUTHORIZER = "No Authorizer is configured on the broker"
SUPPORTED = {resource_type: bits(*operations) for resource_type, operations in OPERATIONS.items()}


class Permission(NamedTuple):
    """An operation on resources of one type."""

    operation: AclOperation
    resource_type: ResourceType

    def denial(self) -> KafkaError:
        """It does not name the resource: whoever asks for a topic by its id must not learn its name."""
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
# Whose settings are those of a ``ConfigResource`` type: topic, broker, logger, client metrics, group.
CONFIG_OWNERS = {
    2: ResourceType.TOPIC,
    4: ResourceType.CLUSTER,
    8: ResourceType.CLUSTER,
    16: ResourceType.CLUSTER,
    32: ResourceType.GROUP,
}


class Authorizer:
    """That of a broker without `authorizer.class.name`. Hot paths ask nothing unless it `is_enabled`."""

    def __init__(self) -> None:
        self.is_enabled = False
        # Since the start, by the type of the resource.
        self.denials: Counter[ResourceType] = Counter(dict.fromkeys(DENIALS, 0))

    def allows(self, caller: Caller, permission: Permission, name: str = CLUSTER_NAME, *, quiet: bool = False) -> bool:
        """`quiet`: a no refuses nothing that was asked for, as in a listing, so it is neither logged nor counted."""
        return True

    def can_judge(self, principal: Principal) -> bool:
        """False while it would deny this principal everything only because it has not loaded the ACLs."""
        return True

    def allows_some(self, caller: Caller, permission: Permission) -> bool:
        """Whether there is any name for which it `allows` this (KIP-679). Quiet."""
        return True

    def operations(self, caller: Caller, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """All that it allows with a resource, as a bit field (KIP-430). Quiet."""
        return SUPPORTED[resource_type]

    def check(self, caller: Caller, permission: Permission, name: str = CLUSTER_NAME) -> None:
        """Raises KafkaError unless it `allows` this."""
        if not self.allows(caller, permission, name):
            raise permission.denial()

    def divide(self, caller: Caller, permission: Permission, names: Iterable[str]) -> tuple[list[str], list[str]]:
        """The names for which it `allows` this, and the others."""
        allowed: list[str] = []
        denied: list[str] = []
        for name in names:
            (allowed if self.allows(caller, permission, name) else denied).append(name)
        return allowed, denied

    def check_configs(self, caller: Caller, operation: AclOperation, config_type: int, name: str) -> None:
        """As `check`, for the settings of a resource. A type that has none is left for the caller to refuse."""
        owner = CONFIG_OWNERS.get(config_type)
        if owner is not None:
            self.check(caller, Permission(operation, owner), CLUSTER_NAME if owner is ResourceType.CLUSTER else name)
