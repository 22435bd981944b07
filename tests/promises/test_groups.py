"""Stored groups open: today's broker starts on the directory that format 7 left when it was killed.

`write` made the fixture, which is never written again. It does not age, for the reasons given in `test_data`.
"""

import tarfile
from pathlib import Path

import pytest
from confluent_kafka import AcknowledgeType, Consumer, ConsumerGroupType, Message, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from promises.stored import TESTDATA
from promises.test_data import unpack
from promises.write_data import portable
from tinykraft.cli import main as cli
from tinykraft.testing.process import BrokerProcess
from waiting import TIMEOUT_SECONDS, wait_until

NAME, TOPIC = "groups-7", "orders"
SETTINGS = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
OUTCOMES = {b"released": AcknowledgeType.RELEASE, b"accepted": AcknowledgeType.ACCEPT, b"rejected": AcknowledgeType.REJECT}


def send(broker: BrokerProcess, *values: bytes) -> None:
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
    for value in values:
        producer.produce(TOPIC, value)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def sharer_of(broker: BrokerProcess, mode: str) -> ShareConsumer:
    settings = {"group.id": "workers", "share.acknowledgement.mode": mode}
    sharer = ShareConsumer({"bootstrap.servers": broker.bootstrap_servers, **settings})
    sharer.subscribe([TOPIC])
    return sharer


def configs(broker: BrokerProcess, *arguments: str) -> None:
    assert cli.main(["configs", "--bootstrap-server", broker.bootstrap_servers, "--group", "workers", *arguments]) == 0


def write(directory: Path) -> None:
    with BrokerProcess(SETTINGS, directory) as broker:
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        admin.create_topics([NewTopic(TOPIC, 1, 1, config={"retention.ms": "-1"})])[TOPIC].result()
        configs(broker, "--alter", "--add-config", "share.auto.offset.reset=earliest")
        send(broker, *OUTCOMES)
        settings = {"group.id": "billing", "group.protocol": "consumer", "group.instance.id": "one", "enable.auto.commit": False}
        consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, **settings})
        consumer.subscribe([f"^{TOPIC}"])
        wait_until(lambda: consumer.poll(0.1) or consumer.assignment(), "the member has its partition")
        consumer.commit(offsets=[TopicPartition(TOPIC, 0, 2)], asynchronous=False)
        sharer = sharer_of(broker, "explicit")
        acquired: list[Message] = []
        wait_until(lambda: acquired.extend(sharer.poll(0.1)) or acquired, "the records are acquired")
        assert len(acquired) == len(OUTCOMES)
        for message in acquired:
            sharer.acknowledge(message, OUTCOMES[message.value()])
        assert set(sharer.commit_sync(TIMEOUT_SECONDS).values()) == {None}
        broker.kill()
    with tarfile.open(TESTDATA / f"{NAME}.tar.xz", "x:xz") as archive:
        archive.add(broker.data, "data", filter=portable)


@pytest.mark.ci
def test_members_offsets_settings_and_the_states_of_records_are_found(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    unpack(NAME, tmp_path)
    # The stored members have no processes any more.
    patient = {f"group.{kind}.session.timeout.ms": "600000" for kind in ("consumer", "share")}
    with BrokerProcess(SETTINGS | patient, tmp_path) as broker:
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        group = admin.describe_consumer_groups(["billing"], request_timeout=TIMEOUT_SECONDS)["billing"].result()
        assert group.type == ConsumerGroupType.CONSUMER
        assert [(one.group_instance_id, one.assignment.topic_partitions) for one in group.members] == [
            ("one", [TopicPartition(TOPIC, 0)])
        ]
        configs(broker, "--describe")
        assert "share.auto.offset.reset=earliest " in capsys.readouterr().out

        send(broker, b"today")
        consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "billing"})
        sharer = sharer_of(broker, "implicit")
        found: list[Message] = []

        def has_the_last() -> bool:
            found.extend(sharer.poll(0.1))
            return any(one.value() == b"today" for one in found)

        try:
            assert [one.offset for one in consumer.committed([TopicPartition(TOPIC, 0)], TIMEOUT_SECONDS)] == [2]
            wait_until(has_the_last, "the last record is read")
            assert [(one.value(), one.delivery_count()) for one in found] == [(b"released", 2), (b"today", 1)]
        finally:
            consumer.close()
            sharer.close()
