"""Tests the parsing of rights, such as "read topic orders", into ACLs.

Rights are a shorthand in which tests grant permissions to a user: `[deny] OPERATIONS TYPE NAMES`, separated by `;`. A name that
ends in `*` is a prefix. `problem(acl)` returns why a broker would reject the ACL, or None.
"""

import pytest
from tinykraft.testing.rights import acls_of
from tinykraft_wire.protocol.acls import problem


@pytest.mark.parametrize(
    ("rights", "meant"),
    [
        ("", []),
        ("write topic orders", ["ALLOW WRITE TOPIC LITERAL orders"]),
        (" Read,Describe  GROUP a:b* ;\r\n", ["ALLOW READ GROUP PREFIXED a:b", "ALLOW DESCRIBE GROUP PREFIXED a:b"]),
        ("deny all topic *, topic", ["DENY ALL TOPIC LITERAL *", "DENY ALL TOPIC LITERAL topic"]),
        (["write transactional.id 주문"], ["ALLOW WRITE TRANSACTIONAL_ID LITERAL 주문"]),  # A non-ASCII name.
        ("DescribeConfigs cluster", ["ALLOW DESCRIBE_CONFIGS CLUSTER LITERAL kafka-cluster"]),
    ],
)
def test_rights_become_acls(rights: str | list[str], meant: list[str]) -> None:
    acls = acls_of("alice", rights)
    codes = [(acl.permission_type, acl.operation, acl.resource_type, acl.pattern_type) for acl in acls]
    assert [" ".join([*(code.name for code in row), acl.resource_name]) for row, acl in zip(codes, acls, strict=True)] == meant
    assert all((acl.principal, acl.host, problem(acl)) == ("User:alice", "*", None) for acl in acls)


@pytest.mark.parametrize(
    ("right", "message"),
    [
        ("alice-secret", "OPERATIONS TYPE NAME"),
        ("write orders", "no type of resource; there are topic, group"),
        ("write group billing", "no operation on a group; there are read"),
        ("read topic", "has a name"),
        ("describe cluster mine", "has a name"),
        ("read topic *-orders", "is not a name"),
        ("read topic 'orders'", "is not a name"),
        ("read group billing, read topic orders", "put ; between"),
    ],
)
def test_a_right_that_would_allow_nothing_is_refused(right: str, message: str) -> None:
    with pytest.raises(ValueError, match=f"of 'alice'.*{message}"):
        acls_of("alice", right)
