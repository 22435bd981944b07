"""Parses rights as a test writes them, such as "read, write topic orders", into ACLs.

The syntax is `[deny] OPERATIONS TYPE NAMES`, with commas between operations and between names. The type is `topic`, `group`,
`transactional_id`, or `cluster`, which takes no name. A name is literal, a prefix such as `billing-*`, or `*`.
"""

import re
from collections.abc import Iterable
from enum import IntEnum
from typing import TypeVar

from tinykraft_wire.protocol.acls import (
    CLUSTER_NAME,
    OPERATIONS,
    WILDCARD,
    Acl,
    AclOperation,
    AclPermissionType,
    PatternType,
    ResourceType,
)

Named = TypeVar("Named", bound=IntEnum)
# One string or several. A string may hold several rights, separated by semicolons or newlines.
Rights = str | Iterable[str]
TYPES = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID, ResourceType.CLUSTER)
FORM = "write '[deny] OPERATIONS TYPE NAME', as in 'read, write topic orders', 'read group billing-*' or 'describe cluster'"
_RIGHT = re.compile(r"(?P<deny>deny\s+)?(?P<operations>[\w-]+(?:\s*,\s*[\w-]+)*)\s+(?P<type>[\w.-]+)(?:\s+(?P<name>.+))?", re.I)


def acls_of(user: str, rights: Rights) -> list[Acl]:
    """Return the ACLs that give `user` these rights. Raises ValueError, which names the right, if one is malformed."""
    texts = [rights] if isinstance(rights, str) else list(rights)
    if not all(isinstance(text, str) for text in texts):
        raise TypeError(f"the rights of {user!r} are texts, not {texts!r}; {FORM}")
    acls = []
    for right in filter(None, (part.strip() for text in texts for part in re.split(r"[;\n]", text))):
        try:
            acls += _acls(f"User:{user}", right)
        except ValueError as error:
            raise ValueError(f"the right {right!r} of {user!r}: {error}") from None
    return acls


def _acls(principal: str, right: str) -> list[Acl]:
    if (found := _RIGHT.fullmatch(right)) is None:
        raise ValueError(FORM)
    kind = _one_of(found["type"], TYPES, "type of resource")
    known = (*OPERATIONS[kind], AclOperation.ALL)
    operations = [_one_of(word, known, f"operation on a {kind.name.lower()}") for word in found["operations"].split(",")]
    if (kind is ResourceType.CLUSTER) == bool(found["name"]):  # A cluster with a name, or another type without one.
        raise ValueError(f"every resource but the cluster has a name; {FORM}")
    permission = AclPermissionType.DENY if found["deny"] else AclPermissionType.ALLOW
    patterns = [_pattern(kind, name.strip()) for name in (found["name"] or CLUSTER_NAME).split(",")]
    return [Acl(kind, *pattern, principal, WILDCARD, operation, permission) for pattern in patterns for operation in operations]


def _pattern(kind: ResourceType, name: str) -> tuple[str, PatternType]:
    """Parse a name or prefix. An impossible name is rejected, because its ACL would be stored and silently allow nothing."""
    if name == WILDCARD:
        return name, PatternType.LITERAL
    stem = name.removesuffix(WILDCARD)
    if not re.fullmatch(r"[a-zA-Z0-9._-]+" if kind is ResourceType.TOPIC else r"[^\s*'\"]+", stem):
        raise ValueError(f"{name!r} is not a name, a prefix with * behind it, or *; put ; between two rights")
    return stem, PatternType.LITERAL if stem == name else PatternType.PREFIXED


def _one_of(word: str, known: Iterable[Named], what: str) -> Named:
    by_name = {member.name.lower(): member for member in known}
    for name, member in by_name.items():
        if name.replace("_", "") == re.sub(r"[\s._-]", "", word).lower():
            return member
    raise ValueError(f"{word.strip()!r} is no {what}; there are {', '.join(by_name)}")
