"""Tests of `BrokerConfig` and `TopicConfig`: typed values, precedence, and the invalid settings that prevent a start.

`TopicConfig.from_overrides(broker, topic_settings, dynamic)` resolves a topic's settings; dynamic settings are broker settings
that were changed at run time.
"""

import re

import pytest
from tinykraft.config import BrokerConfig, ConfigError, TopicConfig
from tinykraft.config.broker import Endpoint, Voter
from tinykraft.config.definitions import BY_NAME, TOPIC_SETTINGS, parse_topic
from tinykraft.config.sources import SHIPPED


def config(**settings: str) -> BrokerConfig:
    """Return the sample configuration with these settings. Underscores in their names stand for dots."""
    return BrokerConfig(SHIPPED | {name.replace("_", "."): text for name, text in settings.items()})


def test_settings_are_available_as_attributes_and_by_name() -> None:
    broker_config = config(num_partitions="6", auto_create_topics_enable="false")
    assert (broker_config.num_partitions, broker_config.auto_create_topics_enable, broker_config.node_id) == (6, False, 1)
    assert broker_config.value("num.partitions") == 6
    assert broker_config.value("log.segment.bytes") == 2**30
    assert broker_config.given["num.partitions"] == 6
    assert "log.segment.bytes" not in broker_config.given


def test_every_declared_attribute_is_set() -> None:
    broker_config = config()
    for name in BrokerConfig.__annotations__:
        assert getattr(broker_config, name) == broker_config.value(name.replace("_", "."))
        assert name.replace("_", ".") in BY_NAME
    topic = TopicConfig.from_overrides(broker_config, {})
    for name in TopicConfig.__annotations__:
        assert hasattr(topic, name)
        assert name.replace("_", ".") in TOPIC_SETTINGS


def test_listeners_and_advertised_listeners_are_parsed() -> None:
    broker_config = config(
        listeners="plaintext://:9092,INSIDE://10.0.0.1:9095,CONTROLLER://[::1]:9093",
        advertised_listeners="PLAINTEXT://example.org:19092",
    )
    assert broker_config.listeners == [
        Endpoint("PLAINTEXT", "", 9092),
        Endpoint("INSIDE", "10.0.0.1", 9095),
        Endpoint("CONTROLLER", "::1", 9093),
    ]
    assert [endpoint.name for endpoint in broker_config.broker_listeners] == ["PLAINTEXT", "INSIDE"]
    assert broker_config.advertised == {
        "PLAINTEXT": Endpoint("PLAINTEXT", "example.org", 19092),
        "INSIDE": Endpoint("INSIDE", "10.0.0.1", 9095),
        "CONTROLLER": Endpoint("CONTROLLER", "::1", 9093),
    }


def test_quorum_voters_are_parsed() -> None:
    assert config(controller_quorum_voters="1@a.example:9093").voters == [Voter(1, "a.example", 9093)]


def test_log_dirs_takes_precedence_over_log_dir() -> None:
    assert config(log_dirs="/a").log_directory == "/a"
    assert config(log_dir="/b").log_directory == "/b"
    assert config(log_dirs="/a", log_dir="/b").log_directory == "/a"


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, 7 * 86_400_000),
        ({"log.retention.hours": "1"}, 3_600_000),
        ({"log.retention.hours": "-1"}, -1),
        ({"log.retention.hours": "1", "log.retention.minutes": "5"}, 300_000),
        ({"log.retention.minutes": "-1"}, -1),
        ({"log.retention.hours": "1", "log.retention.minutes": "5", "log.retention.ms": "7"}, 7),
    ],
)
def test_retention_setting_with_the_smallest_unit_wins(given: dict[str, str], expected: int) -> None:
    broker = BrokerConfig(SHIPPED | given)
    assert broker.value("log.retention.ms") == TopicConfig.from_overrides(broker, {}).retention_ms == expected


