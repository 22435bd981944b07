"""Conformance tests of the error codes and messages of the admin APIs for topics, partitions and configs.

Each test runs against tinykraft and Apache Kafka. A message is compared only where both brokers use the same words. Deliberate
differences (tinykraft lists the allowed values, and rejects unknown settings) are covered by the controller's unit tests.

The cluster's only broker has id 1. In the tables, an expected text of None is not compared.
"""

from collections.abc import Iterator, Sequence
from typing import Any

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages import alter_configs
from tinykraft_wire.protocol.messages.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.types import UUID
from waiting import wait_until

from .conftest import Target
from .raw import Raw

TIMEOUT_MS = 30_000
UNKNOWN_TOPIC_ID = UUID(int=77)
TOPIC, BROKER = 2, 4  # The protocol's resource types.
DYNAMIC_TOPIC_CONFIG = 1  # The config source of a setting that was made on the topic.
SET, DELETE, APPEND, SUBTRACT = range(4)
# A topic or resource, the code, and the text; None where the brokers use words of their own.
Result = tuple[str | None, str, str | None]
INVALID_COUNT = "Number of partitions was set to an invalid non-positive value."
INVALID_FACTOR = "Replication factor must be larger than 0, or -1 to use the default value."


@pytest.fixture
def raw(target: Target) -> Iterator[Raw]:
    with Raw(target) as connection:
        yield connection


@pytest.fixture
def existing(raw: Raw, target: Target) -> str:
    """Create a topic with two partitions and return its name."""
    name = target.fresh("there")
    assert codes(raw, create(topic(name, 2))) == [(name, "NONE")]
    return name


def codes(raw: Raw, request: Request, version: int | None = None) -> list[tuple[str | None, str]]:
    """Send a request, and return the (name, error code) of each result."""
    return [(name, code) for name, code, _ in results_of(raw, request, version)]


def results_of(raw: Raw, request: Request, version: int | None = None) -> list[Result]:
    """Send a request, and return the (name, error code, message) of each result, sorted."""
    answer: Any = raw.ask(request, version)
    results = next(getattr(answer, name) for name in ("topics", "responses", "results") if hasattr(answer, name))
    found = [
        (
            result.resource_name if hasattr(result, "resource_name") else result.name,
            ErrorCode(result.error_code).name,
            result.error_message,
        )
        for result in results
    ]
    return sorted(found, key=str)


def topic(
    name: str, partitions: int = 1, factor: int = 1, assignments: Sequence[tuple[int, list[int]]] = (), **configs: str | None
) -> CreatableTopic:
    """Describe a topic to create. `assignments` are (partition, broker ids), and `_` in a config's name stands for a dot."""
    return CreatableTopic(
        name=name,
        num_partitions=partitions,
        replication_factor=factor,
        assignments=[CreatableReplicaAssignment(partition_index=index, broker_ids=brokers) for index, brokers in assignments],
        configs=[CreatableTopicConfig(name=key.replace("_", "."), value=value) for key, value in configs.items()],
    )


def create(*topics: CreatableTopic, validate_only: bool = False) -> CreateTopicsRequest:
    return CreateTopicsRequest(topics=list(topics), timeout_ms=TIMEOUT_MS, validate_only=validate_only)


def delete(*names: str | None, ids: Sequence[UUID] = ()) -> DeleteTopicsRequest:
    states = [DeleteTopicState(name=name) for name in names] + [
        DeleteTopicState(name=None, topic_id=topic_id) for topic_id in ids
    ]
    return DeleteTopicsRequest(topics=states, timeout_ms=TIMEOUT_MS)


def grow(name: str, count: int, assignments: Sequence[list[int]] | None = None) -> CreatePartitionsTopic:
    """Describe the growth of a topic to `count` partitions. `assignments` has the broker ids of each new partition."""
    made = None if assignments is None else [CreatePartitionsAssignment(broker_ids=brokers) for brokers in assignments]
    return CreatePartitionsTopic(name=name, count=count, assignments=made)


def partitions(*topics: CreatePartitionsTopic, validate_only: bool = False) -> CreatePartitionsRequest:
    return CreatePartitionsRequest(topics=list(topics), timeout_ms=TIMEOUT_MS, validate_only=validate_only)


def alter(
    name: str, *changes: tuple[str, int, str | None], kind: int = TOPIC, validate_only: bool = False
) -> IncrementalAlterConfigsRequest:
    """Build an IncrementalAlterConfigs request from (key, operation, value) changes."""
    configs = [AlterableConfig(name=key, config_operation=operation, value=value) for key, operation, value in changes]
    resource = AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return IncrementalAlterConfigsRequest(resources=[resource], validate_only=validate_only)


