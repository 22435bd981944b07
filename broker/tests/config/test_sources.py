"""Tests of the sources of settings and their precedence: properties files, `KAFKA_*` variables and `--override`.

`BY_NAME` has the supported settings, `LATER` those of Kafka that are not supported yet, and `NOT_SETTINGS` the variables that
only the scripts of Kafka's Docker image use.
"""

import pytest
from tinykraft.config.broker import BrokerConfig
from tinykraft.config.definitions import BY_NAME
from tinykraft.config.later import LATER, THROTTLES
from tinykraft.config.setting import ConfigError
from tinykraft.config.sources import (
    NOT_SETTINGS,
    SHIPPED,
    combine,
    foreign,
    from_environment,
    parse_override,
)
from tinykraft_wire.client.properties import parse_properties

FILE = """
# a comment
! another
node.id=1
listeners = PLAINTEXT://:9092 , CONTROLLER://:9093
log.dirs: /data

   broker.rack=north
log.retention.ms = \\
    1000
controller.quorum.voters=1@host:9093
empty=
windows=C:\\\\data
url=http://host:1/?a=b
"""


def test_properties_file_is_parsed() -> None:
    assert parse_properties(FILE) == {
        "node.id": "1",
        "listeners": "PLAINTEXT://:9092 , CONTROLLER://:9093",
        "log.dirs": "/data",
        "broker.rack": "north",
        "log.retention.ms": "1000",
        "controller.quorum.voters": "1@host:9093",
        "empty": "",
        "windows": "C:\\data",
        "url": "http://host:1/?a=b",
    }
    assert parse_properties("a=1\r\nb=2\r\na=3") == {"a": "3", "b": "2"}
    assert parse_properties("") == {}


def test_a_continuation_at_the_end_of_the_file_is_not_lost() -> None:
    assert parse_properties("a=1\nlog.retention.ms=1000\\") == {"a": "1", "log.retention.ms": "1000"}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a b", {"a": "b"}),
        ("a\tb=c", {"a": "b=c"}),
        ("a : b", {"a": "b"}),
        ("a\\ b=c", {"a b": "c"}),
        ("a\\=b=c", {"a=b": "c"}),
        ("a\\:b:c", {"a:b": "c"}),
        ("a", {"a": ""}),
        ("a=x\\ty\\nz", {"a": "x\ty\nz"}),
        ("a=\\uac8c\\q", {"a": "게q"}),  # U+AC8C is this Korean syllable.
        ("a=C\\:\\\\data\\\\", {"a": "C:\\data\\"}),
        ("a=1,\\\n  2,\\\n\n3=4", {"a": "1,2,", "3": "4"}),
        ("a=1\\\n#2", {"a": "1#2"}),
        ("a=1\\\\\nb=2", {"a": "1\\", "b": "2"}),
        ("a=1\\\\\\\nb=2", {"a": "1\\b=2"}),
        ("\\", {}),
        ("a=1\rb=2", {"a": "1", "b": "2"}),
    ],
)
def test_escapes_and_continuations_follow_java_properties(text: str, expected: dict[str, str]) -> None:
    assert parse_properties(text) == expected


# The lines of Apache Kafka 4.3's config/server.properties that are no comments.
SHIPPED_BY_KAFKA = """
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
"""


def test_server_properties_shipped_with_kafka_is_accepted() -> None:
    config = BrokerConfig(combine(SHIPPED_BY_KAFKA, {}, []))
    assert config.advertised["PLAINTEXT"].host == "localhost"
    assert config.value("log.retention.ms") == 168 * 3_600_000


@pytest.mark.parametrize(
    ("variable", "name"),
    [
        # One underscore stands for a dot, two for an underscore, and three for a dash.
        ("KAFKA_LISTENERS", "listeners"),
        ("KAFKA_A____B", "a-.b"),
        ("KAFKA_A_____B", "a-_b"),
        ("KAFKA_KAFKA_A", "kafka.a"),
        ("KAFKA_NODE_ID", "node.id"),
        ("KAFKA_LOG_RETENTION_MS", "log.retention.ms"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "controller.quorum.voters"),
        ("KAFKA_A__B", "a_b"),
        ("KAFKA_A___B", "a-b"),
        ("KAFKA_A__B_C___D", "a_b.c-d"),
    ],
)
def test_variables_are_named_as_in_kafkas_image(variable: str, name: str) -> None:
    assert from_environment({variable: "x"}) == {name: "x"}