@pytest.mark.parametrize(("given", "expected"), [({"log.roll.hours": "2"}, 7_200_000), ({"log.roll.ms": "3"}, 3)])
def test_segment_ms_comes_from_log_roll_hours_or_ms(given: dict[str, str], expected: int) -> None:
    assert TopicConfig.from_overrides(BrokerConfig(SHIPPED | given), {}).segment_ms == expected


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"node_id": "x"}, r"^node\.id=x is not allowed: it takes a whole number from 0"),
        ({"node_id": "-1"}, r"^node\.id=-1 is not allowed"),
        ({"process_roles": "broker"}, r"^node\.id=1 is among the nodes of .*voters, but process\.roles=broker"),
        ({"process_roles": "broker", "node_id": "2"}, "^listeners has the controller listener CONTROLLER"),
        ({"process_roles": "broker", "controller_quorum_voters": ""}, "needs controllers"),
        ({"process_roles": "controller"}, r"^listeners has PLAINTEXT, but process\.roles=controller"),
        ({"process_roles": ""}, r"^process\.roles"),
        ({"controller_quorum_voters": "", "controller_quorum_bootstrap_servers": "1@a:1"}, "not of the form host:port"),
        ({"cordoned_log_dirs": "/other"}, r"^cordoned\.log\.dirs=/other is not allowed: it takes \* or /"),
        ({"log_dirs": "/a,/b"}, r"^log\.dirs=/a,/b is not supported yet: it takes one directory"),
        ({"controller_quorum_voters": "1@a:1,1@b:2"}, r"^controller\.quorum\.voters names node 1 twice"),
        ({"controller_quorum_voters": "2@a:1"}, r"^node\.id=1 is not among the nodes 2 of controller\.quorum\.voters: give this"),
        ({"controller_quorum_voters": "a:1"}, r"^controller\.quorum\.voters=a:1 is not of the form id@host:port"),
        (
            {"controller_listener_names": "X"},
            r"^controller\.listener\.names=X is not among the listeners PLAINTEXT, CONTROLLER: add it",
        ),
        (
            {"listeners": "PLAINTEXT://127.0.0.1:18700"},
            r"add it, as in listeners=PLAINTEXT://127\.0\.0\.1:18700,CONTROLLER://127\.0\.0\.1:18701$",
        ),
        ({"listeners": "CONTROLLER://:9093"}, r"^listeners has only controller listeners"),
        ({"listeners": "PLAINTEXT:9092,CONTROLLER://:9093"}, r"^listeners=PLAINTEXT:9092 is not of the form NAME://host:port"),
        ({"listeners": "PLAINTEXT://:65536,CONTROLLER://:9093"}, r"^listeners=PLAINTEXT://:65536 is not of the form"),
        ({"listeners": "PLAINTEXT://host,CONTROLLER://:9093"}, r"^listeners=PLAINTEXT://host is not of the form"),
        (
            {"listener_security_protocol_map": "PLAINTEXT:TLS,CONTROLLER:PLAINTEXT"},
            r"^listener\.security\.protocol\.map=PLAINTEXT:TLS is not allowed: it takes PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL",
        ),
        (
            {"listener_security_protocol_map": "PLAINTEXT:PLAINTEXT"},
            r"^listener\.security\.protocol\.map=PLAINTEXT:PLAINTEXT is not allowed: it lacks the listener CONTROLLER",
        ),
        (
            {"listeners": "A://:1,A://:2,CONTROLLER://:3"},
            r"^listeners=A://:1,A://:2,CONTROLLER://:3 is not allowed: each listener",
        ),
        ({"advertised_listeners": "nowhere"}, r"^advertised\.listeners=nowhere is not of the form NAME://host:port"),
        (
            {"advertised_listeners": "OTHER://h:1"},
            r"^advertised\.listeners=OTHER://h:1 is not allowed: it takes the listeners PLAIN",
        ),
        ({"advertised_listeners": "PLAINTEXT://0.0.0.0:1"}, r"^advertised\.listeners=PLAINTEXT://0\.0\.0\.0:1 is not allowed"),
    ],
)
def test_invalid_node_settings_are_rejected(settings: dict[str, str], message: str) -> None:
    """The constructor raises, so that a node is never half started."""
    with pytest.raises(ConfigError, match=message):
        config(**settings)


def test_protocol_map_may_name_listeners_that_do_not_exist() -> None:
    """Kafka's shipped file maps every protocol it knows."""
    text = "controller:plaintext,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"
    assert config(listener_security_protocol_map=text).broker_listeners == [Endpoint("PLAINTEXT", "", 9092)]


def test_node_id_is_required() -> None:
    with pytest.raises(ConfigError, match=r"^node\.id is not set"):
        BrokerConfig({})


