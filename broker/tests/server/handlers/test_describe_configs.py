"""Tests the DescribeConfigs handler: the values of topic and broker settings, their sources and their synonyms."""

from typing import Any

import pytest
from tinykraft.config.definitions import BROKER_SETTINGS, TEST_SETTINGS, TOPIC_SETTINGS
from tinykraft.config.later import LATER, THROTTLES, later_setting
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

from ..world import Node

TOPIC, BROKER, LOGGER = 2, 4, 8  # resource types
OF_TOPIC, OF_BROKER, OF_ALL_BROKERS, STATIC, DEFAULT = 1, 2, 3, 4, 5  # config sources: where a value was set


def described(node: Node, kind: int, name: str, keys: list[str] | None = None, version: int = 4, **options: bool) -> Any:
    resource = DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=keys)
    (result,) = node.ask(DescribeConfigsRequest(resources=[resource], **options), version).results
    return result


def entries(result: Any) -> dict[str, Any]:
    assert result.error_code == ErrorCode.NONE, result.error_message
    return {config.name: config for config in result.configs}


def alter(node: Node, kind: int, name: str, **settings: str) -> None:
    configs = [AlterableConfig(name=key.replace("_", "."), config_operation=0, value=value) for key, value in settings.items()]
    resource = AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    (response,) = node.ask(IncrementalAlterConfigsRequest(resources=[resource])).responses
    assert response.error_code == ErrorCode.NONE, response.error_message


def test_a_topic_shows_every_setting(node: Node) -> None:
    node.topic("t", retention_ms="1000")
    found = entries(described(node, TOPIC, "t"))
    assert set(found) == set(TOPIC_SETTINGS)
    assert (found["retention.ms"].value, found["retention.ms"].config_source) == ("1000", OF_TOPIC)
    assert (found["max.message.bytes"].value, found["max.message.bytes"].config_source) == ("1048588", DEFAULT)
    assert not any(config.read_only or config.is_sensitive for config in found.values())


def test_a_broker_shows_every_setting(node: Node) -> None:
    found = entries(described(node, BROKER, "1"))
    # As in Kafka, a throttle or an internal setting is shown only where it is set.
    # `LATER` names Kafka's settings that this broker does not support yet. They are described all the same.
    described_by_kafka = {name for name in LATER if later_setting(name).type != "internal"}
    supported = {setting.name for setting in BROKER_SETTINGS} - {*THROTTLES, *TEST_SETTINGS}
    assert set(found) == supported | described_by_kafka | {"broker.id"}
    assert (found["log.dirs"].value, found["log.dirs"].config_source, found["log.dirs"].read_only) == ("/data", STATIC, True)
    assert found["num.partitions"].value == "1"


def test_dynamic_settings_take_precedence(node: Node) -> None:
    alter(node, BROKER, "", log_retention_ms="3000")  # the empty name means all brokers
    alter(node, BROKER, "1", log_retention_ms="2000")
    config = entries(described(node, BROKER, "1", include_synonyms=True))["log.retention.ms"]
    assert (config.value, config.config_source) == ("2000", OF_BROKER)
    synonyms = [(synonym.value, synonym.source) for synonym in config.synonyms]
    assert synonyms[:2] == [("2000", OF_BROKER), ("3000", OF_ALL_BROKERS)]
    cluster = entries(described(node, BROKER, ""))
    assert {name: (config.value, config.config_source) for name, config in cluster.items()} == {
        "log.retention.ms": ("3000", OF_ALL_BROKERS),
        # The controller sets this default when the cluster is created (KIP-966).
        "min.insync.replicas": ("1", OF_ALL_BROKERS),
    }
    # A topic without its own value inherits its broker's.
    node.topic("t")
    topic = entries(described(node, TOPIC, "t", include_synonyms=True))["retention.ms"]
    assert (topic.value, topic.config_source) == ("2000", OF_BROKER)


def test_synonyms_and_documentation_are_included_only_on_request(node: Node) -> None:
    node.topic("t")
    plain = entries(described(node, TOPIC, "t"))["segment.bytes"]
    assert (plain.synonyms, plain.documentation) == ([], None)
    full = entries(described(node, TOPIC, "t", include_synonyms=True, include_documentation=True))["segment.bytes"]
    assert [synonym.name for synonym in full.synonyms][-1] == "log.segment.bytes"
    assert full.documentation
    assert full.config_type == 3  # INT


@pytest.mark.parametrize("version", [1, 2, 3, 4])
def test_every_version_returns_only_the_requested_keys(node: Node, version: int) -> None:
    node.topic("t")
    keys = ["retention.ms", "cleanup.policy", "no.such.key"]
    assert set(entries(described(node, TOPIC, "t", keys, version))) == {"retention.ms", "cleanup.policy"}
    assert len(entries(described(node, TOPIC, "t", [], version))) == len(TOPIC_SETTINGS)


@pytest.mark.parametrize(
    ("kind", "name", "code"),
    [
        (TOPIC, "none", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (TOPIC, "bad name", ErrorCode.INVALID_TOPIC_EXCEPTION),
        (BROKER, "2", ErrorCode.INVALID_REQUEST),
        (BROKER, "x", ErrorCode.INVALID_REQUEST),
        (LOGGER, "1", ErrorCode.INVALID_REQUEST),
        (99, "1", ErrorCode.INVALID_REQUEST),
    ],
)
def test_unknown_or_invalid_resource_is_rejected(node: Node, kind: int, name: str, code: ErrorCode) -> None:
    result = described(node, kind, name)
    assert (result.error_code, result.configs) == (code, [])
    assert (result.resource_type, result.resource_name) == (kind, name)
