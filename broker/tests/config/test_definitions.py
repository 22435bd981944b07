"""Tests of the table of settings: defaults equal Kafka 4.3's, and errors name the key, the value and what is allowed.

`BROKER_SETTINGS` lists the definitions; `BY_NAME` and `TOPIC_SETTINGS` index them by their broker and topic names. A definition's
`coarser` names the same setting in a larger unit (hours for minutes), which applies if this one is unset. Its `without_effect` is
the reason why this broker ignores it.
"""

import re
from pathlib import Path

import pytest
import tinykraft_wire
from tinykraft import config
from tinykraft.config.broker import attribute
from tinykraft.config.definitions import (
    BROKER_SETTINGS,
    BY_NAME,
    TOPIC_SETTINGS,
    find,
    find_topic,
    parse_topic,
)
from tinykraft.config.group_definitions import BOUNDED, bound_names
from tinykraft.config.setting import ConfigError

# Built-in defaults of Apache Kafka 4.3 (KafkaConfig and the classes it includes), as text.
KAFKA_DEFAULTS = {
    "num.partitions": "1",
    "default.replication.factor": "1",
    "auto.create.topics.enable": "true",
    "delete.topic.enable": "true",
    "min.insync.replicas": "1",
    "message.max.bytes": "1048588",
    "log.segment.bytes": "1073741824",
    "log.roll.hours": "168",
    "log.retention.hours": "168",
    "log.retention.bytes": "-1",
    "log.retention.check.interval.ms": "300000",
    "log.index.interval.bytes": "4096",
    "log.index.size.max.bytes": "10485760",
    "log.segment.delete.delay.ms": "60000",
    "log.cleanup.policy": "delete",
    "log.message.timestamp.type": "CreateTime",
    "log.message.timestamp.before.max.ms": "9223372036854775807",
    "log.message.timestamp.after.max.ms": "3600000",
    "compression.type": "producer",
    "unclean.leader.election.enable": "false",
    "log.flush.offset.checkpoint.interval.ms": "60000",
    "replica.high.watermark.checkpoint.interval.ms": "5000",
    "producer.id.expiration.ms": "86400000",
    "socket.request.max.bytes": "104857600",
    "queued.max.requests": "500",
    "connections.max.idle.ms": "600000",
    "fetch.max.bytes": "57671680",
    "max.incremental.fetch.session.cache.slots": "1000",
    "max.request.partition.size.limit": "2000",
    "num.network.threads": "3",
    "num.io.threads": "8",
    "socket.send.buffer.bytes": "102400",
    "socket.receive.buffer.bytes": "102400",
    "num.recovery.threads.per.data.dir": "2",
    "offsets.topic.num.partitions": "50",
    "offsets.topic.replication.factor": "3",
    "offsets.topic.segment.bytes": "104857600",
    "offsets.retention.minutes": "10080",
    "offsets.retention.check.interval.ms": "600000",
    "offset.metadata.max.bytes": "4096",
    "group.initial.rebalance.delay.ms": "3000",
    "group.min.session.timeout.ms": "6000",
    "group.max.session.timeout.ms": "1800000",
    "group.max.size": "2147483647",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "broker.heartbeat.interval.ms": "2000",
    "broker.session.timeout.ms": "9000",
}
# Topic settings, each with the broker setting that supplies its default.
TOPIC_NAMES = {
    "cleanup.policy": "log.cleanup.policy",
    "compression.type": "compression.type",
    "file.delete.delay.ms": "log.segment.delete.delay.ms",
    "flush.messages": "log.flush.interval.messages",
    "flush.ms": "log.flush.interval.ms",
    "index.interval.bytes": "log.index.interval.bytes",
    "max.message.bytes": "message.max.bytes",
    "message.timestamp.after.max.ms": "log.message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms": "log.message.timestamp.before.max.ms",
    "message.timestamp.type": "log.message.timestamp.type",
    "min.insync.replicas": "min.insync.replicas",
    "retention.bytes": "log.retention.bytes",
    "retention.ms": "log.retention.ms",
    "segment.bytes": "log.segment.bytes",
    "segment.index.bytes": "log.index.size.max.bytes",
    "segment.ms": "log.roll.ms",
    "unclean.leader.election.enable": "unclean.leader.election.enable",
}


