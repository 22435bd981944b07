"""Tests `tinykraft acls`, and other commands' errors when ACLs deny them. tests/conformance compares with kafka-acls.sh."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import BrokerProcess

from ...conftest import Run

TOPIC = "ResourcePattern(resourceType=TOPIC, name={}, patternType={})"


@pytest.fixture(scope="module")
def server() -> Iterator[str]:
    """The address of a second broker, which has an authorizer. The shared broker has none."""
    with BrokerProcess(
        {
            "authorizer.class.name": STANDARD_AUTHORIZER,
            "allow.everyone.if.no.acl.found": "true",
            "offsets.topic.num.partitions": "1",
        }
    ) as broker:
        yield broker.bootstrap_servers


@pytest.fixture
def guarded(run: Run, server: str) -> Run:
    """Like `run`, but against the broker with the authorizer."""
    return partial(run, server=server)


def test_acls_are_added_listed_and_removed(guarded: Run) -> None:
    prefix = ("--topic", "a-", "--resource-pattern-type", "PREFIXED")
    add = ("acls", "--add", "--deny-principal", "User:bob", "--deny-host", "::1", "--operation", "DescribeConfigs", *prefix)
    entry = "(principal=User:bob, host=0:0:0:0:0:0:0:1, operation=DESCRIBE_CONFIGS, permissionType=DENY)"
    resource = TOPIC.format("a-", "PREFIXED")
    assert guarded(*add).lines == [f"Adding ACLs for resource `{resource}`:", entry]
    assert guarded(*add).lines == [f"Acl (pattern={resource}, entry={entry}) already exists."]
    matching = ("acls", "--list", "--topic", "a-1", "--resource-pattern-type", "match")
    assert guarded("acls", "--list", "--topic", "a-1").lines == []
    # Three removals that remove nothing: the pattern type differs, the answer is no, and there is no answer.
    assert "none was removed" in guarded("acls", "--remove", "--force", "--topic", "a-").err
    assert guarded("acls", "--remove", *prefix, stdin=b"n\n").status == 0
    assert "--force removes without asking" in guarded("acls", "--remove", *prefix).err
    assert guarded(*matching).lines == [f"Current ACLs for resource `{resource}`:", entry]
    assert guarded("acls", "--remove", *add[2:], stdin=b"y\n").status == 0
    assert guarded(*matching).lines == []


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("--topic t", "exactly one of --list, --add and --remove"),
        ("--add --topic t", "--allow-principal or --deny-principal is needed"),
        ("--remove --topic t --operation Read", "--allow-principal or --deny-principal is needed"),
        ("--add --allow-principal User:a", "a resource is needed"),
        ("--add --allow-principal alice --topic t", "as in User:alice"),
        ("--add --allow-principal User:a --group g --operation Write", "GROUP has no operation WRITE"),
        ("--add --allow-principal User:a --topic t --operation Reed", "Reed is not one of All, Read"),
        ("--add --allow-principal User:a --topic t --consumer", "--consumer needs --group"),
        ("--add --allow-principal User:a --topic t --producer --operation Read", "--producer cannot be used with --operation"),
        ("--add --deny-principal User:a --topic t --deny-host 10.0.0.0/8", "would match no client"),
        ("--add --allow-principal User:a --topic t --resource-pattern-type match", "use literal or prefixed"),
    ],
)
def test_invalid_option_combinations_are_rejected(guarded: Run, arguments: str, words: str) -> None:
    found = guarded("acls", *arguments.split())
    assert (found.status, found.out) == (1, "")
    assert words in found.err


def test_acls_fail_on_a_broker_without_an_authorizer(run: Run) -> None:
    found = run("acls", "--list")
    assert found.status == 1
    assert "ACLs need authorizer.class.name" in found.err


@pytest.mark.ci
def test_denied_commands_exit_with_an_authorization_error(guarded: Run) -> None:
    # Everything is allowed on a resource without ACLs. The ACL below limits the topic and the group "closed" to Describe.
    assert guarded("topics", "--create", "--topic", "closed").status == 0
    assert guarded("topics", "--create", "--topic", "open").status == 0
    guarded(
        "acls",
        "--add",
        "--allow-principal",
        "User:ANONYMOUS",
        "--operation",
        "Describe",
        "--topic",
        "closed",
        "--group",
        "closed",
    )
    for words, arguments in [
        ("Topic", "console-producer --topic closed"),
        ("Topic", "console-consumer --topic closed --from-beginning"),
        ("Topic", "topics --alter --topic closed --partitions 2"),
        ("Group", "console-consumer --topic open --group closed"),
        ("Group", "consumer-groups --delete --group closed"),
    ]:
        found = guarded(*arguments.split(), stdin=b"line\n")
        assert found.status == 1, arguments
        assert f"{words} authorization failed" in found.out + found.err, arguments
    assert guarded("acls", "--remove", "--force", "--topic", "closed", "--group", "closed") == (0, "", "")


def test_migrate_check_reports_a_config_without_the_clusters_authorizer(guarded: Run, run: Run, tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text("node.id=1\n")
    assert "would ignore all ACLs" in guarded("migrate", "check", "-c", str(file)).out
    assert "would ignore all ACLs" not in run("migrate", "check", "-c", str(file)).out
    file.write_text(f"authorizer.class.name={STANDARD_AUTHORIZER}\n")
    assert "would ignore all ACLs" not in guarded("migrate", "check", "-c", str(file)).out
