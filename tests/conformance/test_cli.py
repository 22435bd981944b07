"""Compares tinykraft's command line tools with Kafka's: each command runs through both, against both brokers.

Output is compared line by line, ignoring repeated blanks and empty lines. Records that one tool writes are read with the other.

From `test_confluent_kafka`: `send` produces records with one key, `Member` is a group consumer that `poll_until` polls, and
`eventually` waits for a condition.
"""

import io
import json
import re
import subprocess
import sys
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import pytest
from peers.apache_kafka import tool
from tinykraft.cli import main as cli

from .conftest import Target
from .consumer_members import Group, fresh_group  # noqa: F401 - the fixture group
from .test_confluent_kafka import Member, eventually, poll_until, send
from .test_groups_raw import commit_offsets

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
MakeTopic = Callable[..., str]
Done = subprocess.CompletedProcess[str]
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
EVERY_COLUMN = [
    argument
    for column in ("timestamp", "partition", "offset", "epoch", "headers", "key", "value")
    for argument in ("--formatter-property", f"print.{column}=true")
]


def ours(name: str, target: Target, *arguments: str, stdin: str = "") -> Done:
    """Run one of our tools, in this process if possible. Console clients need their own descriptors and signals."""
    words = [name, "--bootstrap-server", target.bootstrap_servers, *arguments]
    if name.startswith("console-"):
        command = [sys.executable, "-m", "tinykraft.cli.main", *words]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120, check=False)
    with redirect_stdout(io.StringIO()) as printed, redirect_stderr(io.StringIO()) as errors:
        status = cli.main(words)
    return subprocess.CompletedProcess(words, status, printed.getvalue(), errors.getvalue())


def theirs(name: str, target: Target, *arguments: str, stdin: str = "") -> Done:
    """Run Apache Kafka's tool of this name."""
    return tool(name, "--bootstrap-server", target.bootstrap_servers, *arguments, stdin=stdin)


def lines(text: str) -> list[str]:
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def output(done: Done) -> list[str]:
    """Assert that the tool succeeded, and return its normalized lines."""
    assert done.returncode == 0, done.stdout + done.stderr
    return lines(done.stdout)


def both(name: str, target: Target, *arguments: str, about: str = "") -> list[str]:
    """Assert that both tools print the same lines containing `about`, and return them. Kafka's order of lines is arbitrary."""
    mine, other = ([line for line in output(run(name, target, *arguments)) if about in line] for run in (ours, theirs))
    assert sorted(mine) == sorted(other)
    return mine


@pytest.mark.full
def test_topics_tool_matches_kafkas(target: Target) -> None:
    name = target.fresh("cli-topic")
    create = ("--create", "--topic", name, "--partitions", "3", "--config", "retention.ms=86400000")
    assert output(ours("topics", target, *create)) == [f"Created topic {name}."]
    assert name in both("topics", target, "--list")
    assert both("topics", target, "--list", "--topic", f"{name[:-1]}.*|{name}")[-1].startswith("cli-topic")
    described = both("topics", target, "--describe", "--topic", name)
    assert "retention.ms=86400000" in described[0]
    assert len(described) == 4
    topic_id = re.search(r"TopicId: (\S+)", described[0])
    assert topic_id is not None
    # Kafka's tool asks for ids by another API, which does not know eligible leader replicas.
    assert output(ours("topics", target, "--describe", "--topic-id", topic_id[1])) == described
    assert both("topics", target, "--describe", "--topic", name, "--topics-with-overrides") == described[:1]
    assert both("topics", target, "--describe", "--topic", name, "--at-min-isr-partitions") == described[1:]
    for report in ("--under-replicated-partitions", "--unavailable-partitions", "--under-min-isr-partitions"):
        assert both("topics", target, "--describe", report) == []
    output(ours("topics", target, "--alter", "--topic", name, "--partitions", "4"))
    eventually(lambda: "PartitionCount: 4" in both("topics", target, "--describe", "--topic", name)[0])
    output(ours("topics", target, "--create", "--topic", name, "--if-not-exists"))
    again = ours("topics", target, "--create", "--topic", name)
    assert (again.returncode, again.stdout) == (1, "")
    assert f"Topic '{name}' already exists." in again.stderr
    output(ours("topics", target, "--delete", "--topic", name))
    eventually(lambda: name not in both("topics", target, "--list"))
    assert f"Topic '{name}' does not exist as expected" in ours("topics", target, "--describe", "--topic", name).stderr
    assert both("topics", target, "--describe", "--topic", name, "--if-exists") == []


