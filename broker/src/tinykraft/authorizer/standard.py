"""Implements Kafka's StandardAuthorizer: super users may do everything, and the ACLs in the metadata decide for all others.

Until the metadata image has caught up with the log, only super users are allowed anything. Up to `CACHED_MAX` decisions are
cached, and any change of the ACLs clears the cache.
"""

import logging
from collections.abc import Mapping
from uuid import UUID

from tinykraft_wire.protocol.acls import CLUSTER_NAME, Acl, ResourceType

from tinykraft.authorizer.port import SUPPORTED, Authorizer, Permission
from tinykraft.authorizer.rules import EVERYTHING, Rules
from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import MetadataImage
from tinykraft.principal import THIS_NODE, Caller, Principal, acl_host

log = logging.getLogger("tinykraft.authorizer")
# Names longer than the longest topic name are not cached, since a group id may have 32 kB.
CACHED_MAX, CACHED_NAME_MAX = 50_000, 249
LINES_MAX, LINES_MS = 100, 60_000  # At most this many denials are logged in this interval.
SHOWN_CHARACTERS = 250
NOT_LOADED = "; until this node has loaded the metadata it serves only super.users, so name every node of the cluster there"


class StandardAuthorizer(Authorizer):
    """Authorizes requests by the super users and the ACLs in the metadata. `follow` is called with each new metadata image."""

    def __init__(self, config: BrokerConfig, clock: Clock) -> None:
        super().__init__()
        self.is_enabled = True
        self._super_users = {*config.super_users, str(THIS_NODE)}  # THIS_NODE makes the node's requests to itself.
        self._without_acl = EVERYTHING if config.value("allow.everyone.if.no.acl.found") else 0
        self._rules = Rules()
        self._acls: Mapping[UUID, Acl] | None = None  # None until the metadata is loaded.
        self._cache: dict[tuple[Principal, str, ResourceType, str], int] = {}  # The allowed operations, as bit fields.
        self._log = DenialLog(clock)

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        if after.acls is self._acls:
            return
        known = self._acls or {}
        known_ids, ids = set(known), set(after.acls)
        for acl_id in known_ids - ids:
            self._rules.remove(known[acl_id])
        for acl_id in ids - known_ids:
            self._rules.add(after.acls[acl_id])
        self._acls = after.acls
        self._cache.clear()

    def allows(self, caller: Caller, permission: Permission, name: str = CLUSTER_NAME, *, quiet: bool = False) -> bool:
        operation, resource_type = permission
        if self._operations(caller, resource_type, name) >> operation & 1:  # Bit n stands for operation code n.
            return True
        if not quiet:
            self.denials[resource_type] += 1
            self._log.note(caller, permission, name, NOT_LOADED if self._acls is None else "")
        return False

    def can_judge(self, principal: Principal) -> bool:
        return self._acls is not None or str(principal) in self._super_users

    def allows_some(self, caller: Caller, permission: Permission) -> bool:
        # No ACL has an empty name, so this asks about super users, wildcards and `allow.everyone.if.no.acl.found`.
        return self.allows(caller, permission, "", quiet=True) or self._rules.allow_some(
            str(caller.principal), acl_host(caller.client_host), permission.resource_type, permission.operation
        )

    def operations(self, caller: Caller, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        return self._operations(caller, resource_type, name) & SUPPORTED[resource_type]

    def _operations(self, caller: Caller, resource_type: ResourceType, name: str) -> int:
        key = (caller.principal, caller.client_host, resource_type, name)
        result = self._cache.get(key)
        if result is None:
            result = self._decide(str(caller.principal), caller.client_host, resource_type, name)
            if len(self._cache) >= CACHED_MAX:
                self._cache.clear()
            if len(name) <= CACHED_NAME_MAX:
                self._cache[key] = result
        return result

    def _decide(self, principal: str, host: str, resource_type: ResourceType, name: str) -> int:
        if principal in self._super_users:
            return EVERYTHING
        if self._acls is None:
            return 0
        found = self._rules.operations(principal, acl_host(host), resource_type, name)
        return self._without_acl if found is None else found


class DenialLog:
    """Logs at most `LINES_MAX` distinct denials in `LINES_MS`, because clients keep retrying. The others are only counted."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._logged: set[str] = set()
        self._suppressed = 0

    def note(self, caller: Caller, permission: Permission, name: str, hint: str) -> None:
        if len(self._logged) < LINES_MAX and (line := _line(caller, permission, name) + hint) not in self._logged:
            if not self._logged:
                self._clock.call_at(self._clock.monotonic_ms() + LINES_MS, self._sum_up)
            self._logged.add(line)
            log.warning("%s", line)
        else:
            self._suppressed += 1

    def _sum_up(self) -> None:
        if self._suppressed:
            log.warning("denied %d more times in %d seconds", self._suppressed, LINES_MS // 1000)
        self._logged, self._suppressed = set(), 0


def _line(caller: Caller, permission: Permission, name: str) -> str:
    """Format a denial. Text that the client chose is quoted and truncated, so that it cannot forge a log line."""
    principal, name, client = (text[:SHOWN_CHARACTERS] for text in (str(caller.principal), name, caller.client_id or ""))
    what = f"{permission.operation.name} on {permission.resource_type.name} {name!r}"
    return f"denied {what} to {principal!r} at {acl_host(caller.client_host)}, client {client!r}"