@pytest.mark.parametrize("name", KAFKA_DEFAULTS)
def test_defaults_match_apache_kafka(name: str) -> None:
    assert BY_NAME[name].render(BY_NAME[name].default) == KAFKA_DEFAULTS[name]


@pytest.mark.parametrize("name", ["log.roll.ms", "log.retention.ms", "log.retention.minutes"])
def test_setting_whose_default_is_given_in_a_larger_unit_is_null(name: str) -> None:
    assert BY_NAME[name].default is None


def test_topic_settings_map_to_the_same_broker_settings_as_in_kafka() -> None:
    assert {name: TOPIC_SETTINGS[name].name for name in TOPIC_NAMES} == TOPIC_NAMES


@pytest.mark.ci
@pytest.mark.parametrize("setting", BROKER_SETTINGS, ids=lambda setting: setting.name)
def test_every_setting_has_a_valid_name_type_default_and_doc(setting: object) -> None:
    """The default must also survive being rendered and parsed again."""
    from tinykraft.config.setting import Setting

    assert isinstance(setting, Setting)
    assert setting.type in {"boolean", "int", "long", "double", "string", "list", "password"}
    assert setting.doc.endswith(".")
    assert re.fullmatch(r"[a-z]+(\.[a-z0-9]+)*", setting.name)
    if setting.default is None:
        assert BY_NAME[setting.coarser].unit_ms >= setting.unit_ms
    elif setting.type == "password":
        assert setting.parse("") == setting.default
    elif setting.name != "node.id":  # it has no default
        assert setting.parse(setting.render(setting.default)) == setting.default


def test_names_are_unique() -> None:
    assert len(BY_NAME) == len(BROKER_SETTINGS)


@pytest.mark.parametrize(
    ("name", "text", "allowed"),
    [
        ("num.partitions", "zero", "a whole number from 1 to 2147483647"),
        ("num.partitions", "0", "a whole number from 1 to 2147483647"),
        ("num.partitions", "", "a whole number"),
        ("num.partitions", "1.5", "a whole number"),
        ("num.partitions", "2147483648", "a whole number"),
        ("log.retention.ms", "-2", "a whole number from -1 to 9223372036854775807"),
        ("log.retention.ms", "9223372036854775808", "a whole number"),
        ("auto.create.topics.enable", "yes", "true or false"),
        ("auto.create.topics.enable", "", "true or false"),
        ("log.message.timestamp.type", "createtime", "CreateTime or LogAppendTime"),
        ("log.cleanup.policy", "delete,shrink", "a list of delete, compact"),
        ("process.roles", "broker,observer", "a list of broker, controller"),
        ("log.cleaner.min.cleanable.ratio", "1.1", "a number from 0 to 1"),
        ("log.cleaner.min.cleanable.ratio", "half", "a number from 0 to 1"),
        ("compression.type", "zip", "producer"),
        ("compression.gzip.level", "0", "one of -1, 1, 2"),
        ("compression.zstd.level", "23", "a whole number from -131072 to 22"),
    ],
)
def test_a_bad_value_names_key_value_and_what_is_allowed(name: str, text: str, allowed: str) -> None:
    with pytest.raises(ConfigError) as caught:
        find(name).parse(text)
    assert str(caught.value).startswith(f"{name}={text} is not allowed: it takes {allowed}")


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("num.partitions", " 12 ", 12),
        ("log.retention.ms", "-1", -1),
        ("auto.create.topics.enable", "TRUE", True),
        ("auto.create.topics.enable", "false", False),
        ("log.cleanup.policy", " compact , delete ", ("compact", "delete")),
        ("log.cleaner.min.cleanable.ratio", "0.25", 0.25),
        ("log.dirs", "/a, /b", ("/a", "/b")),
        ("log.dirs", "", ()),
        ("broker.rack", " r1 ", "r1"),
    ],
)
def test_valid_values_are_parsed(name: str, text: str, value: object) -> None:
    assert find(name).parse(text) == value


def test_unknown_name_is_rejected_with_a_suggestion() -> None:
    with pytest.raises(ConfigError, match=r"log\.retention\.msec is not a .*; did you mean log\.retention\.ms\?"):
        find("log.retention.msec")
    with pytest.raises(ConfigError, match=r"Unknown topic config name: retention\.m; did you mean retention\.ms\?"):
        find_topic("retention.m")
    with pytest.raises(ConfigError, match=r"^zzz is not a setting of this broker$"):
        find("zzz")


