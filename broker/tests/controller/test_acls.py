"""Tests of the controller's CreateAcls and DeleteAcls, and of how ACLs restrict creating, deleting and growing topics."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from tinykraft.authorizer.standard import StandardAuthorizer
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.controller import acls, topics
from tinykraft.controller.context import DecisionContext
from tinykraft.principal import Principal
from tinykraft_wire.protocol.acls import Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster, create, outcomes, topic

READ = Acl(ResourceType.TOPIC, "orders", PatternType.LITERAL, "User:alice", "*", AclOperation.READ, AclPermissionType.ALLOW)
PREFIXED = READ._replace(resource_name="ord", pattern_type=PatternType.PREFIXED)
OTHER = READ._replace(resource_name="other")
ACCEPTED = ("NONE", None)
DENIED = ("TOPIC_AUTHORIZATION_FAILED", "Topic authorization failed.")


class Secured(Cluster):
    """A cluster with the topic `orders`. Requests come from the node itself until `as_alice` is called."""

    def __init__(self) -> None:
        super().__init__()
        self.authorizer = StandardAuthorizer(self.config, SimulatedClock())
        self.caller: Any = None
        self.decide(topics.create_topics, create(topic("orders")))

    @property
    def context(self) -> DecisionContext:
        self.authorizer.follow(self.image, self.image)
        return replace(super().context, authorizer=self.authorizer, caller=self.caller)

    def as_alice(self, *rules: Acl) -> "Secured":
        """Add these ACLs, and make all later requests come from the user alice."""
        add(self, *rules)
        self.caller = SimpleNamespace(principal=Principal("alice"), client_host="127.0.0.1", client_id="app")
        return self


def add(cluster: Cluster, *rules: Acl) -> list[tuple[str, str | None]]:
    """Send CreateAcls, and return the outcome for each ACL."""
    creations = [
        AclCreation(resource_pattern_type=fields.pop("pattern_type"), **fields) for fields in (rule._asdict() for rule in rules)
    ]
    return outcomes(cluster.decide(acls.create_acls, CreateAclsRequest(creations=creations)).results)


def remove(cluster: Cluster, *wanted: AclFilter) -> list[Any]:
    """Send DeleteAcls, and return the result of each filter."""
    filters = [
        DeleteAclsFilter(
            resource_type_filter=rule.resource_type,
            resource_name_filter=rule.resource_name,
            pattern_type_filter=rule.pattern_type,
            principal_filter=rule.principal,
            host_filter=rule.host,
            operation=rule.operation,
            permission_type=rule.permission_type,
        )
        for rule in wanted
    ]
    return cluster.decide(acls.delete_acls, DeleteAclsRequest(filters=filters)).filter_results


def matched(result: Any) -> set[Acl]:
    """Check that a filter succeeded, and return the ACLs that it removed."""
    assert set(outcomes([result, *result.matching_acls])) == {ACCEPTED}
    return {Acl(*(getattr(found, field) for field in Acl._fields)) for found in result.matching_acls}


def test_without_an_authorizer_acls_cannot_be_changed() -> None:
    refusal = ("SECURITY_DISABLED", "No Authorizer is configured on the broker")
    assert add(Cluster(), READ, OTHER) == outcomes(remove(Cluster(), AclFilter(), AclFilter())) == [refusal] * 2


def test_an_acl_is_stored_once_and_an_invalid_one_fails_alone() -> None:
    cluster = Secured()
    invalid = ("INVALID_REQUEST", "Invalid empty resource name")
    assert add(cluster, READ, READ._replace(resource_name=""), READ) == [ACCEPTED, invalid, ACCEPTED]
    assert add(cluster, READ, OTHER) == [ACCEPTED] * 2
    assert list(cluster.image.acls.values()) == [READ, OTHER]


@pytest.mark.parametrize(
    ("wanted", "removed"),
    [
        (AclFilter(), {READ, PREFIXED, OTHER}),
        (AclFilter(resource_name="orders"), {READ}),
        (AclFilter(resource_name="orders", pattern_type=PatternType.MATCH), {READ, PREFIXED}),
        (AclFilter(pattern_type=PatternType.PREFIXED), {PREFIXED}),
        (AclFilter(resource_name="unknown"), set()),
        (AclFilter(resource_type=ResourceType.GROUP), set()),
        (AclFilter(principal="User:bob"), set()),
        (AclFilter(host="127.0.0.1"), set()),
        (AclFilter(operation=AclOperation.WRITE), set()),
        (AclFilter(permission_type=AclPermissionType.DENY), set()),
    ],
)
def test_a_filter_removes_exactly_the_acls_that_it_reports(wanted: AclFilter, removed: set[Acl]) -> None:
    cluster = Secured()
    add(cluster, READ, PREFIXED, OTHER)
    assert [matched(result) for result in remove(cluster, wanted)] == [removed]
    assert set(cluster.image.acls.values()) == {READ, PREFIXED, OTHER} - removed


def test_an_invalid_filter_fails_alone_and_an_acl_that_matches_twice_is_removed_once() -> None:
    cluster = Secured()
    add(cluster, READ)
    invalid, first, second = remove(cluster, AclFilter(permission_type=9), AclFilter(), AclFilter(resource_name="orders"))
    assert outcomes([invalid]) == [("INVALID_REQUEST", "Invalid permission type 9: it takes ANY (1), DENY (2), ALLOW (3)")]
    assert (matched(first), matched(second), len(cluster.records)) == ({READ}, {READ}, 1)


def test_a_request_with_too_many_changes_is_refused_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acls, "RECORDS_PER_REQUEST_MAX", 2)
    cluster = Secured()
    too_many = ("POLICY_VIOLATION", "Cannot create more than 2 acls in a single operation.")
    assert (add(cluster, READ, PREFIXED, OTHER), cluster.records) == ([too_many] * 3, [])
    assert add(cluster, READ, OTHER) + add(cluster, PREFIXED) == [ACCEPTED] * 3
    too_many = ("INVALID_REQUEST", "Cannot remove more than 2 acls in a single delete operation.")
    assert (outcomes(remove(cluster, AclFilter())), cluster.records) == ([too_many], [])
    assert matched(*remove(cluster, AclFilter(pattern_type=PatternType.LITERAL))) == {READ, OTHER}


def allowed(operation: AclOperation, name: str = "orders") -> Acl:
    """Return an ACL that allows alice the operation on a topic, or on the cluster if the name is "kafka-cluster"."""
    resource_type = ResourceType.CLUSTER if name == "kafka-cluster" else ResourceType.TOPIC
    return READ._replace(resource_type=resource_type, resource_name=name, operation=operation)


@pytest.mark.parametrize(
    ("rule", "outcome", "shown"),
    [
        (OTHER, DENIED, None),
        (allowed(AclOperation.DESCRIBE), DENIED, "orders"),
        (allowed(AclOperation.DELETE), ACCEPTED, "orders"),
        (allowed(AclOperation.DELETE, "kafka-cluster"), ACCEPTED, "orders"),
    ],
)
def test_a_deletion_by_id_shows_the_name_only_to_a_caller_who_may_know_it(rule: Acl, outcome: tuple, shown: str | None) -> None:
    cluster = Secured().as_alice(rule)
    topic_id = cluster.image.topics["orders"].topic_id
    asked = [DeleteTopicState(name=None, topic_id=wanted) for wanted in (topic_id, UUID(int=77))]
    result, unknown = cluster.decide(topics.delete_topics, DeleteTopicsRequest(topics=asked)).responses
    assert (outcomes([result]), result.name, result.topic_id) == ([outcome], shown, topic_id)
    assert outcomes([unknown]) == [("UNKNOWN_TOPIC_ID", "This server does not host this topic ID.")]
    assert ("orders" in cluster.image.topics) == (outcome == DENIED)


def test_denied_deletion_does_not_reveal_whether_the_topic_exists() -> None:
    request = DeleteTopicsRequest(topic_names=["orders", "missing"])
    assert outcomes(Secured().as_alice(OTHER).decide(topics.delete_topics, request).responses) == [DENIED] * 2


@pytest.mark.parametrize(("rule", "outcome", "count"), [(READ, DENIED, 1), (allowed(AclOperation.ALTER), ACCEPTED, 2)])
def test_adding_partitions_needs_the_alter_permission(rule: Acl, outcome: tuple, count: int) -> None:
    cluster = Secured().as_alice(rule)
    request = CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="orders", count=2, assignments=None)])
    assert outcomes(cluster.decide(topics.create_partitions, request).results) == [outcome]
    assert len(cluster.image.topics["orders"].partitions) == count


@pytest.mark.parametrize("name", ["new", "kafka-cluster"])
def test_a_caller_who_may_only_create_a_topic_is_not_shown_its_settings(name: str) -> None:
    cluster = Secured().as_alice(allowed(AclOperation.CREATE, name))
    (result,) = cluster.decide(topics.create_topics, create(topic("new"))).topics
    assert (outcomes([result]), result.topic_id) == ([ACCEPTED], cluster.image.topics["new"].topic_id)
    assert (result.topic_config_error_code, bool(result.configs), result.num_partitions) == (
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        False,
        -1,
    )
