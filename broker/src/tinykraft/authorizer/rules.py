"""The ACLs of the cluster, indexed so that a check costs the same however many there are, and what they say.

A DENY wins over any ALLOW. An ALLOW implies describing, a DENY implies nothing. Source: ``StandardAuthorizerData``,
``Authorizer.authorizeByResourceType``. Leaves out: super users, and the decision when no ACL names a resource (`standard`).
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from typing import Any

from tinykraft_wire.protocol.acls import WILDCARD, WILDCARD_PRINCIPAL, Acl, AclOperation, AclPermissionType, PatternType, bits

EVERYTHING = bits(*AclOperation)
IMPLIED = {
    AclOperation.READ: bits(AclOperation.DESCRIBE),
    AclOperation.WRITE: bits(AclOperation.DESCRIBE),
    AclOperation.DELETE: bits(AclOperation.DESCRIBE),
    AclOperation.ALTER: bits(AclOperation.DESCRIBE),
    AclOperation.ALTER_CONFIGS: bits(AclOperation.DESCRIBE_CONFIGS),
}
# By the operation of an ACL: the operations that it denies, or allows. One of a later Kafka is not here, and means none of ours.
DENIED: dict[int, int] = {one: EVERYTHING if one is AclOperation.ALL else bits(one) for one in AclOperation}
ALLOWED: dict[int, int] = {one: DENIED[one] | IMPLIED.get(one, 0) for one in AclOperation}
# Resource type, pattern type, name.
Pattern = tuple[int, int, str]


class Rules:
    """An index of the cluster's ACLs, for lookups whose cost does not grow with their number."""

    def __init__(self) -> None:
        # By principal, then by pattern.
        self._acls: dict[str, dict[Pattern, list[Acl]]] = {}
        # How many ACLs have a pattern, and how many prefixes have a length.
        self._patterns: Counter[Pattern] = Counter()
        self._prefix_lengths: Counter[int] = Counter()

    def add(self, acl: Acl) -> None:
        pattern = _pattern_of(acl)
        self._acls.setdefault(acl.principal, {}).setdefault(pattern, []).append(acl)
        self._patterns[pattern] += 1
        if acl.pattern_type == PatternType.PREFIXED:
            self._prefix_lengths[len(acl.resource_name)] += 1

    def remove(self, acl: Acl) -> None:
        pattern, of_principal = _pattern_of(acl), self._acls[acl.principal]
        of_principal[pattern].remove(acl)
        if not of_principal[pattern]:
            del of_principal[pattern]
        if not of_principal:
            del self._acls[acl.principal]
        _count_down(self._patterns, pattern)
        if acl.pattern_type == PatternType.PREFIXED:
            _count_down(self._prefix_lengths, len(acl.resource_name))

    def operations(self, principal: str, host: str, resource_type: int, name: str) -> int | None:
        """What a principal may do with a resource, as a bit field; None when no ACL of anybody names the resource."""
        patterns = [pattern for pattern in self._patterns_for(resource_type, name) if pattern in self._patterns]
        if not patterns:
            return None
        allowed = denied = 0
        for acl in self._of(principal, host, patterns):
            if acl.permission_type == AclPermissionType.ALLOW:
                allowed |= ALLOWED.get(acl.operation, 0)
            else:
                denied |= DENIED.get(acl.operation, 0)
        return allowed & ~denied

    def allow_some(self, principal: str, host: str, resource_type: int, operation: AclOperation) -> bool:
        """Whether some ALLOW of the principal is not wholly covered by a DENY."""
        patterns = (one for who in (principal, WILDCARD_PRINCIPAL) for one in self._acls.get(who, ()) if one[0] == resource_type)
        for acl in self._of(principal, host, patterns):
            if acl.permission_type == AclPermissionType.ALLOW and acl.operation in (operation, AclOperation.ALL):
                covering = self._patterns_for(resource_type, acl.resource_name, literal=acl.pattern_type == PatternType.LITERAL)
                if not any(_denies(other, operation) for other in self._of(principal, host, covering)):
                    return True
        return False

    def _patterns_for(self, resource_type: int, name: str, *, literal: bool = True) -> Iterator[Pattern]:
        """The patterns that would match a resource; unless `literal`, those that would match all that begin with `name`."""
        yield resource_type, PatternType.LITERAL, WILDCARD
        if literal:
            yield resource_type, PatternType.LITERAL, name
        for length in self._prefix_lengths:
            if length <= len(name):
                yield resource_type, PatternType.PREFIXED, name[:length]

    def _of(self, principal: str, host: str, patterns: Iterable[Pattern]) -> Iterator[Acl]:
        """The ACLs with these patterns that are about a principal at a host."""
        own, everybodys = self._acls.get(principal, {}), self._acls.get(WILDCARD_PRINCIPAL, {})
        for pattern in patterns:
            for acl in (*own.get(pattern, ()), *everybodys.get(pattern, ())):
                if acl.host in (WILDCARD, host):
                    yield acl


def _pattern_of(acl: Acl) -> Pattern:
    return acl.resource_type, acl.pattern_type, acl.resource_name


def _denies(acl: Acl, operation: AclOperation) -> bool:
    return acl.permission_type != AclPermissionType.ALLOW and acl.operation in (operation, AclOperation.ALL)


def _count_down(counter: Counter[Any], key: Hashable) -> None:
    counter[key] -= 1
    if not counter[key]:
        del counter[key]
