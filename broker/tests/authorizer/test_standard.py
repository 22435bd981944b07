"""Tests of the ACL authorizer in isolation: its decisions (compared with a naive model of Kafka's rules), cache and log.

`allows(caller, permission, name)` decides on one resource; with `quiet`, a denial is neither logged nor counted. `allows_some`
asks whether the caller has the permission on at least one resource.
"""

import random
import uuid
from dataclasses import dataclass, replace

import pytest
from tinykraft.authorizer import standard
from tinykraft.authorizer.port import CLUSTER_ACTION, DESCRIBE_TOPIC, READ_GROUP, READ_TOPIC, WRITE_TOPIC, Permission
from tinykraft.authorizer.rules import Rules
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import SHIPPED
from tinykraft.metadata.image import MetadataImage
from tinykraft.principal import Principal
from tinykraft_wire.protocol.acls import OPERATIONS, Acl, AclOperation, AclPermissionType, PatternType, ResourceType

ALLOW, DENY = AclPermissionType.ALLOW, AclPermissionType.DENY
LITERAL, PREFIXED = PatternType.LITERAL, PatternType.PREFIXED
# Allows alice, from any host, to write to the topic "t".
WRITE = Acl(ResourceType.TOPIC, "t", LITERAL, "User:alice", "*", AclOperation.WRITE, ALLOW)


@dataclass
class Caller:
    """The caller of a request."""

    principal: Principal
    client_host: str = "10.0.0.1"
    client_id: str | None = "app"


ALICE = Caller(Principal("alice"))


class Authorizer(standard.StandardAuthorizer):
    """The real authorizer on a simulated clock. Until it gets ACLs, it behaves as before the metadata is loaded."""

    def __init__(self, *acls: Acl, settings: dict[str, str] | None = None) -> None:
        self.clock = SimulatedClock()
        super().__init__(BrokerConfig(SHIPPED | (settings or {})), self.clock)
        if acls:
            self.load(*acls)

    def load(self, *acls: Acl) -> None:
        """Replace all ACLs, as a change of the cluster metadata does."""
        image = MetadataImage(acls={uuid.uuid5(uuid.NAMESPACE_OID, repr(acl)): acl for acl in acls})
        self.follow(image, image)


def reference_decision(acls: list[Acl], who: Caller, operation: AclOperation, name: str, *, default: bool) -> bool:
    """Reference model: decide by Kafka's rules directly, without indexes or a cache."""
    named = [
        acl
        for acl in acls
        if acl.resource_type == ResourceType.TOPIC
        and (name.startswith(acl.resource_name) if acl.pattern_type == PREFIXED else acl.resource_name in (name, "*"))
    ]
    mine = [acl for acl in named if acl.principal in (str(who.principal), "User:*") and acl.host in (who.client_host, "*")]
    # Being allowed one of these operations implies being allowed the requested one. Denials imply nothing.
    implying = {"DESCRIBE": ["READ", "WRITE", "DELETE", "ALTER"], "DESCRIBE_CONFIGS": ["ALTER_CONFIGS"]}.get(operation.name, [])
    given = {kind: {AclOperation(acl.operation).name for acl in mine if acl.permission_type == kind} for kind in (ALLOW, DENY)}
    if given[DENY] & {operation.name, "ALL"}:
        return False
    return bool(given[ALLOW] & {operation.name, "ALL", *implying}) if named else default


@pytest.mark.ci
@pytest.mark.parametrize("default", [False, True])
def test_decisions_match_the_reference_model_while_acls_change(default: bool) -> None:
    chance = random.Random(1)
    names, operations = ["a", "ab", "abc", "b", "*"], OPERATIONS[ResourceType.TOPIC]
    # The values to draw from, for each field of `Acl`. A repeated value is more likely.
    choices = (
        [ResourceType.TOPIC, ResourceType.TOPIC, ResourceType.GROUP],
        names,
        [LITERAL, PREFIXED],
        ["User:alice", "User:bob", "User:*", "Group:alice"],
        ["*", "*", "10.0.0.1", "10.0.0.2"],
        [AclOperation.ALL, *operations],
        [ALLOW, ALLOW, DENY],
    )
    authorizer = Authorizer(settings={"allow.everyone.if.no.acl.found": str(default)})
    acls: list[Acl] = []
    seen = set()
    for _ in range(300):
        acls = [
            *chance.sample(acls, min(len(acls), chance.randrange(3, 12))),
            Acl(*(chance.choice(values) for values in choices)),
        ]
        authorizer.load(*acls)
        for name in names:
            for operation in operations:
                response = authorizer.allows(ALICE, Permission(operation, ResourceType.TOPIC), name, quiet=True)
                assert response == reference_decision(acls, ALICE, operation, name, default=default), (acls, operation, name)
                seen.add(response)
    assert seen == {False, True}