@pytest.mark.parametrize(
    ("made", "code", "text"),
    [
        (topic(""), "INVALID_TOPIC_EXCEPTION", None),
        (topic("a b"), "INVALID_TOPIC_EXCEPTION", None),
        (topic("x" * 250), "INVALID_TOPIC_EXCEPTION", None),
        (topic("__cluster_metadata"), "INVALID_REQUEST", "Creation of internal topic __cluster_metadata is prohibited."),
        (topic("z", 0), "INVALID_PARTITIONS", INVALID_COUNT),
        (topic("z", -2), "INVALID_PARTITIONS", INVALID_COUNT),
        (topic("z", 1, 0), "INVALID_REPLICATION_FACTOR", INVALID_FACTOR),
        (topic("z", 0, 0), "INVALID_REPLICATION_FACTOR", INVALID_FACTOR),
        (topic("z", 1, 2), "INVALID_REPLICATION_FACTOR", None),
        (topic("z", 10_001), "POLICY_VIOLATION", "Excessively large number of partitions per request."),
        (topic("z", 1, -1, [(0, [1])]), "INVALID_REQUEST", None),
        (topic("z", -1, 1, [(0, [1])]), "INVALID_REQUEST", None),
        (topic("z", -1, -1, [(0, [1]), (0, [1])]), "INVALID_REPLICA_ASSIGNMENT", None),
        (topic("z", -1, -1, [(0, [1]), (2, [1])]), "INVALID_REPLICA_ASSIGNMENT", None),
        (topic("z", -1, -1, [(0, [9])]), "INVALID_REPLICA_ASSIGNMENT", None),
        (topic("z", -1, -1, [(0, [1, 1])]), "INVALID_REPLICA_ASSIGNMENT", None),
        (topic("z", -1, -1, [(0, [])]), "INVALID_REPLICA_ASSIGNMENT", None),
        (topic("z", no_such="1"), "INVALID_CONFIG", "Unknown topic config name: no.such"),
        (topic("z", retention_ms="soon"), "INVALID_CONFIG", None),
        (topic("z", retention_ms="-2"), "INVALID_CONFIG", None),
        (topic("z", cleanup_policy="shrink"), "INVALID_CONFIG", None),
        (topic("z", segment_bytes="10"), "INVALID_CONFIG", None),
        (topic("z", retention_ms=None), "INVALID_CONFIG", "Null value not supported for topic configs: retention.ms"),
    ],
)
def test_invalid_topic_is_not_created(raw: Raw, made: CreatableTopic, code: str, text: str | None) -> None:
    ((name, found, words),) = results_of(raw, create(made))
    assert (name, found) == (made.name, code)
    assert text in (None, words)


def test_existing_or_colliding_topic_name_is_rejected(raw: Raw, existing: str) -> None:
    twin = existing.replace("-", ".")  # Kafka rejects names that differ only in "." and "_".
    assert codes(raw, create(topic(twin))) == [(twin, "NONE")]
    other = twin.replace(".", "_")
    assert results_of(raw, create(topic(existing))) == [(existing, "TOPIC_ALREADY_EXISTS", f"Topic '{existing}' already exists.")]
    text = f"Topic '{other}' collides with existing topic: {twin}"
    assert results_of(raw, create(topic(other))) == [(other, "INVALID_TOPIC_EXCEPTION", text)]


def test_topic_named_twice_in_one_request_is_rejected(raw: Raw, target: Target) -> None:
    twice, once = target.fresh("twice"), target.fresh("zonce")
    found = results_of(raw, create(topic(twice), topic(twice), topic(twice), topic(once)))
    assert found == [(twice, "INVALID_REQUEST", "Duplicate topic name."), (once, "NONE", None)]


def test_validate_only_changes_nothing(raw: Raw, target: Target, existing: str) -> None:
    name = target.fresh("alpha")
    for _ in range(2):
        found = codes(raw, create(topic(name), topic(existing), validate_only=True))
        assert found == [(name, "NONE"), (existing, "TOPIC_ALREADY_EXISTS")]
    assert codes(raw, partitions(grow(existing, 4), validate_only=True)) == [(existing, "NONE")]
    assert codes(raw, partitions(grow(existing, 3))) == [(existing, "NONE")]
    assert codes(raw, alter(existing, ("retention.ms", SET, "5"), validate_only=True)) == [(existing, "NONE")]


