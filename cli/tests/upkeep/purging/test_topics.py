"""Tests of rolling and cutting topics for the purge on three real brokers: old bytes leave every replica, and settings return.

A broker deletes only whole, closed segments, so `roll` starts a new segment by appending a "log.rolled" record, and `cut` deletes
the records before an offset. Both change topic settings for a while. A dead letter is a copy of a record that a consumer could
not process; its `dlt.*` headers say where the original is.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.upkeep.purging import cluster, files, reading
from board_cli.upkeep.purging.topics import Topics
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, ResourceType
from tinykraft.testing import Cluster
from waiting import wait_until

pytestmark = pytest.mark.soak
TOPIC, PLACE = "letters", ("letters", 0)
WEEK_MS = "604800001"
Brokers = tuple[str, list[Path]]


@pytest.fixture
def brokers() -> Iterator[Brokers]:
    with Cluster(3) as ours:
        yield ours.bootstrap_servers, [broker.data for broker in ours.brokers.values()]


def having(text: bytes, directories: list[Path]) -> int:
    """Return how many brokers have the text in a segment file of the topic."""
    return sum(any(text in path.read_bytes() for path in directory.glob(f"{TOPIC}-0/*.log*")) for directory in directories)


def test_cut_leaves_only_dead_letters_of_kept_records_on_every_replica(brokers: Brokers, tmp_path: Path) -> None:
    servers, directories = brokers
    admin, topics = AdminClient({"bootstrap.servers": servers}), Topics(servers, tmp_path / "settings.json")
    admin.create_topics([NewTopic(TOPIC, 1, 3, config={"segment.ms": WEEK_MS})])[TOPIC].result()
    producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True})
    for value, offset in (("secret", "6"), ("stays", "7"), ("secret", "no number")):
        producer.produce(TOPIC, value, headers={"dlt.topic": "events", "dlt.partition": "0", "dlt.offset": offset})
    assert producer.flush(60) == 0
    assert having(b"secret", directories) == 3

    ends = topics.roll([TOPIC])
    ranges = cluster.ranges(servers, [TOPIC])
    *_, mark = letters = list(reading.records(servers, ranges))
    assert json.loads(mark.value() or b"")["type"] == "log.rolled"
    # The original topic is kept from offset 7 on, so only the letter "stays" is copied behind the cut.
    topics.append_again(letter for letter in letters if reading.is_about_kept_record(letter, {("events", 0): 7}))
    assert files.old_segments(directories, ends)[0] == 3  # One old segment on each broker.
    with topics.cut({PLACE: ranges[PLACE].stop}):
        wait_until(lambda: files.old_segments(directories, ends)[0] == 0, "the segments to go")

    assert (having(b"secret", directories), having(b"stays", directories)) == (0, 3)
    assert [letter.value() for letter in reading.records(servers, cluster.ranges(servers, [TOPIC]))] == [b"stays"]
    assert topics.deletion_seconds() > 1

    def settings() -> tuple[str, str]:
        (future,) = admin.describe_configs([ConfigResource(ResourceType.TOPIC, TOPIC)]).values()
        return future.result()["segment.ms"].value, future.result()["file.delete.delay.ms"].value

    wait_until(lambda: settings() == (WEEK_MS, "60000"), "the former settings")


def test_a_copy_without_an_offset_stops_the_purge(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The cut that follows would delete the only dead letter."""
    producer = Mock(produce=lambda topic, on_delivery, **record: on_delivery(None, Mock(offset=lambda: None)))
    monkeypatch.setattr("board_cli.upkeep.purging.topics.Producer", lambda config: producer)
    monkeypatch.setattr("board_cli.upkeep.purging.topics.AdminClient", Mock())
    with pytest.raises(KafkaException, match="without an offset"):
        Topics("127.0.0.1:9", tmp_path / "settings.json").append_again([Mock()])