def test_topic_inherits_broker_settings_unless_it_overrides_them() -> None:
    broker = config(log_retention_ms="1000", log_segment_bytes="2000000", log_cleanup_policy="compact,delete")
    plain = TopicConfig.from_overrides(broker, {})
    assert (plain.retention_ms, plain.segment_bytes, plain.cleanup_policy) == (1000, 2_000_000, "compact,delete")
    own = TopicConfig.from_overrides(broker, {"retention.ms": "-1", "cleanup.policy": "delete"})
    assert (own.retention_ms, own.segment_bytes, own.cleanup_policy) == (-1, 2_000_000, "delete")


def test_dynamic_settings_override_static_ones_but_not_the_topics() -> None:
    broker = config(log_retention_ms="1000")
    dynamic = {"log.retention.ms": "2000", "message.max.bytes": "77"}
    assert TopicConfig.from_overrides(broker, {}, dynamic).retention_ms == 2000
    topic = TopicConfig.from_overrides(broker, {"retention.ms": "3000"}, dynamic)
    assert (topic.retention_ms, topic.max_message_bytes) == (3000, 77)


def test_a_bad_topic_value_is_refused_when_it_is_set() -> None:
    with pytest.raises(ConfigError, match=r"^retention\.ms=soon is not allowed"):
        parse_topic("retention.ms", "soon")


def test_setting_without_effect_is_reported() -> None:
    assert config().without_effect() == [], "the values of Kafka's sample file give no warning"
    broker_config = config(num_io_threads="16", num_network_threads="3", transaction_state_log_min_isr="2", num_partitions="7")
    assert broker_config.without_effect() == ["these settings have no effect: num.io.threads (one event loop does the work)"]


def test_tuning_settings_of_apache_kafka_are_accepted_and_reported() -> None:
    """This lets a node start with the unchanged properties file of an Apache Kafka node."""
    broker_config = config(num_replica_fetchers="4", log_cleaner_threads="2", security_inter_broker_protocol="PLAINTEXT")
    assert broker_config.without_effect() == [
        "these settings have no effect: log.cleaner.threads, num.replica.fetchers (only Apache Kafka has its feature)"
    ]


@pytest.mark.parametrize("name", ["client.quota.callback.class", "ssl.engine.factory.class", "create.topic.policy.class.name"])
def test_unsupported_plugin_class_is_rejected(name: str) -> None:
    with pytest.raises(ConfigError, match=rf"^{re.escape(name)} is a setting of Apache Kafka that .*; leave it out"):
        BrokerConfig(SHIPPED | {name: "1"})


def test_metadata_log_dir_must_equal_the_data_directory() -> None:
    assert config(log_dirs="/data", metadata_log_dir="/data/").log_directory == "/data"
    with pytest.raises(ConfigError, match=r"^metadata\.log\.dir=/m is .*: move /m/__cluster_metadata-0 into /data, and leave"):
        config(log_dirs="/data", metadata_log_dir="/m")


@pytest.mark.parametrize("servers", ["", "localhost:9093"])
def test_node_without_voters_forms_a_quorum_alone(servers: str) -> None:
    """Kafka's shipped file lists only the node itself in controller.quorum.bootstrap.servers."""
    broker_config = config(controller_quorum_voters="", controller_quorum_bootstrap_servers=servers)
    assert (broker_config.voters, broker_config.is_alone) == ([], True)


@pytest.mark.parametrize("servers", ["c1:9093,c2:9093", "c1:9999"])
def test_node_with_other_bootstrap_servers_does_not_form_a_quorum_alone(servers: str) -> None:
    assert not config(controller_quorum_voters="", controller_quorum_bootstrap_servers=servers).is_alone
    assert len(config(controller_quorum_bootstrap_servers=servers).voters) == 1


def test_unsupported_topic_override_is_ignored_with_one_warning(caplog: pytest.LogCaptureFixture) -> None:
    """An Apache Kafka controller may have stored it, and the partition's log must still open."""
    broker = BrokerConfig(SHIPPED)
    for _ in range(2):
        assert TopicConfig.from_overrides(broker, {"remote.storage.enable": "true", "retention.ms": "7"}).retention_ms == 7
    (message,) = caplog.messages
    assert "remote.storage.enable=true" in message