def test_delete_topics_returns_kafkas_error_codes(raw: Raw, existing: str) -> None:
    missing = "This server does not host this topic-partition."
    assert results_of(raw, delete("no-such")) == [("no-such", "UNKNOWN_TOPIC_OR_PARTITION", missing)]
    assert results_of(raw, delete("__cluster_metadata")) == [("__cluster_metadata", "UNKNOWN_TOPIC_OR_PARTITION", missing)]
    assert results_of(raw, delete(existing, existing)) == [(existing, "INVALID_REQUEST", "Duplicate topic name.")]
    assert results_of(raw, delete(None)) == [(None, "INVALID_REQUEST", "Neither topic name nor id were specified.")]
    assert results_of(raw, delete(ids=[UNKNOWN_TOPIC_ID])) == [
        (None, "UNKNOWN_TOPIC_ID", "This server does not host this topic ID.")
    ]
    assert results_of(raw, delete(ids=[UNKNOWN_TOPIC_ID] * 2)) == [(None, "INVALID_REQUEST", "Duplicate topic id.")]
    both = DeleteTopicsRequest(topics=[DeleteTopicState(name=existing, topic_id=UNKNOWN_TOPIC_ID)], timeout_ms=TIMEOUT_MS)
    assert results_of(raw, both) == [(existing, "INVALID_REQUEST", "You may not specify both topic name and topic id.")]
    assert codes(raw, DeleteTopicsRequest(topic_names=["no-such"], timeout_ms=TIMEOUT_MS), 3) == [
        ("no-such", "UNKNOWN_TOPIC_OR_PARTITION")
    ]
    assert results_of(raw, delete(existing)) == [(existing, "NONE", None)]
    assert codes(raw, delete(existing)) == [(existing, "UNKNOWN_TOPIC_OR_PARTITION")]


@pytest.mark.parametrize(
    ("count", "assignments", "code"),
    [
        (2, None, "INVALID_PARTITIONS"),
        (1, None, "INVALID_PARTITIONS"),
        (0, None, "INVALID_PARTITIONS"),
        (-1, None, "INVALID_PARTITIONS"),
        (4, [[1]], "INVALID_REPLICA_ASSIGNMENT"),
        (3, [[1], [1]], "INVALID_REPLICA_ASSIGNMENT"),
        (3, [[9]], "INVALID_REPLICA_ASSIGNMENT"),
        (3, [[1, 1]], "INVALID_REPLICA_ASSIGNMENT"),
        (3, [[]], "INVALID_REPLICA_ASSIGNMENT"),
        (3, [[1]], "NONE"),
    ],
)
def test_create_partitions_validates_the_count_and_assignments(
    raw: Raw, existing: str, count: int, assignments: list[list[int]] | None, code: str
) -> None:
    assert codes(raw, partitions(grow(existing, count, assignments))) == [(existing, code)]


def test_create_partitions_rejects_unknown_and_duplicate_topics(raw: Raw, existing: str) -> None:
    assert codes(raw, partitions(grow("no-such", 3))) == [("no-such", "UNKNOWN_TOPIC_OR_PARTITION")]
    assert results_of(raw, partitions(grow(existing, 3), grow(existing, 4))) == [
        (existing, "INVALID_REQUEST", "Duplicate topic name.")
    ]


@pytest.mark.parametrize(
    ("changes", "code", "text"),
    [
        ([("retention.ms", SET, "5")], "NONE", None),
        ([("retention.ms", DELETE, None)], "NONE", None),
        ([("no.such", DELETE, None)], "NONE", None),
        ([("cleanup.policy", APPEND, "compact")], "NONE", None),
        ([("cleanup.policy", SUBTRACT, "delete")], "NONE", None),
        ([], "NONE", None),
        (
            [("retention.ms", SET, None), ("segment.ms", SET, None)],
            "INVALID_REQUEST",
            "Null value not supported for : retention.ms, segment.ms",
        ),
        ([("retention.ms", SET, "5"), ("retention.ms", SET, "6")], "INVALID_REQUEST", "Error due to duplicate config keys"),
        ([("no.such", SET, "1")], "INVALID_CONFIG", "Unknown topic config name: no.such"),
        ([("retention.ms", SET, "x")], "INVALID_CONFIG", None),
        ([("retention.ms", SET, "5"), ("segment.ms", SET, "x")], "INVALID_CONFIG", None),
        ([("retention.ms", APPEND, "5")], "INVALID_CONFIG", "Can't APPEND to key retention.ms because its type is not LIST."),
        ([("retention.ms", SUBTRACT, "5")], "INVALID_CONFIG", "Can't SUBTRACT to key retention.ms because its type is not LIST."),
    ],
)
def test_incremental_topic_config_changes_return_kafkas_error_codes(
    raw: Raw, existing: str, changes: list[tuple[str, int, str | None]], code: str, text: str | None
) -> None:
    ((name, found, words),) = results_of(raw, alter(existing, *changes))
    assert (name, found) == (existing, code)
    assert text in (None, words)


