"""Checks with Kafka's dump-log that both brokers write the same records when a group is upgraded (KIP-848) and downgraded.

The brokers are tinykraft ("ours") and Apache Kafka. An upgrade converts a classic group to the consumer protocol. `mixed(group)`
does that by adding a "modern" member to a classic one; `confirm` and `beat` send its heartbeats, and epoch -1 leaves. `dumped`
returns dump-log's output, and `dump_log_problems` validates a data directory.

The record types in __consumer_offsets are: 2 classic group, 3 consumer group (its epoch), 4 partition metadata, 5 member, 6
target assignment epoch, 7 a member's target assignment, 8 a member's current assignment, 16 resolved regular expression.
"""

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft.testing.topics import create_topic
from waiting import wait_until

from .conftest import OVERRIDES, Target
from .consumer_members import PARTITIONS, Group, ready_group
from .dump_log import dump_log_problems
from .test_conversion_raw import mixed
from .test_transactions_on_disk import dumped

pytestmark = pytest.mark.usefixtures("kafka_jars")
SETTINGS = OVERRIDES | {"offsets.topic.num.partitions": "1"}
# The JSON key and value of a record in dump-log's output. A tombstone has no JSON value.
RECORD = re.compile(r" key: (\{.*?\})(?: payload: (\{.*\}|<DELETE>))?$", re.M)


def convert_there_and_back(group: Group) -> None:
    _, modern = mixed(group)
    modern.confirm(subscribed_topic_regex="more.*")
    wait_until(lambda: modern.confirm() and len(modern.by_topic) == 2, "the pattern to be matched")
    modern.beat(member_epoch=-1)
    assert group.listed()[0] == "classic"


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def data(request: pytest.FixtureRequest, kafka_jars: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The directory of a broker that has stopped."""
    with ExitStack() as stack:
        is_ours = request.param == "ours"
        made = (
            BrokerProcess(SETTINGS, directory=tmp_path_factory.mktemp("groups")) if is_ours else ApacheKafka(overrides=SETTINGS)
        )
        broker = stack.enter_context(made)
        create_topic(broker.bootstrap_servers, "more", 1, {})
        topic = create_topic(broker.bootstrap_servers, "t", PARTITIONS, {})
        with ready_group(Target("", broker.bootstrap_servers), topic) as group:
            convert_there_and_back(group)
        broker.stop()
        yield broker.data if is_ours else broker.data_directory()


@pytest.mark.full
def test_data_directory_passes_dump_log(data: Path) -> None:
    assert dump_log_problems(data) == []


def test_upgrade_and_downgrade_write_the_expected_records(data: Path) -> None:
    """Records are compared by their type number, which is negated for a tombstone."""
    found = RECORD.findall(dumped(data, "__consumer_offsets-0/*.log", "--offsets-decoder"))
    records = [(json.loads(key), json.loads(value)["data"] if value.startswith("{") else None) for key, value in found]
    # `ready_group` uses a group of its own, named "...-probe", to wait for the topic.
    records = [(int(key["type"]) * (1 if value else -1), value) for key, value in records if "probe" not in str(key)]
    types = [number for number, _ in records]
    # The upgrade deletes the classic group, and writes it again as a consumer group.
    start = types.index(-2)
    assert types[start : start + 6] == [-2, 5, 3, 7, 6, 8]
    member, epoch, _, _, current = (value for _, value in records[start + 1 : start + 6])
    assert (len(member["subscribedTopicNames"]), member["classicMemberMetadata"]["sessionTimeoutMs"]) == (1, 120_000)
    assert (epoch["epoch"], current["memberEpoch"], current["assignedPartitions"][0]["assignmentEpochs"]) == (1, 1, [1] * 4)
    # Resolving the pattern raises the group's epoch.
    (matched,) = records[types.index(16)][1]["topics"]
    assert (matched.startswith("more"), types[types.index(16) + 1]) == (True, 3)
    # The downgrade deletes the records of both members and of the group, and writes a classic group.
    end = types.index(-3)
    assert (sorted(types[end - 9 : end]), types[end + 1]) == ([-16, -8, -8, -7, -7, -6, -5, -5, -4], 2)
    classic = records[end + 1][1]
    assert (classic["generation"], classic["protocol"], len(classic["members"])) == (3, "range", 1)
