"""Runs Kafka's own command line tools, unmodified, against tinykraft and Apache Kafka, and checks what they print.

The last test checks the commands whose output is identical for both brokers once ids and ports are masked.

`ours` and `apache_kafka` are those two brokers. `Member` is a confluent-kafka consumer in a group, `send` produces values, and
`eventually` waits for a condition.
"""

import re
import subprocess
from collections.abc import Callable

import pytest
from peers.apache_kafka import tool

from .conftest import Target
from .test_confluent_kafka import Member, eventually, poll_until, send

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
MakeTopic = Callable[..., str]


def run(name: str, target: Target, *arguments: str, stdin: str = "") -> str:
    """Run a tool and return its standard output. If the tool fails, the test fails with all of its output."""
    done = run_unchecked(name, target, *arguments, stdin=stdin)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_unchecked(name: str, target: Target, *arguments: str, stdin: str = "") -> "subprocess.CompletedProcess[str]":
    return tool(name, "--bootstrap-server", target.bootstrap_servers, *arguments, stdin=stdin)


def table(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines() if line.strip()]


def test_topics_tool_creates_alters_and_deletes_a_topic(target: Target) -> None:
    name = target.fresh("tool-topic")
    assert f"Created topic {name}." in run(
        "topics", target, "--create", "--topic", name, "--partitions", "3", "--config", "retention.ms=86400000"
    )
    assert name in run("topics", target, "--list").split()
    described = run("topics", target, "--describe", "--topic", name)
    assert re.search(r"PartitionCount: 3\s+ReplicationFactor: 1\s+Configs: .*retention\.ms=86400000", described)
    assert len(re.findall(r"Leader: 1\s+Replicas: 1\s+Isr: 1", described)) == 3
    run("topics", target, "--alter", "--topic", name, "--partitions", "4")
    assert "PartitionCount: 4" in run("topics", target, "--describe", "--topic", name)
    again = run_unchecked("topics", target, "--create", "--topic", name)
    assert again.returncode != 0
    assert f"Topic '{name}' already exists." in again.stdout + again.stderr
    run("topics", target, "--delete", "--topic", name)
    eventually(lambda: name not in run("topics", target, "--list").split())
    absent = run_unchecked("topics", target, "--describe", "--topic", name)
    assert absent.returncode != 0
    assert "does not exist as expected" in absent.stdout + absent.stderr


def test_topics_tool_reports_no_under_replicated_or_unavailable_partitions(target: Target, make_topic: MakeTopic) -> None:
    make_topic()
    assert run("topics", target, "--describe", "--under-replicated-partitions").strip() == ""
    assert run("topics", target, "--describe", "--unavailable-partitions").strip() == ""


