"""Tests of the entries that DescribeConfigs returns: value, source, and synonyms (the values that would apply otherwise).

`topic_entries(broker, topic_overrides, dynamic)` and `broker_entries` build the entries. Static settings come from the broker's
start. Dynamic ones are set at run time, for this broker (`own`) or for all brokers (`cluster`).
"""

import pytest
from tinykraft.config import BrokerConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.entries import (
    ConfigEntry,
    ConfigSource,
    DynamicSettings,
    Synonym,
    broker_entries,
    cluster_entries,
    topic_entries,
)
from tinykraft.config.sources import SHIPPED

BROKER = BrokerConfig(SHIPPED | {"message.max.bytes": "1000", "log.retention.ms": "1000"})
NO_DYNAMIC = DynamicSettings()


def find(entries: list[ConfigEntry], name: str) -> ConfigEntry:
    (found,) = (entry for entry in entries if entry.name == name)
    return found


def test_topic_without_overrides_shows_the_brokers_value() -> None:
    entry = find(topic_entries(BROKER, {}, NO_DYNAMIC), "max.message.bytes")
    assert (entry.value, entry.source, entry.read_only) == ("1000", ConfigSource.STATIC_BROKER, False)
    assert entry.synonyms == [
        Synonym("message.max.bytes", "1000", ConfigSource.STATIC_BROKER),
        Synonym("message.max.bytes", "1048588", ConfigSource.DEFAULT),
    ]


def test_synonyms_are_ordered_by_precedence() -> None:
    dynamic = DynamicSettings(own={"message.max.bytes": "3"}, cluster={"message.max.bytes": "4"})
    entry = find(topic_entries(BROKER, {"max.message.bytes": "2"}, dynamic), "max.message.bytes")
    assert [(synonym.value, synonym.source) for synonym in entry.synonyms] == [
        ("2", ConfigSource.TOPIC),
        ("3", ConfigSource.DYNAMIC_BROKER),
        ("4", ConfigSource.DYNAMIC_DEFAULT_BROKER),
        ("1000", ConfigSource.STATIC_BROKER),
        ("1048588", ConfigSource.DEFAULT),
    ]
    assert [synonym.source for synonym in entry.synonyms] == sorted(synonym.source for synonym in entry.synonyms)
    assert (entry.value, entry.source) == ("2", ConfigSource.TOPIC)


@pytest.mark.parametrize(("given", "expected"), [({}, "604800000"), ({"log.retention.hours": "1"}, "3600000")])
def test_value_derived_from_a_larger_unit_is_reported_as_default(given: dict[str, str], expected: str) -> None:
    """As in Kafka 4.3.1: topics show the value, the broker's own setting is null, and the hours are not a synonym."""
    broker = BrokerConfig(SHIPPED | given)
    of_a_topic, of_the_broker = (
        find(topic_entries(broker, {}, NO_DYNAMIC), "retention.ms"),
        find(broker_entries(broker, NO_DYNAMIC), "log.retention.ms"),
    )
    assert (of_a_topic.value, of_a_topic.source, of_a_topic.synonyms) == (expected, ConfigSource.DEFAULT, [])
    assert (of_the_broker.value, of_the_broker.source, of_the_broker.synonyms) == (None, ConfigSource.DEFAULT, [])


def test_settings_in_larger_units_follow_as_synonyms() -> None:
    broker = BrokerConfig(SHIPPED | {"log.retention.hours": "1", "log.retention.minutes": "5"})
    minutes = find(broker_entries(broker, NO_DYNAMIC), "log.retention.minutes")
    assert (minutes.value, minutes.source) == ("5", ConfigSource.STATIC_BROKER)
    behind = [
        Synonym("log.retention.hours", "1", ConfigSource.STATIC_BROKER),
        Synonym("log.retention.hours", "168", ConfigSource.DEFAULT),
    ]
    assert minutes.synonyms == [Synonym("log.retention.minutes", "5", ConfigSource.STATIC_BROKER), *behind]
    dynamic = DynamicSettings(cluster={"log.retention.ms": "9"})
    entry = find(topic_entries(broker, {}, dynamic), "retention.ms")
    assert entry.synonyms == [
        Synonym("log.retention.ms", "9", ConfigSource.DYNAMIC_DEFAULT_BROKER),
        Synonym("log.retention.minutes", "5", ConfigSource.STATIC_BROKER),
        *behind,
    ]


def test_names_are_sorted_and_documented() -> None:
    for entries in (topic_entries(BROKER, {}, NO_DYNAMIC), broker_entries(BROKER, NO_DYNAMIC)):
        assert [entry.name for entry in entries] == sorted(entry.name for entry in entries)
        assert all(entry.doc for entry in entries)


def test_types_are_kafkas_numbers() -> None:
    entries = broker_entries(BROKER, NO_DYNAMIC)
    names = ("auto.create.topics.enable", "compression.type", "num.partitions", "log.retention.ms", "log.cleanup.policy")
    assert [find(entries, name).type for name in names] == [1, 2, 3, 5, 7]  # BOOLEAN, STRING, INT, LONG, LIST.


def test_only_dynamic_settings_are_writable() -> None:
    entries = broker_entries(BROKER, NO_DYNAMIC)
    assert find(entries, "node.id").read_only
    assert not find(entries, "log.retention.ms").read_only
    assert find(entries, "node.id").source is ConfigSource.STATIC_BROKER
    assert find(entries, "num.partitions").source is ConfigSource.DEFAULT


def test_cluster_entries_list_only_cluster_wide_dynamic_settings() -> None:
    assert cluster_entries(BROKER, NO_DYNAMIC) == []
    (entry,) = cluster_entries(BROKER, DynamicSettings(own={"message.max.bytes": "5"}, cluster={"log.retention.ms": "9"}))
    assert (entry.name, entry.value, entry.source) == ("log.retention.ms", "9", ConfigSource.DYNAMIC_DEFAULT_BROKER)


@pytest.mark.parametrize(
    ("given", "value", "sources"),
    [
        ({}, "1", [ConfigSource.DEFAULT]),
        (WITHOUT_FSYNC, str(2**63 - 1), [ConfigSource.STATIC_BROKER, ConfigSource.DEFAULT]),
        (WITHOUT_FSYNC | {"request.strict.enable": "true"}, str(2**63 - 1), [ConfigSource.DEFAULT]),
    ],
    ids=["our default", "turned off", "a test broker"],
)
def test_only_a_test_broker_shows_kafkas_default_of_fsync_as_its_own(given, value, sources):
    entry = find(topic_entries(BrokerConfig(SHIPPED | given), {}, NO_DYNAMIC), "flush.messages")
    assert (entry.value, [synonym.source for synonym in entry.synonyms]) == (value, sources)