def test_unrelated_variables_are_ignored() -> None:
    assert from_environment({"PATH": "/bin", "kafka_node_id": "3", "NOT_KAFKA_NODE_ID": "3", "CLUSTER_ID": "x"}) == {}
    assert from_environment(dict.fromkeys(NOT_SETTINGS, "x")) == {}
    assert "KAFKA_LOG4J_ROOT_LOGLEVEL" in NOT_SETTINGS and "KAFKA_HEAP_OPTS" in NOT_SETTINGS


def test_values_of_variables_are_not_trimmed_or_parsed() -> None:
    """Kafka's image writes them into a properties file, where only a backslash would change its meaning."""
    assert from_environment({"KAFKA_BROKER_RACK": " a=b:c#d "}) == {"broker.rack": " a=b:c#d "}


def test_override_must_have_the_form_key_equals_value() -> None:
    assert parse_override("log.dirs=/a=b") == ("log.dirs", "/a=b")
    assert parse_override(" node.id = 3 ") == ("node.id", "3")
    assert parse_override("broker.rack=") == ("broker.rack", "")
    for text in ("node.id", "=3", "", " =3"):
        with pytest.raises(ConfigError, match="is not of the form key=value"):
            parse_override(text)


def test_overrides_beat_variables_which_beat_the_file() -> None:
    file_text = "node.id=1\nnum.partitions=2\nbroker.rack=file\nlog.dirs=/file"
    environment = {"KAFKA_NUM_PARTITIONS": "3", "KAFKA_BROKER_RACK": "environment"}
    found = combine(file_text, environment, ["broker.rack=override"])
    assert found == {"node.id": "1", "num.partitions": "3", "broker.rack": "override", "log.dirs": "/file"}


def test_without_a_file_the_shipped_values_apply() -> None:
    """They equal Kafka's server.properties, which starts a single broker with replication factors of one."""
    assert combine(None, {}, []) == SHIPPED
    config = BrokerConfig(combine(None, {}, []))
    assert config.node_id == 1
    assert config.offsets_topic_replication_factor == 1


@pytest.mark.parametrize(
    ("controller", "voter"),
    [("127.0.0.1:18701", "127.0.0.1:18701"), (":18701", "localhost:18701"), ("127.0.0.1:0", "localhost:9093")],
)
def test_without_a_file_the_voter_address_comes_from_the_controller_listener(controller: str, voter: str) -> None:
    overrides = [f"listeners=PLAINTEXT://127.0.0.1:18700,CONTROLLER://{controller}"]
    assert combine(None, {}, overrides)["controller.quorum.voters"] == f"1@{voter}"
    named = combine(None, {}, [*overrides, "controller.quorum.voters=1@here:1"])
    assert named["controller.quorum.voters"] == "1@here:1"


def test_with_a_file_kafkas_built_in_defaults_apply() -> None:
    config = BrokerConfig(combine("node.id=4\ncontroller.quorum.voters=4@localhost:9093", {}, []))
    assert config.offsets_topic_replication_factor == 3


def test_broker_id_is_an_alias_of_node_id() -> None:
    assert combine("broker.id=7", {}, []) == {"node.id": "7"}
    assert combine("broker.id=7\nnode.id=7", {}, []) == {"node.id": "7"}
    assert combine(None, {"KAFKA_BROKER_ID": "7"}, [])["node.id"] == "7", "the default node.id does not conflict with broker.id"
    with pytest.raises(ConfigError, match=r"^broker\.id=7 is not allowed: it must equal node\.id=8"):
        combine("broker.id=7", {}, ["node.id=8"])


def test_order_of_variables_does_not_matter() -> None:
    environment = {"KAFKA_B": "1", "KAFKA_A": "2"}
    assert list(from_environment(environment)) == list(from_environment(dict(reversed(environment.items()))))


