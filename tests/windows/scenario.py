"""A short scenario that runs on Windows, through the pytest fixtures as a user has them. `test_under_wine.py` starts it."""

import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import threading

import pytest
from confluent_kafka import Consumer, Producer
from tinykraft.testing import BrokerProcess, BrokerThread
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from waiting import TIMEOUT_SECONDS, wait_until
from windows.moved_data import add_records, check_records, values_of

assert sys.platform == "win32", "these tests need Python for Windows; run ./board test windows"


@pytest.fixture(scope="session")
def kafka_settings():
    return {
        "log.retention.check.interval.ms": "100",
        "log.initial.task.delay.ms": "0",
        "log.cleaner.backoff.ms": "100",
        "log.segment.delete.delay.ms": "0",
        "group.initial.rebalance.delay.ms": "0",
        "offsets.topic.num.partitions": "1",
    }


def produce(target, topic, *values, key=None):
    failures = []
    producer = Producer({"bootstrap.servers": target.bootstrap_servers, "enable.idempotence": True})
    for value in values:
        producer.produce(topic, value, key, on_delivery=lambda error, _: error and failures.append(error))
    assert (producer.flush(TIMEOUT_SECONDS), failures) == (0, [])


def test_the_data_of_linux_opens_and_survives_a_kill():
    with BrokerProcess(directory=os.environ["MOVED_DATA"]) as broker:
        add_records(broker, "windows")
        broker.kill()
        broker.start()
        check_records(broker, ["linux", "windows"])
    assert (broker.data / ".kafka_cleanshutdown").exists()
    assert "WARN" not in "".join(line for line in broker.log_path.read_text("utf-8").splitlines() if "log.dirs" in line)


def test_retention_and_compaction_remove_files_that_a_scanner_holds_for_a_moment(kafka_broker, kafka_topic):
    expiring = kafka_topic(retention_ms=1000, segment_ms=1)
    compacted = kafka_topic(cleanup_policy="compact", segment_ms=1, min_cleanable_dirty_ratio=0)
    segment = kafka_broker.data / f"{expiring}-0" / "00000000000000000000.log"
    wait_until(segment.exists, "the first segment to be created")
    produce(kafka_broker, expiring, b"old")
    with contextlib.suppress(FileNotFoundError):  # On a slow machine it has expired already.
        threading.Timer(1.5, segment.open("rb").close).start()
    for value in (b"1", b"2", b"3"):
        produce(kafka_broker, compacted, value, key=b"key")
    wait_until(lambda: not segment.exists(), "the expired segment to be removed")
    wait_until(lambda: values_of(kafka_broker, compacted) == [b"2", b"3"], "the first value to be compacted away")


def test_a_topic_with_the_name_of_a_device_is_deleted_and_made_again(kafka_broker, kafka_topic):
    produce(kafka_broker, "prn.orders", b"auto-created")
    topic = kafka_topic(name="prn.orders")
    produce(kafka_broker, topic, b"new")
    assert values_of(kafka_broker, topic) == [b"new"]
    wait_until(lambda: not list(kafka_broker.data.glob("*-delete")), "the old directory to be removed")


def test_a_broker_serves_more_sockets_than_one_select_takes(kafka_broker):
    with contextlib.ExitStack() as stack:
        for _ in range(600):
            stack.enter_context(socket.create_connection(("127.0.0.1", kafka_broker.port), TIMEOUT_SECONDS))
        last = stack.enter_context(contextlib.closing(BlockingConnection("127.0.0.1", kafka_broker.port, "last")))
        assert len(last.ask(MetadataRequest(), MetadataResponse).brokers) == 1


def test_a_group_reads_every_record_after_the_leader_was_killed(kafka_cluster, kafka_topic):
    topic, large = kafka_topic(), os.urandom(900_000)
    produce(kafka_cluster, topic, b"before", large)
    kafka_cluster.kill(kafka_cluster.leader_of(topic, 0))
    produce(kafka_cluster, topic, b"after")
    settings = {"bootstrap.servers": kafka_cluster.bootstrap_servers, "group.id": topic, "auto.offset.reset": "earliest"}
    kafka_cluster.mend()
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.subscribe([topic])
        assert [message.value() for message in consumer.consume(3, TIMEOUT_SECONDS)] == [b"before", large, b"after"]


def test_a_broker_in_a_thread_leaves_no_directory(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with BrokerThread() as broker:
        produce(broker, "con.events", b"value")
        assert values_of(broker, "con.events") == [b"value"]
        assert len(list(tmp_path.iterdir())) == 1
    assert list(tmp_path.iterdir()) == []


def test_board_up_says_what_to_use_instead():
    done = subprocess.run(r".\board up", shell=True, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    advice = "board: the board does not run on Windows itself; use Docker Compose (docker compose up) or WSL 2\n"
    assert (done.returncode, done.stdout, done.stderr) == (1, "", advice)
