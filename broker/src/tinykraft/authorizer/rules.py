"""Indexes and evaluates the cluster's ACLs, so that the cost of a check does not grow with their number.

A DENY wins over any ALLOW. An ALLOW implies the matching describe operation, and a DENY implies nothing. `standard` handles super
users and resources without ACLs. Source: ``StandardAuthorizerData``, ``Authorizer.authorizeByResourceType``.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from typing import Any

from tinykraft_wire.protocol.acls import WILDCARD, WILDCARD_PRINCIPAL, Acl, AclOperation, AclPermissionType, PatternType, bits

EVERYTHING = bits(*AclOperation)  # A set of operations is a bit field, in which bit n stands for operation code n.
IMPLIED = {
    AclOperation.READ: bits(AclOperation.DESCRIBE),
    AclOperation.WRITE: bits(AclOperation.DESCRIBE),
    AclOperation.DELETE: bits(AclOperation.DESCRIBE),
    AclOperation.ALTER: bits(AclOperation.DESCRIBE),
    AclOperation.ALTER_CONFIGS: bits(AclOperation.DESCRIBE_CONFIGS),
}
# Map an ACL's operation to all operations that the ACL denies or allows. Codes of a later Kafka are absent, and match nothing.
DENIED: dict[int, int] = {
    operation: EVERYTHING if operation is AclOperation.ALL else bits(operation) for operation in AclOperation
}
ALLOWED: dict[int, int] = {operation: DENIED[operation] | IMPLIED.get(operation, 0) for operation in AclOperation}
Pattern = tuple[int, int, str]  # An ACL's resource type, pattern type (literal or prefixed) and resource name.


class Rules:
    def __init__(self) -> None:
        self._acls: dict[str, dict[Pattern, list[Acl]]] = {}  # By principal, then by pattern.
        # Reference counts of the patterns and prefix lengths in use. A check tries only a name's prefixes of these lengths.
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
        """Return the operations that a principal may perform on a resource, as a bit field; None if no ACL names the resource."""
        patterns = [pattern for pattern in self._patterns_for(resource_type, name) if pattern in self._patterns]
        if not patterns:
            return None
        allowed = denied = 0
        for acl in self._matching_acls(principal, host, patterns):
            if acl.permission_type == AclPermissionType.ALLOW:
                allowed |= ALLOWED.get(acl.operation, 0)
            else:
                denied |= DENIED.get(acl.operation, 0)
        return allowed & ~denied

    def allow_some(self, principal: str, host: str, resource_type: int, operation: AclOperation) -> bool:
        """Whether the principal may perform the operation on at least one resource: some ALLOW is not wholly under a DENY."""
        patterns = (
            pattern
            for name in (principal, WILDCARD_PRINCIPAL)
            for pattern in self._acls.get(name, ())
            if pattern[0] == resource_type
        )
        for acl in self._matching_acls(principal, host, patterns):
            if acl.permission_type == AclPermissionType.ALLOW and acl.operation in (operation, AclOperation.ALL):
                covering = self._patterns_for(resource_type, acl.resource_name, literal=acl.pattern_type == PatternType.LITERAL)
                if not any(_denies(other, operation) for other in self._matching_acls(principal, host, covering)):
                    return True
        return False

    def _patterns_for(self, resource_type: int, name: str, *, literal: bool = True) -> Iterator[Pattern]:
        """Yield the patterns that match a resource or, unless `literal`, that match every resource with the prefix `name`."""
        yield resource_type, PatternType.LITERAL, WILDCARD
        if literal:
            yield resource_type, PatternType.LITERAL, name
        for length in self._prefix_lengths:
            if length <= len(name):
                yield resource_type, PatternType.PREFIXED, name[:length]

    def _matching_acls(self, principal: str, host: str, patterns: Iterable[Pattern]) -> Iterator[Acl]:
        """Yield the ACLs with these patterns that apply to a principal at a host."""
        own, wildcard = self._acls.get(principal, {}), self._acls.get(WILDCARD_PRINCIPAL, {})
        for pattern in patterns:
            for acl in (*own.get(pattern, ()), *wildcard.get(pattern, ())):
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
