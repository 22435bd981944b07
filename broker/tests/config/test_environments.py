"""Tests that existing Kafka configurations are accepted: those of testcontainers, Confluent and Bitnami, and all defaults.

`is_alone` means that the node is the only voter of its controller quorum.
"""

from pathlib import Path

import pytest
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import SHIPPED, cluster_id, combine, foreign
from tinykraft_wire.client.properties import parse_properties

# The environment variables of each image's usual setup, separated by whitespace.
TESTCONTAINERS = """
CLUSTER_ID=4L6g3nShT-eMCtK--X86sw KAFKA_NODE_ID=1 KAFKA_BROKER_ID=1 KAFKA_PROCESS_ROLES=broker,controller
KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094,TC-0://0.0.0.0:19092
KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TC-0:PLAINTEXT
KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32771,BROKER://4f2a:9093,TC-0://kafka:19092
KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094
KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1
KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807
KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
"""
CONFLUENT = """
CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_JMX_PORT=9101
KAFKA_JMX_HOSTNAME=localhost KAFKA_LISTENERS=PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092
KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092 KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_LOG_DIRS=/tmp/kraft-combined-logs
KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1 KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR=1 KAFKA_LOG_RETENTION_MS=
"""
BITNAMI = """
KAFKA_ENABLE_KRAFT=yes ALLOW_PLAINTEXT_LISTENER=yes KAFKA_KRAFT_CLUSTER_ID=abcdefghijklmnopqrstuv KAFKA_CFG_NODE_ID=0
KAFKA_CFG_PROCESS_ROLES=controller,broker KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092,EXTERNAL://localhost:9094 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
"""
KAFKA_DEFAULTS = parse_properties((Path(__file__).parent / "testdata" / "kafka-defaults.properties").read_text())


def variables(text: str) -> dict[str, str]:
    return dict(pair.split("=", 1) for pair in text.split())


@pytest.mark.parametrize(
    ("text", "node_id", "voters", "listeners", "cluster"),
    [
        (TESTCONTAINERS, 1, [1], 4, "4L6g3nShT-eMCtK--X86sw"),
        (CONFLUENT, 1, [1], 3, "MkU3OEVBNTcwNTJENDM2Qk"),
        (BITNAMI, 0, [0], 3, "abcdefghijklmnopqrstuv"),
        (f"{BITNAMI} KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@k0:9093,1@k1:9093", 0, [0, 1], 3, "abcdefghijklmnopqrstuv"),
        (f"{BITNAMI} KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=kafka:9093 CLUSTER_ID=first", 0, [], 3, "first"),
    ],
    ids=["testcontainers", "confluent", "bitnami", "bitnami-cluster", "bitnami-4"],
)
def test_environments_of_common_kafka_images_are_accepted(
    text: str, node_id: int, voters: list[int], listeners: int, cluster: str
) -> None:
    environment = variables(text)
    config = BrokerConfig(combine(None, environment, []))
    assert (config.node_id, [voter.node_id for voter in config.voters], len(config.listeners)) == (node_id, voters, listeners)
    assert (cluster_id(environment), foreign(environment)) == (cluster, [])


@pytest.mark.parametrize(("text", "expected"), [(BITNAMI, 1), (CONFLUENT, 1), (TESTCONTAINERS, 2**63 - 1)])
def test_every_record_is_fsynced_unless_the_environment_turns_that_off(text: str, expected: int) -> None:
    assert BrokerConfig(combine(None, variables(text), [])).value("log.flush.interval.messages") == expected


