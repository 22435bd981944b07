"""Tests that values are parsed as by Java, and that those which only Python reads still load from files and the metadata."""

from typing import Any

import pytest
from tinykraft.config import BrokerConfig, ConfigError, TopicConfig
from tinykraft.config.definitions import parse_topic
from tinykraft.config.groups import GroupConfig, check_group
from tinykraft.config.sources import SHIPPED

RATIO = "min.cleanable.dirty.ratio"


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("retention.ms", "\x01+05 ", 5),
        ("retention.ms", "\u0665", 5),
        (RATIO, "0.5f", 0.5),
        (RATIO, "0x.8p0D", 0.5),
        ("cleanup.policy", "delete , delete", ("delete",)),
        ("leader.replication.throttled.replicas", "0:1,,0:2,", ("0:1", "0:2")),
    ],
)
def test_forms_of_java_are_parsed_in_requests_and_in_the_metadata(name: str, text: str, value: Any) -> None:
    assert parse_topic(name, text) == value
    stored = getattr(TopicConfig(BrokerConfig(SHIPPED), {name: text}), name.replace(".", "_"))
    assert stored == ("delete" if name == "cleanup.policy" else value)


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("retention.ms", "86_400_000", 86_400_000),
        ("retention.ms", "\u00a05", 5),
        ("retention.ms", "\U0001d7d3", 5),
        (RATIO, "0.2_5", 0.25),
        ("unclean.leader.election.enable", "\u00a0true", True),
        ("cleanup.policy", "compact,", "compact"),
        ("cleanup.policy", "compact,\u00a0delete", "compact,delete"),
    ],
)
def test_forms_of_python_are_refused_in_requests_but_keep_their_meaning_in_the_metadata(name: str, text: str, value: Any) -> None:
    with pytest.raises(ConfigError, match="is not allowed: it takes"):
        parse_topic(name, text)
    assert getattr(TopicConfig(BrokerConfig(SHIPPED), {name: text}), name.replace(".", "_")) == value


def test_stored_broker_and_group_settings_keep_their_meaning() -> None:
    broker, dynamic, group = BrokerConfig(SHIPPED), {"log.retention.ms": "1_000"}, {"consumer.session.timeout.ms": "50_000"}
    assert broker.changed_by(dynamic).value("log.retention.ms") == TopicConfig(broker, {}, dynamic).retention_ms == 1000
    check_group(broker, group)
    assert GroupConfig(broker, group).value("consumer.session.timeout.ms") == 50_000


def test_a_file_that_only_python_reads_starts_with_warnings() -> None:
    given = {"num.partitions": "1_0", "log.dirs": "/data,", "log.initial.task.delay.ms": "soon"}
    config = BrokerConfig(SHIPPED | given)
    assert (config.num_partitions, config.log_directory) == (10, "/data")
    assert sorted(config.without_effect()) == [
        "log.dirs=/data, is taken as /data, but Apache Kafka would refuse it",
        f"log.initial.task.delay.ms=soon is not allowed: it takes a whole number from 0 to {2**63 - 1}; it is ignored",
        "num.partitions=1_0 is taken as 10, but Apache Kafka would refuse it",
    ]