def test_a_variable_of_another_program_is_ignored_and_named() -> None:
    """Apache Kafka's image ignores it as well. Its value may be a password."""
    environment = {"KAFKA_BOOTSTRAP_SERVERS": "kafka:9092", "KAFKA_API_KEY": "s3cret", "KAFKA_LOG_RETENTON_MS": "7"}
    assert combine(None, environment, []) == SHIPPED
    assert combine(None, {"KAFKA_TOPIC": "", "KAFKA_BROKER_ID": "1"}, [])["node.id"] == "1", "an empty variable is ignored"
    lines = foreign(environment | {"KAFKA_TOPIC": "", "KAFKA_NODE_ID": "1", "KAFKA_BROKER_ID": "1", "KAFKA_HEAP_OPTS": "-Xmx1g"})
    assert [line.partition(" is ignored, as by Apache Kafka: ")[0] for line in lines] == sorted(environment)
    assert "log.retenton.ms is not a setting of a broker; did you mean log.retention.ms?" in lines[2]
    assert "s3cret" not in "".join(lines)


@pytest.mark.parametrize(
    ("variable", "name"),
    [
        ("KAFKA_CLIENT_QUOTA_CALLBACK_CLASS", "client.quota.callback.class"),
        ("KAFKA_SASL_LOGIN_CLASS", "sasl.login.class"),
        ("KAFKA_DELEGATION_TOKEN_SECRET_KEY", "delegation.token.secret.key"),
        ("KAFKA_LISTENER_NAME_INTERNAL_SSL_PROVIDER", "listener.name.internal.ssl.provider"),
    ],
)
def test_variable_for_an_unsupported_setting_is_rejected_with_advice_to_unset_it(variable: str, name: str) -> None:
    with pytest.raises(ConfigError) as raised:
        combine(None, {variable: "required password='s3cret';"}, [])
    text = str(raised.value)
    assert text.startswith(f"{name} is a setting of Apache Kafka that is not supported yet")
    assert f"`unset {variable}`" in text
    assert "s3cret" not in text


@pytest.mark.parametrize("name", ["ssl.keystore.passwort", "sasl.jaas.konfig", "listener.name.x.sasl.jaas.konfig", "metrics.url"])
def test_no_password_of_a_file_or_an_override_is_shown(name: str) -> None:
    value = "https://board:s3cret@host" if name == "metrics.url" else "s3cret"
    for file, overrides in ((f"node.id=1\n{name}={value}", []), (None, [f"{name}={value}"])):
        (line,) = BrokerConfig(combine(file, {}, overrides)).without_effect()
        assert "s3cret" not in line
    with pytest.raises(ConfigError, match=r"^--override \[hidden\] is not of the form key=value$"):
        combine(None, {}, [f"{name} {value}"])


def test_every_kafka_setting_is_either_supported_or_listed_as_unsupported() -> None:
    assert not LATER & BY_NAME.keys()
    # Four are ours, and two are read by Kafka's authorizer, not by its broker.
    others = {"unclean.recovery.timeout.ms", "sasl.scram.strict.enable", "super.users", "allow.everyone.if.no.acl.found"}
    others |= {"log.record.validation.enable", "request.strict.enable"}
    assert len((LATER | BY_NAME.keys()) - others - set(THROTTLES)) == 359, "Kafka 4.3 has 359 settings besides broker.id"


def test_a_line_of_jaas_that_has_lost_its_backslash_is_not_shown() -> None:
    (line,) = BrokerConfig(combine('node.id=1\n  username="admin" user_admin="s3cret";', {}, [])).without_effect()
    assert (line.startswith("username is ignored"), "s3cret" in line) == (True, False)


def test_sasl_timeouts_and_kerberos_settings_are_reported_but_accepted() -> None:
    environment = {"KAFKA_SASL_KERBEROS_SERVICE_NAME": "kafka", "KAFKA_SASL_LOGIN_CONNECT_TIMEOUT_MS": "15000"}
    (line,) = BrokerConfig(combine(None, environment, [])).without_effect()
    assert line.endswith("sasl.kerberos.service.name, sasl.login.connect.timeout.ms (only Apache Kafka has its feature)")