@pytest.mark.full
def test_topics_tool_creates_a_topic_with_a_replica_assignment(target: Target) -> None:
    name = target.fresh("cli-assigned")
    output(ours("topics", target, "--create", "--topic", name, "--replica-assignment", "1,1"))
    assert "PartitionCount: 2" in both("topics", target, "--describe", "--topic", name)[0]


@pytest.mark.full
def test_get_offsets_tool_matches_kafkas(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(3)
    send(target, topic, [b"x"] * 20)
    for time in ("-1", "-2", "latest", "earliest", "0", "4102444800000"):  # The last is in the year 2100.
        both("get-offsets", target, "--topic", topic, "--time", time)
    assert len(both("get-offsets", target, "--topic", topic, "--partitions", "0,2")) == 2
    assert len(both("get-offsets", target, "--topic-partitions", f"{topic}:1-")) == 2
    assert len(both("get-offsets", target, "--topic-partitions", f"{topic}:-1,{topic}:2")) == 2
    both("get-offsets", target, "--exclude-internal-topics")
    nothing = ours("get-offsets", target, "--topic", "no-such-topic")
    assert nothing.returncode == theirs("get-offsets", target, "--topic", "no-such-topic").returncode == 1
    assert "Could not match any topic-partitions" in nothing.stderr


@pytest.mark.full
def test_delete_records_tool_matches_kafkas(target: Target, make_topic: MakeTopic, tmp_path: Path) -> None:
    topic, file = make_topic(), tmp_path / "offsets.json"
    send(target, topic, [b"x"] * 7)
    for offset, expected in ((3, "low_watermark: 3"), (8, "error: "), (-1, "low_watermark: 7")):
        file.write_text(json.dumps({"partitions": [{"topic": topic, "partition": 0, "offset": offset}], "version": 1}))
        mine, other = (output(run("delete-records", target, "--offset-json-file", str(file))) for run in (ours, theirs))
        # Kafka's tool also logs an error, and prints the name of its exception class.
        other = [line for line in other if " ERROR " not in line]
        assert mine[:2] == other[:2]
        assert mine[2].startswith(f"partition: {topic}-0 {expected}")
        assert other[2].replace("org.apache.kafka.common.errors.OffsetOutOfRangeException: ", "") == mine[2]


@pytest.mark.full
@pytest.mark.parametrize("codec", CODECS)
def test_kafkas_console_consumer_reads_what_our_producer_wrote(target: Target, make_topic: MakeTopic, codec: str) -> None:
    topic = make_topic()
    reader = ("--reader-property", "parse.key=true", "--reader-property", "key.separator=:")
    texts = "".join(f"k{number}:하나 {number}\n" for number in range(50))
    output(ours("console-producer", target, "--topic", topic, *reader, "--compression-codec", codec, stdin=texts))
    shown = ("--formatter-property", "print.key=true", "--formatter-property", "key.separator=:")
    consume = ("--topic", topic, "--from-beginning", "--max-messages", "50", *shown)
    assert output(theirs("console-consumer", target, *consume)) == lines(texts)
    assert output(ours("console-consumer", target, *consume)) == lines(texts)


@pytest.mark.full
@pytest.mark.parametrize("codec", CODECS)
def test_our_console_consumer_reads_what_kafkas_producer_wrote(target: Target, make_topic: MakeTopic, codec: str) -> None:
    topic = make_topic()
    texts = "".join(f"two {number} 둘\n" for number in range(50))
    output(theirs("console-producer", target, "--topic", topic, "--compression-codec", codec, stdin=texts))
    done = ours("console-consumer", target, "--topic", topic, "--from-beginning", "--max-messages", "50")
    assert output(done) == lines(texts)
    assert lines(done.stderr) == ["Processed a total of 50 messages"]


@pytest.mark.full
def test_console_tools_handle_keys_headers_and_nulls_like_kafkas(target: Target, make_topic: MakeTopic) -> None:
    """The same lines through both producers become the same records: keys choose the same partitions."""
    properties = ("parse.key=true", "parse.headers=true", "key.separator=|", "null.marker=NULL", "headers.separator=;")
    reader = [argument for setting in properties for argument in ("--reader-property", setting)]
    text = "".join(f"h:{number};i:NULL\tkey-{number}|value {number}\n" for number in range(30)) + "NULL\tNULL|\na:b\tk|NULL\n"
    shown = []
    for produce in (ours, theirs):
        topic = make_topic(3)
        output(produce("console-producer", target, "--topic", topic, *reader, stdin=text))
        # A record without a key goes to any partition, so it is left out when the topics are compared.
        consume = ("--topic", topic, "--from-beginning", "--max-messages", "32", *EVERY_COLUMN)
        found = both("console-consumer", target, *consume)
        keyed = [re.sub(r"CreateTime:\d+|Offset:\d+", "", line) for line in found if "NO_HEADERS" not in line]
        shown.append(sorted(keyed))
    assert len(shown[0]) == 31
    assert shown[0] == shown[1]


@pytest.mark.full
def test_console_consumer_reads_one_partition_from_an_offset(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    texts = "".join(f"same:{number}\n" for number in range(10))
    reader = ("--reader-property", "parse.key=true", "--reader-property", "key.separator=:")
    output(ours("console-producer", target, "--topic", topic, *reader, stdin=texts))
    ends = dict(line.split(":")[1:] for line in both("get-offsets", target, "--topic", topic))
    (partition,) = [index for index, end in ends.items() if end == "10"]
    consume = ("--topic", topic, "--partition", partition)
    found = both("console-consumer", target, *consume, "--offset", "4", "--max-messages", "6", *EVERY_COLUMN)
    assert [line.split()[-1] for line in found] == ["4", "5", "6", "7", "8", "9"]
    assert both("console-consumer", target, *consume, "--offset", "earliest", "--max-messages", "2") == ["0", "1"]
    # Without records both exit with 0 and print no record. Kafka's tool prints its timeout error on standard output.
    assert output(ours("console-consumer", target, *consume, "--timeout-ms", "1000")) == []
    assert not any(line.isdigit() for line in output(theirs("console-consumer", target, *consume, "--timeout-ms", "1000")))


@pytest.mark.full
def test_our_console_consumer_and_kafkas_continue_from_each_others_commits(target: Target, make_topic: MakeTopic) -> None:
    """On exit, a console consumer commits exactly the records that it printed."""
    topic, group = make_topic(), target.fresh("cli-shared")
    send(target, topic, [b"%d" % number for number in range(12)])
    consume = ("--topic", topic, "--from-beginning", "--group", group, "--max-messages", "4")
    assert output(ours("console-consumer", target, *consume)) == ["0", "1", "2", "3"]
    assert output(theirs("console-consumer", target, *consume)) == ["4", "5", "6", "7"]
    assert output(ours("console-consumer", target, *consume)) == ["8", "9", "10", "11"]
    (row,) = [line.split() for line in both("consumer-groups", target, "--describe", "--group", group) if topic in line]
    assert row[3:6] == ["12", "12", "0"]  # Committed offset, log end offset and lag.


@pytest.mark.full
def test_consumer_groups_tool_describes_an_active_group_like_kafkas(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(3), target.fresh("cli-members")
    send(target, topic, [b"x"] * 9)
    static = {"client.id": "static-one", "group.instance.id": "instance-1"}
    members = [Member(target, group, topic, **{"client.id": "plain-one"}), Member(target, group, topic, **static)]
    poll_until(members, lambda: all(member.assignment() for member in members))
    describe = ("--describe", "--group", group)
    assert len(both("consumer-groups", target, *describe)) == 4
    assert len(both("consumer-groups", target, *describe, "--verbose")) == 4
    assert "instance-1" in " ".join(both("consumer-groups", target, *describe, "--members"))
    assert len(both("consumer-groups", target, *describe, "--members", "--verbose")) == 3
    assert "Stable" in both("consumer-groups", target, *describe, "--state")[1]
    assert "Stable" in both("consumer-groups", target, *describe, "--state", "--verbose")[1]
    # Groups of other tests may come and go meanwhile.
    assert both("consumer-groups", target, "--list", "--state", about=group) == [f"{group} Stable"]
    typed = both("consumer-groups", target, "--list", "--state", "stable,empty", "--type", "classic", about=group)
    assert typed == [f"{group} Classic Stable"]
    assert both("consumer-groups", target, "--list", about=group) == [group]
    busy = ours("consumer-groups", target, "--reset-offsets", "--group", group, "--topic", topic, "--to-earliest", "--execute")
    assert busy.returncode == 1
    assert "the current state is Stable" in busy.stderr
    for member in members:
        member.consumer.close()


@pytest.mark.soak
def test_console_consumers_and_group_tools_support_the_consumer_protocol(target: Target, make_topic: MakeTopic) -> None:
    topic, name = make_topic(), target.fresh("cli-protocol")
    send(target, topic, [b"%d" % number for number in range(6)])
    consume = ("--topic", topic, "--from-beginning", "--group", name, "--max-messages", "2")
    for run, expected in ((ours, ["0", "1"]), (theirs, ["2", "3"]), (ours, ["4", "5"])):
        assert output(run("console-consumer", target, *consume, "--command-property", "group.protocol=CONSUMER")) == expected
    assert both("consumer-groups", target, "--list", "--state", "--type", about=f"{name} ") == [f"{name} Consumer Empty"]
    reset = ("--reset-offsets", "--group", name, "--all-topics", "--shift-by", "-2", "--execute")
    assert [output(run("consumer-groups", target, *reset))[1].split()[-1] for run in (ours, theirs)] == ["4", "2"]
    assert "Successful" in both("consumer-groups", target, "--delete-offsets", "--group", name, "--topic", topic)[-1]
    assert "successful" in output(ours("consumer-groups", target, "--delete", "--group", name))[0]


@pytest.mark.full
def test_group_tools_describe_a_group_with_members_of_both_protocols(target: Target, group: Group) -> None:
    """`group` makes scripted members with the client id "raw".

    The classic member has all four partitions when a member with the consumer protocol (KIP-848) joins, so the group stays in the
    middle of a rebalance.
    """
    classic, modern = group.classic(), group.modern("one")
    classic.lead()
    assert classic.commit(group.topic, 0) == "NONE"
    modern.join(server_assignor="range")
    describe = ("--describe", "--group", group.id)
    assert len(both("consumer-groups", target, *describe, "--verbose")) == 5
    # Assignor, state, group epoch, target assignment epoch, and number of members.
    assert both("consumer-groups", target, *describe, "--state", "--verbose")[1].endswith("range Reconciling 2 2 2")
    members = both("consumer-groups", target, *describe, "--members", "--verbose")
    # The columns: number of partitions, current epoch and assignment, target epoch and assignment, and "upgraded".
    assert sorted(line.split(" raw ")[1] for line in members[1:]) == [
        f"0 2 - 2 {group.topic}:0,1 true",
        f"4 1 {group.topic}:0,1,2,3 2 {group.topic}:2,3 false",
    ]
    name, listed = f"{group.id} ", [f"{group.id} Consumer consumer"]
    assert both("consumer-groups", target, "--list", "--type", "consumer", about=name) == [f"{name}Consumer"]
    for narrowing, expected in ((("--consumer",), listed), (("--share",), [])):
        assert both("groups", target, "--list", *narrowing, about=name) == expected
    assert both("consumer-groups", target, "--validate-regex", "a.*") == ["The regular expression `a.*` is valid."]


@pytest.mark.full
def test_consumer_groups_tool_resets_offsets_like_kafkas(target: Target, make_topic: MakeTopic, tmp_path: Path) -> None:
    topic, group = make_topic(2), target.fresh("cli-reset")
    send(target, topic, [b"x"] * 20)
    reset = ("--reset-offsets", "--group", group)
    to_latest = output(ours("consumer-groups", target, *reset, "--topic", topic, "--to-latest", "--execute"))
    assert len(to_latest) == 3
    for scenario in (
        ("--to-earliest",),
        ("--to-latest",),
        ("--to-current",),
        ("--to-offset", "3"),
        ("--to-offset", "1000"),
        ("--shift-by", "-2"),
        ("--shift-by", "7"),
        ("--to-datetime", "2020-01-01T00:00:00.000"),
        ("--to-datetime", "2099-01-01T09:00:00.000+09:00"),
        ("--by-duration", "P1DT2H3M4.5S"),
    ):
        both("consumer-groups", target, *reset, "--topic", f"{topic}:0,1", *scenario, "--dry-run")
    both("consumer-groups", target, *reset, "--all-topics", "--to-earliest", "--dry-run")
    plan = both("consumer-groups", target, *reset, "--topic", topic, "--to-offset", "2", "--dry-run", "--export")
    # All records have one key: the other partition is empty, and stays at 0.
    assert sorted(line.split(",")[2] for line in plan) == ["0", "2"]
    file = tmp_path / "plan.csv"
    file.write_text("\n".join(plan) + "\n")
    both("consumer-groups", target, *reset, "--from-file", str(file), "--dry-run")
    output(ours("consumer-groups", target, *reset, "--from-file", str(file), "--execute"))
    rows = [line.split() for line in both("consumer-groups", target, "--describe", "--group", group) if topic in line]
    assert [",".join((topic, row[2], row[3])) for row in rows] == plan
    assert len(both("consumer-groups", target, "--describe", "--group", group, "--members")) == 1


def test_consumer_groups_tool_takes_a_negative_offset_for_none(target: Target, make_topic: MakeTopic) -> None:
    topic, group = make_topic(5), target.fresh("cli-negative")
    commit_offsets(target, group, topic, [0, -1, -2, -1001, -(2**63)])
    describe = ("--describe", "--group", group, "--verbose")
    rows = [line.split()[2:7] for line in both("consumer-groups", target, *describe, about=topic)]
    # Partition, leader epoch, committed offset, log end offset and lag.
    assert rows == [["0", "0", "0", "0", "0"], *([str(index), "-", "-", "0", "-"] for index in range(1, 5))]
    reset = ("--reset-offsets", "--group", group, "--all-topics", "--dry-run")
    assert len(both("consumer-groups", target, *reset, "--to-earliest", about=topic)) == 5
    for run in (ours, theirs):
        shifted = run("consumer-groups", target, *reset, "--shift-by", "1")
        assert "there is no current committed offset" in shifted.stdout + shifted.stderr


def test_consumer_groups_tool_deletes_groups_and_offsets_like_kafkas(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    first, second = target.fresh("cli-delete"), target.fresh("cli-delete")
    for group in (first, second):
        output(ours("consumer-groups", target, "--reset-offsets", "--group", group, "--topic", topic, "--to-latest", "--execute"))
    mine = output(ours("consumer-groups", target, "--delete-offsets", "--group", first, "--topic", f"{topic}:0"))
    other = output(theirs("consumer-groups", target, "--delete-offsets", "--group", second, "--topic", f"{topic}:0"))
    assert mine == [line.replace(second, first) for line in other]
    assert len([line for line in both("consumer-groups", target, "--describe", "--group", first) if topic in line]) == 1
    deleted = output(ours("consumer-groups", target, "--delete", "--group", first))
    other = output(theirs("consumer-groups", target, "--delete", "--group", second))
    assert [line.replace(second, first) for line in other] == deleted
    absent = ours("consumer-groups", target, "--describe", "--group", first)
    assert absent.returncode == 1
    assert f"group '{first}' does not exist" in absent.stderr


def test_migrate_check_back_lists_the_features_that_block_a_migration(target: Target) -> None:
    """tinykraft has no such feature. A freshly formatted Apache Kafka has `streams.version`."""
    output(ours("migrate", target, "check"))
    back = ours("migrate", target, "check", "--back")
    to_disable = re.findall(r"--feature (\S+)=0", back.stdout)
    assert (back.returncode, to_disable) == ((0, []) if target.name == "ours" else (1, ["streams.version"]))


@pytest.mark.soak
def test_log_dirs_tool_matches_kafkas(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic(1)
    send(target, topic, [b"x"])
    assert f'"partition":"{topic}-0"' in both("log-dirs", target, "--describe", "--topic-list", topic)[-1]


@pytest.mark.soak
def test_producer_perf_test_and_share_consumer_match_kafkas(target: Target, make_topic: MakeTopic) -> None:
    found = []
    for run in (ours, theirs):
        topic, group = make_topic(1), target.fresh("cli-workers")
        earliest = ("--add-config", "share.auto.offset.reset=earliest")
        output(ours("configs", target, "--alter", "--entity-type", "groups", "--entity-name", group, *earliest))
        one_record = f"--topic {topic} --num-records 1 --payload-monotonic --throughput -1 --transactional-id {group}"
        summary = output(run("producer-perf-test", target, *one_record.split()))[-1]
        work = f"--topic {topic} --group {group} --max-messages 1 --formatter-property print.delivery=true".split()
        read = [output(run("console-share-consumer", target, *work, *outcome)) for outcome in (["--release"], [])]
        found.append((re.sub(r"\d", "0", re.sub(r" \d+", " 0", summary)), read))  # Only the number of decimals is kept.
    assert found[0] == found[1] and found[0][1] == [["Delivery:1 0"], ["Delivery:2 0"]]
