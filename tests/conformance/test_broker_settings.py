"""Conformance tests that every broker setting is described, stored and validated as by Apache Kafka."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from tinykraft.config.entries import TYPE_NUMBERS, ConfigSource
from tinykraft.controller.configs import Operation
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from waiting import wait_until

from .conftest import Target
from .raw import Raw

# The settings that Kafka 4.3.1 describes: name, type, update mode, and "null" if the default is null.
KAFKA_SETTINGS = [line.split() for line in (Path(__file__).parent / "testdata/broker-settings.txt").read_text().splitlines()[1:]]
BROKER_1, ALL_BROKERS = "1", ""  # Resource names. The empty name is the default for all brokers.
RELOGIN = "sasl.kerberos.min.time.before.relogin"  # An arbitrary dynamic setting.
KEY_STORE_PREFIXES = ("ssl.key.", "ssl.keystore.", "ssl.truststore.")  # These settings can be changed only for a named listener.
# Of the security settings, tinykraft stores only those that it applies, and those of Kerberos and of a login's refresh.
SECURITY = re.compile(r"listener|ssl\.|principal\.|sasl\.(?!kerberos|login\.refresh)|max\.connections\.per\.ip\.overrides")
# For settings whose described value cannot be set.
VALUES = {
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "ssl.engine.factory.class": "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
}


def describe(raw: Raw, broker: str) -> dict[str, Any]:
    resource = DescribeConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configuration_keys=None)
    (result,) = raw.ask(DescribeConfigsRequest(resources=[resource], include_synonyms=True)).results
    return {entry.name: entry for entry in result.configs}


def stored(raw: Raw, broker: str) -> dict[str, str | None]:
    """Return the dynamic settings, without min.insync.replicas, which a cluster with eligible leader replicas always has."""
    source = ConfigSource.DYNAMIC_BROKER if broker else ConfigSource.DYNAMIC_DEFAULT_BROKER
    entries = describe(raw, broker).values()
    return {
        config.name: config.value for config in entries if config.config_source == source and config.name != "min.insync.replicas"
    }


def alter(raw: Raw, broker: str, values: Mapping[str, str | None], operation: int = Operation.SET, **options: bool) -> str:
    """Apply one operation to these settings, and return the name of the error code."""
    changes = [AlterableConfig(name=name, config_operation=operation, value=value) for name, value in values.items()]
    resource = AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=changes)
    return ErrorCode(raw.ask(IncrementalAlterConfigsRequest(resources=[resource], **options)).responses[0].error_code).name


def delete_all(raw: Raw) -> None:
    for broker in (BROKER_1, ALL_BROKERS):
        assert alter(raw, broker, stored(raw, broker), Operation.DELETE) == "NONE"
    wait_until(lambda: stored(raw, BROKER_1) == stored(raw, ALL_BROKERS) == {}, "the settings to be deleted")


@pytest.fixture
def raw(target: Target) -> Iterator[Raw]:
    with Raw(target) as connection:
        delete_all(connection)
        yield connection
        delete_all(connection)


def test_every_setting_has_kafkas_type_flags_and_nullability(raw: Raw) -> None:
    entries = describe(raw, BROKER_1)
    assert (entries["broker.id"].value, entries["broker.rack"].value) == ("1", None)
    for name, kind, mode, *null in KAFKA_SETTINGS:
        entry = entries[name]
        expected = (TYPE_NUMBERS[kind], mode == "read-only", kind == "password")
        assert (entry.config_type, entry.read_only, entry.is_sensitive) == expected, name
        if entry.config_source == ConfigSource.DEFAULT:
            assert (entry.value is None) == (entry.synonyms == []) == bool(null), name


@pytest.mark.full
@pytest.mark.parametrize("broker", [BROKER_1, ALL_BROKERS], ids=["one broker", "all brokers"])
def test_every_dynamic_setting_is_stored_and_no_other(raw: Raw, target: Target, broker: str) -> None:
    current, values, shown = describe(raw, BROKER_1), {}, {}
    for base, kind, mode, *_ in KAFKA_SETTINGS:
        name = f"listener.name.other.{base}" if base.startswith(KEY_STORE_PREFIXES) else base
        # The current values change nothing for the other tests that use this broker.
        value = VALUES.get(base, str(10**14) if current[base].value is None else current[base].value)
        if mode == "read-only" or (mode == "per-broker" and broker == ALL_BROKERS):
            # "*" replaces an empty value, because only Kafka refuses an empty cordoned.log.dirs for all brokers.
            assert alter(raw, broker, {name: value or "*"}) == "INVALID_REQUEST", name
        elif target.name == "ours" and SECURITY.match(name):
            # A known difference; see docs/testing.md.
            assert alter(raw, broker, {name: value}) == "INVALID_REQUEST", name
        elif name != "min.insync.replicas":
            values[name], shown[name] = value, None if kind == "password" else value
            if kind not in ("string", "list", "password"):
                assert alter(raw, broker, {name: "nonsense"}) == "INVALID_REQUEST", name
    assert alter(raw, broker, values, validate_only=True) == "NONE"
    assert stored(raw, broker) == {}
    assert alter(raw, broker, values) == "NONE"
    wait_until(lambda: stored(raw, broker) == shown, "the settings to be described")


@pytest.mark.parametrize(
    ("broker", "name", "value"),
    [
        (BROKER_1, "listeners", "nonsense"),
        (BROKER_1, "listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
        (BROKER_1, "ssl.keystore.password", "without a listener"),
        (BROKER_1, "listener.name.other.ssl.client.auth", "perhaps"),
        (BROKER_1, "sasl.login.refresh.buffer.seconds", "32768"),
        (ALL_BROKERS, "max.connections.per.ip.overrides", "127.0.0.1"),
    ],
)
def test_a_bad_value_is_refused(raw: Raw, broker: str, name: str, value: str) -> None:
    assert alter(raw, broker, {name: value}) == "INVALID_REQUEST"


@pytest.mark.parametrize("name", ["no.such.setting", "listener.name.other.plugin.password"])
def test_possibly_secret_setting_is_stored_but_not_shown(raw: Raw, name: str) -> None:
    assert alter(raw, BROKER_1, {name: "s3cret"}) == "NONE"
    wait_until(lambda: name in stored(raw, BROKER_1), "the setting to be described")
    entry = describe(raw, BROKER_1)[name]
    assert (entry.value, entry.is_sensitive, [synonym.value for synonym in entry.synonyms]) == (None, True, [None])


def test_subtracting_from_an_unset_list_setting_starts_from_its_default(raw: Raw) -> None:
    assert alter(raw, BROKER_1, {"metric.reporters": "none"}, Operation.SUBTRACT) == "NONE"
    expected = {"metric.reporters": "org.apache.kafka.common.metrics.JmxReporter"}
    wait_until(lambda: stored(raw, BROKER_1) == expected, "the setting to be described")


@pytest.mark.filterwarnings("ignore:alter_configs has been deprecated")
@pytest.mark.parametrize("call", ["alter_configs", "incremental_alter_configs"])
def test_one_request_alters_a_topic_and_a_broker_and_reports_a_missing_topic(
    raw: Raw, target: Target, make_topic: Any, call: str
) -> None:
    """Test 0081 of librdkafka sends these requests."""
    resources = []
    for kind, name, values in (
        ("topic", make_topic(), {"compression.type": "gzip", "flush.ms": "12345678"}),
        ("broker", BROKER_1, {RELOGIN: "58000"}),
        ("topic", target.fresh("missing"), {"compression.type": "lz4"}),
    ):
        changes = [ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET) for key, value in values.items()]
        resources.append(ConfigResource(kind, name, set_config=values, incremental_configs=changes))
    admin = AdminClient({"bootstrap.servers": target.bootstrap_servers})
    expected = [None, None, KafkaError.UNKNOWN_TOPIC_OR_PART]
    for send in (getattr(admin, call), admin.describe_configs):
        futures = send(resources)
        errors = [futures[resource].exception(30) for resource in resources]
        assert [error and error.args[0].code() for error in errors] == expected
    wait_until(lambda: stored(raw, BROKER_1) == {RELOGIN: "58000"}, "the setting to be described")


@pytest.mark.parametrize(
    ("name", "text", "in_force"),
    [
        ("log.retention.bytes", " +07 ", "7"),
        ("log.cleaner.min.cleanable.ratio", "NaN", "NaN"),
        ("log.cleaner.io.max.bytes.per.second", "+Infinity", "Infinity"),
    ],
)
def test_text_is_stored_as_given_and_parsed_for_the_value_in_force(raw: Raw, name: str, text: str, in_force: str) -> None:
    assert alter(raw, ALL_BROKERS, {name: text}) == "NONE"
    wait_until(lambda: describe(raw, BROKER_1)[name].value == in_force, "the setting to be applied")
    assert describe(raw, BROKER_1)[name].synonyms[0].value == text
    assert stored(raw, ALL_BROKERS) == {name: text}
