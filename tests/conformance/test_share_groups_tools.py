"""Compares `tinykraft share-groups` with Kafka's tool on both brokers, and checks the share group records on disk.

`ours` and `theirs` run our tool and Kafka's, and `both` asserts that they print the same lines and returns them. `Group` sends
raw requests about a share group, and its `beat` is a member's heartbeat. `dumped` returns the output of Kafka's dump-log tool,
and `records` parses it into (key, value) pairs.
"""

import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft.testing.topics import create_topic

from .conftest import OVERRIDES, Target
from .dump_log import dump_log_problems
from .raw import Raw
from .sharing import ACCEPT, RELEASE, Member, Queue
from .test_cli import Done, MakeTopic, both, ours, output, theirs
from .test_share_groups_raw import Group
from .test_transactions_on_disk import dumped, records

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
TOOL = "share-groups"


def start_consuming(target: Target, topic: str, stack: ExitStack) -> tuple[Group, Member]:
    """Produce ten records. A member accepts offsets 0 to 2 and 5, releases 3 and 4, and keeps holding the rest."""
    group = Group(target, stack.enter_context(Raw(target)))
    member = Queue(target, group.name, topic, stack).produce(10).join()
    assert member.take() == [(0, 9, 1)]
    for acks in (((0, 2, ACCEPT),), ((3, 4, RELEASE), (5, 5, ACCEPT))):
        assert member.acknowledge(*acks) == "NONE"
    group.epochs[member.member_id] = group.describe().members[0].member_epoch
    return group, member


@pytest.mark.soak
def test_both_tools_list_and_describe_a_share_group_alike(target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic()
    with ExitStack() as stack:
        group, member = start_consuming(target, topic, stack)
        name = group.name

        def describe(*options: str) -> list[str]:
            # The tools may take longer than the session timeout, so a heartbeat keeps the member in the group.
            group.beat(member.member_id)
            return both(TOOL, target, "--describe", "--group", name, *options)

        # The start offset is 3, and of the offsets 3 to 9 only 5 is accepted, so the lag is 6.
        assert describe() == ["GROUP TOPIC PARTITION START-OFFSET LAG", f"{name} {topic} 0 3 6"]
        assert describe("--offsets", "--verbose")[1] == f"{name} {topic} 0 0 3 6"
        assert describe("--members")[1] == f"{name} {member.member_id} /127.0.0.1 raw 1 {topic}:0"
        assert "MEMBER-EPOCH" in describe("--members", "--verbose")[0]
        assert describe("--state")[1].endswith("(1) Stable 1")
        assert "GROUP-EPOCH ASSIGNMENT-EPOCH" in describe("--state", "--verbose")[0]
        assert f"{name} Stable" in both(TOOL, target, "--list", "--state", "stable", about=name)
        assert name in both(TOOL, target, "--list", about=name)
        group.beat(member.member_id)
        assert f"{name} Share share" in both("groups", target, "--list", "--share", about=name)


@pytest.mark.parametrize("run", soak_after(1, [theirs, ours]))
def test_both_tools_reset_and_delete_share_group_offsets(target: Target, make_topic: MakeTopic, run: Callable[..., Done]) -> None:
    topic = make_topic()
    with ExitStack() as stack:
        group, member = start_consuming(target, topic, stack)
        name = group.name
        reset = ("--reset-offsets", "--group", name)
        assert run(TOOL, target, *reset, "--topic", topic, "--to-latest", "--execute").returncode == 1
        group.leave(member.member_id)
        # Each row has the options, the offset that the tool prints, and the group's start offset afterwards.
        for options, planned, start in (
            (("--topic", f"{topic}:0", "--to-latest", "--dry-run"), 10, 3),
            (("--topic", topic, "--to-latest", "--execute"), 10, 10),
            (("--all-topics", "--to-datetime", "1970-01-01T00:00:00.500", "--execute"), 0, 0),
        ):
            assert output(run(TOOL, target, *reset, *options))[1:] == [f"{name} {topic} 0 {planned}"]
            assert group.offsets()[topic, 0][1] == start
        deleted = output(run(TOOL, target, "--delete-offsets", "--group", name, "--topic", topic))
        assert deleted == ["TOPIC STATUS", f"{topic} Successful"]
        assert output(run(TOOL, target, "--describe", "--group", name)) == [f"Share group '{name}' has no offset information."]
        deleted = output(run(TOOL, target, "--delete", "--group", name))
        assert deleted == [f"Deletion of requested share groups ('{name}') was successful."]


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def data(request: pytest.FixtureRequest, kafka_jars: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Yield the data directory of a stopped broker, on which a share group consumed ten records and was then deleted."""

    def fill(bootstrap_servers: str) -> None:
        with ExitStack() as stack:
            group, member = start_consuming(Target("", bootstrap_servers), create_topic(bootstrap_servers, "tasks", 1, {}), stack)
            assert member.acknowledge((6, 9, ACCEPT)) == "NONE"
            group.leave(member.member_id)
            assert group.delete() == "NONE"

    home = tmp_path_factory.mktemp("share-groups")
    settings = OVERRIDES | {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
    if request.param == "ours":
        with BrokerProcess(overrides=settings, directory=home) as broker:
            fill(broker.bootstrap_servers)
        yield broker.data
    else:
        with ApacheKafka(overrides=settings) as kafka:
            fill(kafka.bootstrap_servers)
            kafka.stop()
            yield kafka.data_directory()
    shutil.rmtree(home)


@pytest.mark.full
def test_data_directory_passes_dump_log(data: Path) -> None:
    assert dump_log_problems(data) == []


@pytest.mark.full
def test_share_state_topic_has_the_expected_records(data: Path) -> None:
    text = dumped(data, "__share_group_state-0/*.log", "--share-group-state-decoder")
    # Record type 0 is a snapshot, and 1 an update.
    (first_key, snapshot), *updates = records(text)
    assert (first_key["type"], first_key["data"]["groupId"], snapshot["data"]["startOffset"]) == ("0", "shared-1", -1)
    assert {key["type"] for key, _ in updates} == {"1"}
    batches = [tuple(batch.values()) for _, update in updates for batch in update["data"]["stateBatches"]]
    # A batch is (first offset, last offset, state, delivery count). State 0 is available, and 2 acknowledged.
    assert batches == [(0, 2, 2, 1), (3, 4, 0, 1), (5, 5, 2, 1), (6, 9, 2, 1)]
    assert (updates[-1][1]["data"]["startOffset"], updates[-1][1]["data"]["deliveryCompleteCount"]) == (3, 5)
    assert text.count("valueSize: -1") == 1  # The tombstone of the deleted group.


def test_offsets_topic_has_the_expected_share_group_records(data: Path) -> None:
    """The record types are: 10 member, 11 group, 12 target assignment epoch, 13 a member's target assignment, 14 its current
    assignment, and 15 the topics whose share state is initialized or deleted.
    """
    text = dumped(data, "__consumer_offsets-0/*.log", "--offsets-decoder")
    written = [(int(key["type"]), value["data"]) for key, value in records(text)]
    assert {kind for kind, _ in written} == set(range(10, 16))
    stages = [[name for name, topics in value.items() if topics] for kind, value in written if kind == 15]
    assert stages[:3] == [["initializingTopics"], ["initializedTopics"], ["deletingTopics"]]
    tombstones = [int(line.partition('"type":"')[2][:2]) for line in text.splitlines() if "valueSize: -1" in line]
    assert tombstones == [14, 13, 10, 12, 15, 11]