def test_until_the_metadata_is_loaded_only_super_users_are_allowed(caplog: pytest.LogCaptureFixture) -> None:
    authorizer = Authorizer(settings={"super.users": " User:CN=b,O=x ; User:root;", "allow.everyone.if.no.acl.found": "true"})
    assert authorizer.allows(Caller(Principal("CN=b,O=x")), CLUSTER_ACTION)
    assert not authorizer.allows(ALICE, CLUSTER_ACTION)
    assert not authorizer.allows_some(ALICE, WRITE_TOPIC)
    assert "name every node of the cluster" in caplog.text
    authorizer.load(WRITE._replace(principal="User:root", permission_type=DENY))
    assert authorizer.allows(ALICE, CLUSTER_ACTION)
    assert authorizer.allows(Caller(Principal("root")), WRITE_TOPIC, "t")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("super.users", "admin"),
        ("super.users", "User:a,User:b"),
        ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
    ],
)
def test_misleading_authorizer_setting_is_rejected(name: str, text: str) -> None:
    with pytest.raises(ConfigError, match=f"^{name}={text} is not .*: it takes"):
        BrokerConfig(SHIPPED | {name: text})


@pytest.mark.parametrize(
    ("peer", "host"), [("::1", "0:0:0:0:0:0:0:1"), ("::ffff:10.0.0.9", "10.0.0.9"), ("10.0.0.9", "10.0.0.9")]
)
def test_hosts_in_acls_use_javas_address_notation(peer: str, host: str) -> None:
    authorizer = Authorizer(WRITE._replace(host=host))
    assert authorizer.allows(replace(ALICE, client_host=peer), WRITE_TOPIC, "t")
    assert not authorizer.allows(ALICE, WRITE_TOPIC, "t")


@pytest.mark.parametrize(
    ("allowed", "denied", "expected"),
    [
        (("ab", LITERAL), ("ab", LITERAL), False),
        (("ab", LITERAL), ("a", PREFIXED), False),
        (("ab", PREFIXED), ("a", PREFIXED), False),
        (("ab", PREFIXED), ("*", LITERAL), False),
        (("ab", PREFIXED), ("ab", LITERAL), True),
        (("a", PREFIXED), ("ab", PREFIXED), True),
        (("*", LITERAL), ("a", PREFIXED), True),
    ],
)
def test_allows_some_is_true_unless_a_denial_covers_every_allowed_topic(
    allowed: tuple[str, int], denied: tuple[str, int], expected: bool
) -> None:
    denial = Acl(ResourceType.TOPIC, *denied, "User:*", "*", AclOperation.ALL, DENY)
    # The principal, host, operation and type of WRITE.
    authorizer = Authorizer(Acl(ResourceType.TOPIC, *allowed, *WRITE[3:]), denial)
    assert authorizer.allows_some(ALICE, WRITE_TOPIC) == expected
    assert not authorizer.allows_some(Caller(Principal("bob")), WRITE_TOPIC)


def test_decisions_are_cached_within_a_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []
    monkeypatch.setattr(Rules, "operations", lambda self, principal, host, kind, name: asked.append(name))
    monkeypatch.setattr(standard, "CACHED_MAX", 2)
    authorizer, long = Authorizer(WRITE), "g" * 1000
    for name in ("a", "a", long, long, "b", "a", "c", "a"):
        authorizer.allows(ALICE, READ_GROUP, name)
    # `asked` has the cache misses. Long names are never cached, and the third short name clears the full cache.
    assert asked == ["a", long, long, "b", "c", "a"]


def test_denials_are_counted_and_their_logging_is_rate_limited(caplog: pytest.LogCaptureFixture) -> None:
    authorizer = Authorizer(WRITE)
    authorizer.allows(ALICE, DESCRIBE_TOPIC, "listed", quiet=True)
    for _ in range(5):
        authorizer.allows(ALICE, READ_TOPIC, "t")
    assert caplog.messages == ["denied READ on TOPIC 't' to 'User:alice' at 10.0.0.1, client 'app'"]
    for number in range(500):
        authorizer.allows(ALICE, READ_GROUP, f"{number}\nERROR" + "x" * 30_000)
    assert len(caplog.messages) == standard.LINES_MAX
    assert all("\n" not in line and len(line) < 400 for line in caplog.messages)
    assert (authorizer.denials[ResourceType.TOPIC], authorizer.denials[ResourceType.GROUP]) == (5, 500)
    authorizer.clock.run_until(authorizer.clock.now_ms + standard.LINES_MS)
    authorizer.allows(ALICE, READ_TOPIC, "t")
    assert caplog.messages[-2:] == ["denied 405 more times in 60 seconds", caplog.messages[0]]
