"""The types of Kafka's ACL APIs: operations, resources, ACLs and ACL filters, with their validation (KIP-140, KIP-290).

Source: ``AclBinding``, ``AclBindingFilter``, ``AclEntry``. Deciding what a set of ACLs allows is left to the broker.
"""

from enum import IntEnum
from typing import NamedTuple

# As the name of a literal pattern it matches every resource of its type, and as a host it matches every host.
WILDCARD = "*"
WILDCARD_PRINCIPAL = "User:*"
# The name of the one resource of type CLUSTER.
CLUSTER_NAME = "kafka-cluster"


class AclOperation(IntEnum):
    """The operation that an ACL allows or denies. ANY is for filters only; ALL stands for every operation."""

    ANY = 1
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class ResourceType(IntEnum):
    """The type of resource that an ACL applies to. ANY is for filters only."""

    ANY = 1
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class PatternType(IntEnum):
    """How an ACL names resources. In filters only, ANY compares just the name, and MATCH finds all that apply to a name."""

    ANY = 1
    MATCH = 2
    LITERAL = 3
    PREFIXED = 4


class AclPermissionType(IntEnum):
    """Whether an ACL allows or denies. ANY is for filters only."""

    ANY = 1
    DENY = 2
    ALLOW = 3


class Acl(NamedTuple):
    """One rule. The codes are plain numbers, because a later Kafka may have stored some that are unknown here."""

    resource_type: int
    resource_name: str
    pattern_type: int
    principal: str
    host: str
    operation: int
    permission_type: int


class AclFilter(NamedTuple):
    """A filter with the fields of an `Acl`. None and ANY match everything, whereas `*` matches only itself."""

    resource_type: int = ResourceType.ANY
    resource_name: str | None = None
    pattern_type: int = PatternType.ANY
    principal: str | None = None
    host: str | None = None
    operation: int = AclOperation.ANY
    permission_type: int = AclPermissionType.ANY

    def matches(self, acl: Acl) -> bool:
        return (
            self.principal in (None, acl.principal)
            and self.resource_type in (ResourceType.ANY, acl.resource_type)
            and self._matches_pattern(acl)
            and self.host in (None, acl.host)
            and self.operation in (AclOperation.ANY, acl.operation)
            and self.permission_type in (AclPermissionType.ANY, acl.permission_type)
        )

    def _matches_pattern(self, acl: Acl) -> bool:
        if self.pattern_type != PatternType.MATCH:
            return self.resource_name in (None, acl.resource_name) and self.pattern_type in (PatternType.ANY, acl.pattern_type)
        if self.resource_name is None:
            return True
        if acl.pattern_type == PatternType.PREFIXED:
            return self.resource_name.startswith(acl.resource_name)
        return acl.resource_name in (self.resource_name, WILDCARD)


def problem(rule: Acl | AclFilter) -> str | None:
    """Return why an ACL or a filter is invalid, or None if it is valid."""
    codes: dict[str, tuple[int, type[IntEnum]]] = {
        "resource type": (rule.resource_type, ResourceType),
        "pattern type": (rule.pattern_type, PatternType),
        "operation": (rule.operation, AclOperation),
        "permission type": (rule.permission_type, AclPermissionType),
    }
    is_filter = isinstance(rule, AclFilter)
    for field, (code, kind) in codes.items():
        allowed = [member for name, member in kind.__members__.items() if is_filter or name not in ("ANY", "MATCH")]
        if code not in allowed:
            return f"Invalid {field} {code}: it takes {', '.join(f'{member.name} ({member.value})' for member in allowed)}"
    if isinstance(rule, AclFilter):
        return None
    if rule.resource_type == ResourceType.CLUSTER and rule.resource_name != CLUSTER_NAME:
        return f"The only valid name for the CLUSTER resource is {CLUSTER_NAME}"
    if not rule.resource_name:
        return "Invalid empty resource name"
    if ":" not in rule.principal:
        return f"Could not parse principal from `{rule.principal[:100]}`: it takes a type and a name, as in User:alice"
    return None


def _named(names: str) -> tuple[AclOperation, ...]:
    return tuple(AclOperation[name] for name in names.split())


# The operations that each type of resource has.
OPERATIONS: dict[int, tuple[AclOperation, ...]] = {
    ResourceType.TOPIC: _named("READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS"),
    ResourceType.GROUP: _named("READ DELETE DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS"),
    ResourceType.CLUSTER: _named("CREATE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE"),
    ResourceType.TRANSACTIONAL_ID: _named("WRITE DESCRIBE TWO_PHASE_COMMIT"),
    ResourceType.DELEGATION_TOKEN: _named("DESCRIBE"),
    ResourceType.USER: _named("CREATE_TOKENS DESCRIBE_TOKENS"),
}


def bits(*operations: int) -> int:
    """Encode operations as the bit field of responses (KIP-430), in which bit n stands for code n."""
    return sum(1 << operation for operation in operations)