def test_console_consumer_reads_what_the_console_producer_wrote(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic()
    lines = "a:하나\nb:two\nc:셋\n"  # Korean for "one" and "three".
    reader = ("--reader-property", "parse.key=true", "--reader-property", "key.separator=:")
    run("console-producer", target, "--topic", topic, *reader, "--compression-codec", "zstd", stdin=lines)
    shown = ("--formatter-property", "print.key=true", "--formatter-property", "print.offset=true")
    consumed = run("console-consumer", target, "--topic", topic, "--from-beginning", "--max-messages", "3", *shown)
    assert consumed.splitlines() == ["Offset:0\ta\t하나", "Offset:1\tb\ttwo", "Offset:2\tc\t셋"]


def test_console_consumer_in_a_group_commits_its_offsets(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(2), target.fresh("console-group")
    send(target, topic, [b"%d" % number for number in range(20)])
    run("console-consumer", target, "--topic", topic, "--from-beginning", "--group", group, "--max-messages", "20")
    described = run("consumer-groups", target, "--describe", "--group", group)
    # The columns are GROUP, TOPIC, PARTITION, CURRENT-OFFSET, LOG-END-OFFSET and LAG. All records are in one partition.
    rows = [row for row in table(described) if row[0] == group]
    assert {(row[1], row[3], row[5]) for row in rows if row[3] == row[4] != "0"} <= {(topic, "20", "0")}
    assert sum(int(row[3]) for row in rows) == 20
    assert "has no active members" in run_unchecked("consumer-groups", target, "--describe", "--group", group).stderr


def test_consumer_groups_tool_describes_members_and_state(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(2), target.fresh("described")
    member = Member(target, group, topic, **{"client.id": "seen"})
    poll_until([member], lambda: member.assignment() == {0, 1})
    members = [
        row for row in table(run("consumer-groups", target, "--describe", "--group", group, "--members")) if row[0] == group
    ]
    assert [(row[3], row[4]) for row in members] == [("seen", "2")]  # The client id and the number of partitions.
    state = run("consumer-groups", target, "--describe", "--group", group, "--state")
    assert "Stable" in state
    assert "range" in state
    assert [group, "Stable"] in [row[:2] for row in table(run("consumer-groups", target, "--list", "--state"))]
    member.consumer.close()


def test_consumer_groups_tool_resets_offsets_and_deletes_a_group(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(), target.fresh("reset")
    send(target, topic, [b"x"] * 10)
    to = ("--reset-offsets", "--group", group, "--topic", topic)
    for how, expected in (
        (("--to-earliest",), "0"),
        (("--to-latest",), "10"),
        (("--to-offset", "4"), "4"),
        (("--shift-by", "-1"), "3"),
    ):
        rows = table(run("consumer-groups", target, *to, *how, "--execute"))
        assert [row[-1] for row in rows if row[0] == group] == [expected], how
    assert group in run("consumer-groups", target, "--list").split()
    assert "successful" in run("consumer-groups", target, "--delete", "--group", group)
    assert group not in run("consumer-groups", target, "--list").split()


def test_groups_tool_lists_a_classic_group(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(), target.fresh("listed")
    member = Member(target, group, topic)
    poll_until([member], lambda: member.assignment() == {0})
    assert [group, "Classic", "consumer"] in [row[:3] for row in table(run("groups", target, "--list"))]
    member.consumer.close()


def test_get_offsets_tool_prints_latest_earliest_and_max_timestamp_offsets(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic()
    send(target, topic, [b"x"] * 6)
    for time, expected in (("-1", 6), ("-2", 0), ("-3", 5)):  # Latest, earliest, and maximum timestamp.
        found = run("get-offsets", target, "--topic", topic, "--time", time).strip()
        name, partition, offset = found.split(":")
        assert (name, partition) == (topic, "0")
        # -3, the newest timestamp: any record of the newest millisecond.
        assert int(offset) == expected or (time == "-3" and 0 <= int(offset) <= 5)


def test_configs_tool_alters_and_describes_topic_settings(target: Target, make_topic: MakeTopic) -> None:
    entity = ("--entity-type", "topics", "--entity-name", make_topic())
    assert "Completed updating config" in run("configs", target, "--alter", *entity, "--add-config", "retention.ms=1234567")
    eventually(lambda: "retention.ms=1234567" in run("configs", target, "--describe", *entity))
    every = run("configs", target, "--describe", "--all", *entity)
    assert re.search(r"segment\.bytes=1073741824 sensitive=false", every)
    assert re.search(r"retention\.ms=1234567 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention\.ms=1234567", every)
    run("configs", target, "--alter", *entity, "--delete-config", "retention.ms")
    eventually(lambda: "retention.ms=1234567" not in run("configs", target, "--describe", *entity))
    bad = run_unchecked("configs", target, "--alter", *entity, "--add-config", "no.such.config=1")
    assert "no.such.config" in bad.stdout + bad.stderr
    assert "InvalidConfigurationException" in bad.stdout + bad.stderr


def test_configs_tool_alters_and_describes_broker_settings(target: Target) -> None:
    single = ("--entity-type", "brokers", "--entity-name", "1")
    assert "log.retention.ms" in run("configs", target, "--describe", "--all", *single)
    default = ("--entity-type", "brokers", "--entity-default")
    assert "Completed updating" in run("configs", target, "--alter", *default, "--add-config", "log.retention.ms=7654321")
    eventually(lambda: "log.retention.ms=7654321" in run("configs", target, "--describe", *default))
    run("configs", target, "--alter", *default, "--delete-config", "log.retention.ms")
    run("configs", target, "--alter", *single, "--add-config", "log.cleaner.backoff.ms=14000")
    eventually(lambda: "DYNAMIC_BROKER_CONFIG:log.cleaner.backoff.ms=14000" in run("configs", target, "--describe", *single))
    run("configs", target, "--alter", *single, "--delete-config", "log.cleaner.backoff.ms")
    refused = run_unchecked("configs", target, "--alter", *single, "--add-config", "log.dirs=/elsewhere")
    assert refused.returncode != 0 or "Exception" in refused.stdout + refused.stderr


def test_log_dirs_tool_reports_partition_sizes(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    send(target, topic, [b"x" * 1000] * 3)
    described = run("log-dirs", target, "--describe", "--topic-list", topic)
    assert f'"partition":"{topic}-0"' in described
    assert '"error":null' in described
    assert max(int(size) for size in re.findall(r'"size":(\d+)', described)) > 1000


def test_broker_api_versions_tool_prints_the_version_ranges(target: Target) -> None:
    shown = run("broker-api-versions", target)
    assert re.search(r"Produce\(0\): 0 to 13 \[usable: 13\]", shown)
    assert re.search(r"Fetch\(1\): 4 to 18 \[usable: 18\]", shown)
    assert re.search(r"DescribeLogDirs\(35\): 1 to 5", shown)


def test_metadata_quorum_tool_names_the_leader_and_voters(target: Target) -> None:
    status = run("metadata-quorum", target, "describe", "--status")
    assert re.search(r"LeaderId:\s+1\b", status)
    assert re.search(r"CurrentVoters:\s+\[.*\"id\": 1", status)
    replication = run("metadata-quorum", target, "describe", "--replication")
    rows = [row for row in table(replication) if row[0] == "1"]
    assert [row[-1] for row in rows] == ["Leader"]


MASKS = (
    (re.compile(r"TopicId: \S+"), "TopicId: ID"),
    (re.compile(r"ClusterId: +\S+"), "ClusterId: ID"),
    (re.compile(r"127\.0\.0\.1:\d+"), "ADDRESS"),
)


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("topics", ("--describe", "--topic", "same")),
        ("get-offsets", ("--topic", "same", "--time", "-1")),
        ("consumer-groups", ("--describe", "--group", "same-group")),
        ("configs", ("--describe", "--entity-type", "topics", "--entity-name", "same")),
        ("configs", ("--describe", "--all", "--entity-type", "topics", "--entity-name", "same")),
    ],
    ids=["topics", "get-offsets", "consumer-groups", "configs", "configs-all"],
)
def test_tool_output_is_identical_for_both_brokers(
    ours: Target, apache_kafka: Target, name: str, arguments: tuple[str, ...]
) -> None:
    outputs = []
    for target in (ours, apache_kafka):
        prepare_same(target)
        text = run(name, target, *arguments)
        for pattern, replacement in MASKS:
            text = pattern.sub(replacement, text)
        outputs.append(sorted(line.strip() for line in text.splitlines() if line.strip()))
    assert outputs[0] == outputs[1]


def prepare_same(target: Target) -> None:
    """Create the topic "same" and the group "same-group" on this broker, unless an earlier test has."""
    if "same" in run("topics", target, "--list").split():
        return
    run("topics", target, "--create", "--topic", "same", "--partitions", "2", "--config", "retention.ms=3600000")
    run("consumer-groups", target, "--reset-offsets", "--group", "same-group", "--topic", "same", "--to-latest", "--execute")