def test_a_node_of_a_dynamic_quorum_does_not_become_a_cluster_of_its_own() -> None:
    config = BrokerConfig(combine(None, {"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "k1:9093,k2:9093"}, []))
    assert (config.joins_quorum, config.is_alone) == (True, False)


@pytest.mark.parametrize(("role", "node_id", "listener"), [("broker", 4, "PLAINTEXT"), ("controller", 1, "CONTROLLER")])
def test_a_node_of_one_role_has_only_its_listener(role: str, node_id: int, listener: str) -> None:
    shared = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@c1:9093 KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT"
    config = BrokerConfig(combine(None, variables(f"{shared} KAFKA_PROCESS_ROLES={role} KAFKA_NODE_ID={node_id}"), []))
    assert ([endpoint.name for endpoint in config.listeners], config.is_alone) == ([listener], role == "controller")


def test_a_controller_keeps_its_data_in_the_metadata_directory() -> None:
    environment = variables("KAFKA_PROCESS_ROLES=controller KAFKA_METADATA_LOG_DIR=/metadata")
    assert BrokerConfig(combine(None, environment, [])).log_directory == "/metadata"


def test_bitnami_variables_beat_other_variables_but_not_overrides() -> None:
    environment = variables("KAFKA_CFG_NUM_PARTITIONS=3 KAFKA_NUM_PARTITIONS=2 KAFKA_BROKER_RACK=a KAFKA_CFG_BROKER_RACK=b")
    assert combine("num.partitions=1", environment, []) == {"num.partitions": "3", "broker.rack": "b"}
    assert combine("", environment, ["num.partitions=4"])["num.partitions"] == "4"
    with pytest.raises(ConfigError, match="`unset KAFKA_CFG_CREATE_TOPIC_POLICY_CLASS_NAME`"):
        combine(None, {"KAFKA_CFG_CREATE_TOPIC_POLICY_CLASS_NAME": "org.example.Own"}, [])


def test_every_setting_may_be_given_at_kafkas_default() -> None:
    # Leave out the listener settings: with their defaults, Kafka has no controller listener either.
    defaults = {name: text for name, text in KAFKA_DEFAULTS.items() if not name.startswith("listener")}
    environment = {f"KAFKA_{name.upper().replace('.', '_')}": text for name, text in defaults.items()}
    overrides = [f"{name}={text}" for name, text in defaults.items()]
    assert len(defaults) > 290
    for settings in (combine(None, environment, []), combine(None, {}, overrides)):
        config = BrokerConfig(settings)
        assert (config.node_id, config.max_connections, config.queued_max_request_bytes) == (1, 2**31 - 1, 256 * 2**20)


def test_settings_removed_in_kafka_4_are_ignored_and_reported() -> None:
    old = {"zookeeper.connect": "zk:2181", "inter.broker.protocol.version": "3.4"}
    (line,) = BrokerConfig(SHIPPED | old).without_effect()
    assert line.endswith("as by Apache Kafka 4: inter.broker.protocol.version, zookeeper.connect")
    with pytest.raises(ConfigError, match=r"^zookeeper\.connect is not a setting"):
        BrokerConfig({"node.id": "2"} | old)


def test_a_listener_named_after_a_protocol_has_that_protocol() -> None:
    with pytest.raises(ConfigError, match=r"CONTROLLER has no security protocol: .*map=SSL:SSL,CONTROLLER:SSL$"):
        BrokerConfig(SHIPPED | {"listeners": "SSL://:9092,CONTROLLER://:9093"})


@pytest.mark.parametrize("name", ["log.dirs", "log.dir"])
@pytest.mark.parametrize(
    ("path", "hint"),
    [
        ('"/x"', "quotes"),
        ('/x/"my data"/y', "quotes"),
        ("'/x'", "quotes"),
        ("\u201c/x\u201d", "quotes"),
        ("~/x", "~ is a directory"),
        ("${HOME}/x", "variables"),
        ("/x # data", "the comment"),
    ],
)
def test_path_with_shell_syntax_gives_a_warning(name: str, path: str, hint: str) -> None:
    (line,) = BrokerConfig(SHIPPED | {name: path}).doubtful_paths()
    assert line.startswith(f"{name}={path}: {hint}")
    assert BrokerConfig(SHIPPED | {name: "/내 자료/a~1"}).doubtful_paths() == []  # Korean for "my data": a harmless path.


@pytest.mark.parametrize("path", [r"C:\kafka\logs", r"c:\\kafka\\logs", "D:/kafka-logs", r".\tmp", r".\\data"])
def test_windows_path_gives_a_warning(path: str) -> None:
    (line,) = BrokerConfig(combine(f"node.id=1\nlog.dirs={path}", {}, [])).doubtful_paths()
    assert "this is a path of Windows" in line


@pytest.mark.parametrize(("path", "is_lost"), [(r"C:\kafka", True), (r".\tmp", True), (r"c:\\kafka", False), ("D:/kafka", False)])
def test_on_windows_only_a_lost_backslash_gives_a_warning(path: str, is_lost: bool) -> None:
    lines = BrokerConfig(combine(f"node.id=1\nlog.dirs={path}", {}, [])).doubtful_paths(windows=True)
    assert [line.endswith("write / instead") for line in lines] == [True] * is_lost


@pytest.mark.parametrize(
    ("given", "name", "value"),
    [
        ("connections.max.idle.ms=-1", "connections.max.idle.ms", 2**63 - 1),
        ("connections.max.reauth.ms=-1", "connections.max.reauth.ms", 0),
        ("log.retention.ms=-5", "log.retention.ms", -1),
        ("log.retention.minutes=-60", "log.retention.ms", -1),
        ("log.retention.hours=-2", "log.retention.ms", -1),
        ("metadata.max.retention.ms=-2", "metadata.max.retention.ms", -1),
        ("metadata.max.retention.bytes=-2", "metadata.max.retention.bytes", -1),
        ("group.min.session.timeout.ms=0", "group.min.session.timeout.ms", 0),
    ],
)
def test_a_limit_is_turned_off_as_in_kafka(given: str, name: str, value: int) -> None:
    assert BrokerConfig(combine(None, {}, [given])).value(name) == value


@pytest.mark.parametrize("name", ["max.request.size", "max.partition.fetch.bytes", "group.share.enable", "advertised.host.name"])
def test_common_non_broker_settings_are_ignored_and_reported(name: str) -> None:
    assert BrokerConfig(SHIPPED | {name: "1"}).without_effect() == [f"these settings are ignored, as by Apache Kafka 4: {name}"]


@pytest.mark.parametrize("name", ["a.ssl.keymanager.algorithm", "a.gssapi.sasl.kerberos.service.name"])
def test_unsupported_tuning_setting_is_also_accepted_for_a_single_listener(name: str) -> None:
    environment = {f"KAFKA_LISTENER_NAME_{name.upper().replace('.', '_')}": "x"}
    (line,) = BrokerConfig(combine(None, environment, [])).without_effect()
    assert line.endswith(f"no effect: listener.name.{name} (only Apache Kafka has its feature)")


@pytest.mark.parametrize(
    "given", ["listeners=", "listeners=,", "listeners=A://h:²", "controller.quorum.voters=²@h:1", "log.dir="]
)
def test_empty_or_malformed_address_is_rejected_by_name(given: str) -> None:
    with pytest.raises(ConfigError, match=f"^{given.partition('=')[0]}"):
        BrokerConfig(combine(None, {}, [given]))