def test_a_bad_topic_value_names_the_topics_key() -> None:
    with pytest.raises(ConfigError, match=r"^max\.message\.bytes=-1 is not allowed: it takes a whole number from 0"):
        parse_topic("max.message.bytes", "-1")
    assert parse_topic("unclean.leader.election.enable", " True") is True
    assert parse_topic("retention.ms", "5") == 5


def test_a_topic_may_ask_for_preallocation_as_on_kafka() -> None:
    assert parse_topic("preallocate", "true") is True


@pytest.mark.parametrize(("name", "default", "text"), [("remote.storage.enable", "false", "true")])
def test_unsupported_topic_value_is_rejected_by_name(name: str, default: str, text: str) -> None:
    assert len(TOPIC_SETTINGS) == 33, "Kafka 4.3 has 33 topic settings"
    assert parse_topic(name, default) == find_topic(name).default
    with pytest.raises(ConfigError, match=rf"^{re.escape(f'{name}={text}')} is not supported yet: "):
        parse_topic(name, text)


SOURCES = Path(config.__file__).parents[1]


@pytest.mark.full
def test_every_setting_is_used_or_listed_in_the_manual_as_without_effect() -> None:
    """Searches the source for each name: a setting that is never read must have a reason in the manual's table."""
    # These files only list settings, so a name in them does not count as being read.
    tables = [
        SOURCES / "config" / name for name in ("definitions.py", "group_definitions.py", "groups.py", "later.py", "security.py")
    ]
    tables += [SOURCES / "config" / name for name in ("dynamic.py", "entries.py", "unknown.py")]
    wire = Path(tinykraft_wire.__file__).parent
    tables.append(wire / "client/client_file.py")  # librdkafka has settings of the same names
    tables.append(SOURCES / "cli/client/throttles.py")  # it sets them, also on Apache Kafka
    elsewhere = [path for root in (SOURCES, wire / "tls", wire / "client") for path in root.rglob("*.py") if path not in tables]
    text = "\n".join(path.read_text(encoding="utf-8") for path in elsewhere)
    # Appearing in the shipped defaults does not count as being read.
    text = _without_annotations(re.sub(r"SHIPPED = \{.*?\n\}", "", text, flags=re.DOTALL))
    manual = (SOURCES.parents[2] / "docs/broker.md").read_text(encoding="utf-8")
    table = manual.partition("### Settings without effect")[2].partition("###")[0]
    # The manual's rows have the form | `name` | reason |.
    listed = dict(re.findall(r"^\| `(.+?)` \| (.+?) \|$", table, flags=re.MULTILINE))
    assert listed == {setting.name: setting.without_effect for setting in BROKER_SETTINGS if setting.without_effect}
    for setting in BROKER_SETTINGS:
        names = {setting.name, attribute(setting.name)} | ({attribute(setting.topic)} if setting.topic else set())
        if setting.name in BOUNDED:  # Groups may override it, so the code may read it without its prefix.
            names |= {setting.name.removeprefix("group."), setting.name.split(".", 2)[2]}
        # Find the name after a quote, dot or underscore. A lookbehind after the name is much faster than a leading class.
        is_read = any(re.search(rf"{name}\b(?<=[\"._]{name})", text) for name in map(re.escape, names))
        is_read |= any(other.coarser == setting.name for other in BROKER_SETTINGS)
        is_read |= any(setting.name in bound_names(name) for name in BOUNDED)
        # Callback handler settings only accept the names of built-in classes.
        is_read |= setting.name.endswith(".callback.handler.class")
        assert is_read == (not setting.without_effect), setting.name


def _without_annotations(text: str) -> str:
    """Remove attribute declarations, which do not count as reading a setting."""
    return re.sub(r"^    \w+: .*$", "", text, flags=re.MULTILINE)


def test_throttled_replicas_are_a_wildcard_or_pairs():
    name = "leader.replication.throttled.replicas"
    assert [parse_topic(name, text) for text in ("", "*", "0:1, 10:2")] == [(), ("*",), ("0:1", "10:2")]
    for text in ("1", "0:1,*", "a:b", "0:-1"):
        with pytest.raises(ConfigError, match="alone, or a list of partition:broker"):
            parse_topic(name, text)
