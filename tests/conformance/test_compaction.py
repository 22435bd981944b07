"""Conformance test of log compaction on tinykraft and Apache Kafka: what clients read, and whether the files pass dump-log.

librdkafka's own test 0077_compaction passes against our broker as well.

Each compression codec gets a topic of its name. `dump_log_problems` validates a data directory with Kafka's dump-log tool.
"""

import random
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from peers.apache_kafka import ApacheKafka
from peers.java import compiled, run_program
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from waiting import wait_until

from .dump_log import dump_log_problems

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
# The Java client's group has one member at a time, so the broker need not wait for more members when it joins.
OVERRIDES = {"log.cleaner.backoff.ms": "200", "offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}
# The smallest segments that both brokers allow.
TOPIC_CONFIG = {
    "cleanup.policy": "compact",
    "segment.bytes": "1048576",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": "0",
}
JAVA = Path(__file__).with_name("java") / "Scenarios.java"
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
KEYS = 50
ROUNDS = 20
Found = list[tuple[int, bytes, bytes | None]]  # Offset, key and value.


@contextmanager
def running(name: str, home: Path) -> Iterator[tuple[str, Path]]:
    """Start the named broker, and yield its address and data directory."""
    if name == "ours":
        with BrokerProcess(overrides=OVERRIDES, directory=home) as broker:
            yield broker.bootstrap_servers, broker.data
    else:
        with ApacheKafka(overrides=OVERRIDES) as kafka:
            yield kafka.bootstrap_servers, Path(kafka.data_directory())


def create_topics(address: str) -> None:
    admin = AdminClient({"bootstrap.servers": address})
    for future in admin.create_topics([NewTopic(codec, 1, 1, config=TOPIC_CONFIG) for codec in CODECS]).values():
        future.result(30)


def value_of(number: int, key: int) -> bytes:
    """Return an incompressible value, so that segments fill up with every codec."""
    return random.Random(number * KEYS + key).randbytes(4000)


def write(address: str, codec: str, rounds: range, *, is_idempotent: bool = True) -> None:
    """Write one batch per round, with a unique key followed by all shared keys. Every fifth round deletes the even keys."""
    producer = Producer(
        {"bootstrap.servers": address, "compression.type": codec, "linger.ms": 100, "enable.idempotence": is_idempotent}
    )
    for number in rounds:
        producer.produce(codec, b"stays", b"round %d" % number)
        for key in range(KEYS):
            is_gone = number % 5 == 4 and key % 2 == 0
            producer.produce(codec, None if is_gone else value_of(number, key), b"%d" % key, headers={"round": b"%d" % number})
        assert producer.flush(60) == 0


def read(address: str, topic: str) -> Found:
    """Everything from offset 0 on."""
    consumer = Consumer({"bootstrap.servers": address, "group.id": "g", "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    found: Found = []
    while (message := consumer.poll(30)) is not None:
        error = message.error()
        if error is not None:
            assert error.code() == KafkaError._PARTITION_EOF
            consumer.close()
            return found
        found.append((message.offset(), message.key(), message.value()))
    pytest.fail(f"{topic} has no end")


def read_by_java(address: str, topic: str) -> list[str]:
    """Run the Java client, and return its output lines.

    They give the offsets that it reads, whether it continues after a gap that compaction left, and the offsets that a group reads
    across a restart.
    """
    done = run_program("Scenarios", "compacted", address, topic, classes=[compiled(JAVA)], timeout_seconds=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


def last_values(found: Found) -> dict[bytes, bytes]:
    newest = {key: value for _, key, value in found}
    return {key: value for key, value in newest.items() if value is not None}


@pytest.mark.parametrize("name", soak_after(1, ["ours", "apache-kafka"]))
def test_compaction_keeps_the_newest_value_of_each_key(name: str, tmp_path: Path) -> None:
    with running(name, tmp_path) as (address, data):
        create_topics(address)
        for codec in CODECS:
            write(address, codec, range(ROUNDS))
        expected = {b"%d" % key: value_of(ROUNDS - 1, key) for key in range(1, KEYS, 2)}  # The last round deletes the even keys.
        expected |= {b"round %d" % number: b"stays" for number in range(ROUNDS)}
        for codec in CODECS:
            wait_until(lambda codec=codec: len(read(address, codec)) <= ROUNDS * KEYS / 2, f"{codec} to be compacted")
            found = read(address, codec)
            assert last_values(found) == expected
            assert [offset for offset, _, _ in found] == sorted({offset for offset, _, _ in found})
            assert found[-1][0] == ROUNDS * (KEYS + 1) - 1
        offsets = str([offset for offset, _, _ in read(address, CODECS[0])])
        assert read_by_java(address, CODECS[0]) == [offsets, "true", offsets, "done"]
    assert dump_log_problems(data, compacted=CODECS) == []


@pytest.mark.soak
def test_apache_kafka_recovers_our_compacted_segments_and_compacts_them_again(tmp_path: Path) -> None:
    expected = {}
    with running("ours", tmp_path) as (address, data):
        create_topics(address)
        for codec in CODECS:
            write(address, codec, range(ROUNDS))
            wait_until(lambda codec=codec: len(read(address, codec)) <= ROUNDS * KEYS / 2, f"{codec} to be compacted")
            expected[codec] = last_values(read(address, codec))
    with ApacheKafka(overrides=OVERRIDES) as kafka:
        address = kafka.bootstrap_servers
        create_topics(address)
        assert [read(address, codec) for codec in CODECS] == [[]] * len(CODECS)  # So the partitions' directories exist.
        kafka.kill()
        for codec in CODECS:
            for segment in (data / f"{codec}-0").glob("*.log"):
                shutil.copy(segment, kafka.data_directory() / f"{codec}-0")
        kafka.start()
        kafka.wait_ready()
        for codec in CODECS:
            assert last_values(read(address, codec)) == expected[codec]
            # This replaces every key. An idempotent producer would get an id that the copied batches already have.
            write(address, codec, range(ROUNDS), is_idempotent=False)

            def old_records(codec: str = codec) -> int:
                return sum(offset < ROUNDS * (KEYS + 1) for offset, _, _ in read(address, codec))

            # The last rounds are in the active segment, so their unique keys have not replaced anything yet.
            wait_until(lambda: old_records() < ROUNDS / 2, f"Kafka to compact {codec}")
            assert last_values(read(address, codec)) == expected[codec]