@pytest.mark.parametrize(
    ("kind", "name", "key", "value", "code", "text"),
    [
        (TOPIC, "no-such", "retention.ms", "5", "UNKNOWN_TOPIC_OR_PARTITION", "The topic 'no-such' does not exist."),
        (TOPIC, "", "retention.ms", "5", "INVALID_REQUEST", "Default topic resources are not allowed."),
        (BROKER, "9", "log.retention.ms", "5", "INVALID_REQUEST", None),
        (BROKER, "x", "log.retention.ms", "5", "INVALID_REQUEST", "Node id must be an integer, but it is: x"),
        (BROKER, "1", "node.id", "5", "INVALID_REQUEST", "Cannot update these configs dynamically: [node.id]"),
        (BROKER, "1", "log.retention.ms", "x", "INVALID_REQUEST", None),
        (3, "x", "retention.ms", "5", "INVALID_REQUEST", None),
    ],
)
def test_invalid_config_change_is_rejected(
    raw: Raw, kind: int, name: str, key: str, value: str, code: str, text: str | None
) -> None:
    ((_, found, words),) = results_of(raw, alter(name, (key, SET, value), kind=kind))
    assert found == code
    assert text in (None, words)


def test_config_resource_named_twice_is_rejected(raw: Raw, existing: str) -> None:
    request = alter(existing, ("retention.ms", SET, "5"))
    request.resources = request.resources * 2
    found = results_of(raw, request)
    assert {result[:2] for result in found} == {(existing, "INVALID_REQUEST")}
    assert {result[2] for result in found} == {"Each resource must appear at most once."}


def replace(name: str, *settings: tuple[str, str | None], kind: int = TOPIC) -> alter_configs.AlterConfigsRequest:
    """Build a request of the older AlterConfigs API, which replaces all settings of a resource."""
    configs = [alter_configs.AlterableConfig(name=key, value=value) for key, value in settings]
    resource = alter_configs.AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return alter_configs.AlterConfigsRequest(resources=[resource])


@pytest.mark.parametrize("version", range(3))
def test_alter_configs_replaces_all_settings(raw: Raw, existing: str, version: int) -> None:
    def settings() -> dict[str, str]:
        resource = DescribeConfigsResource(resource_type=TOPIC, resource_name=existing, configuration_keys=None)
        (result,) = raw.ask(DescribeConfigsRequest(resources=[resource])).results
        return {config.name: config.value for config in result.configs if config.config_source == DYNAMIC_TOPIC_CONFIG}

    for new in ({"retention.ms": "5", "segment.ms": "70000"}, {"retention.ms": "6"}, {}):
        assert codes(raw, replace(existing, *new.items()), version) == [(existing, "NONE")]
        wait_until(lambda new=new: settings() == new, f"the settings to be {new}")


def test_invalid_alter_configs_requests_are_rejected(raw: Raw, existing: str) -> None:
    cases = [
        (replace("no-such"), "UNKNOWN_TOPIC_OR_PARTITION"),
        (replace(existing, ("no.such", "1")), "INVALID_CONFIG"),
        (replace(existing, ("retention.ms", "x")), "INVALID_CONFIG"),
        (replace(existing, ("retention.ms", None)), "INVALID_REQUEST"),
        (replace(existing, ("retention.ms", "5"), ("retention.ms", "6")), "INVALID_REQUEST"),
        (replace("1", ("node.id", "5"), kind=BROKER), "INVALID_REQUEST"),
        # It would remove the cluster's min.insync.replicas.
        (replace("", kind=BROKER), "INVALID_CONFIG"),
    ]
    assert [codes(raw, request)[0][1] for request, _ in cases] == [code for _, code in cases]


def test_duplicate_topic_is_refused_as_such_even_without_time(raw: Raw, existing: str) -> None:
    grown = [CreatePartitionsTopic(name=existing, count=3, assignments=None)] * 2
    for request in (create(topic(existing), topic(existing)), delete(existing, existing), CreatePartitionsRequest(topics=grown)):
        request.timeout_ms = 0
        assert codes(raw, request) == [(existing, "INVALID_REQUEST")]


def test_unknown_resource_type_fails_the_whole_description(raw: Raw, existing: str) -> None:
    resources = [DescribeConfigsResource(resource_type=kind, resource_name=existing) for kind in (TOPIC, 3)]
    assert codes(raw, DescribeConfigsRequest(resources=resources)) == [(existing, "INVALID_REQUEST")] * 2


def test_created_topic_echoes_its_settings_as_they_were_given(raw: Raw, target: Target) -> None:
    (result,) = raw.ask(create(topic(target.fresh("echo"), segment_ms=" +7 "), validate_only=True)).topics
    assert {config.name: config.value for config in result.configs}["segment.ms"] == " +7 "
