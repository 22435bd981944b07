"""Stored transactions open: today's broker starts on the directory that format 5 left when it was killed.

`write` made the fixture, which is never written again. It does not age, for the reasons given in `test_data`; transactional ids
are first looked at after an hour.
"""

import tarfile
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from promises.stored import TESTDATA
from promises.test_data import unpack
from promises.write_data import portable
from tinykraft.testing.process import BrokerProcess
from waiting import TIMEOUT_SECONDS, wait_until

NAME, TOPIC = "transactions-5", "orders"
SETTINGS = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}


def begin(broker: BrokerProcess, transactional_id: str) -> Producer:
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "transactional.id": transactional_id})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    return producer


def consumer_of(broker: BrokerProcess, isolation: str = "read_committed") -> Consumer:
    settings = {"group.id": "billing", "enable.auto.commit": False, "isolation.level": isolation}
    return Consumer({"bootstrap.servers": broker.bootstrap_servers, **settings})


def write(directory: Path) -> None:
    with BrokerProcess(SETTINGS, directory) as broker:
        admin, consumer = AdminClient({"bootstrap.servers": broker.bootstrap_servers}), consumer_of(broker)
        admin.create_topics([NewTopic(TOPIC, 1, 1, config={"retention.ms": "-1"})])[TOPIC].result()
        for offset, outcome in enumerate(("committed", "aborted", "open"), start=1):
            producer = begin(broker, outcome)
            producer.produce(TOPIC, outcome)
            producer.flush()
            producer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, offset)], consumer.consumer_group_metadata())
            if outcome != "open":
                (producer.commit_transaction if outcome == "committed" else producer.abort_transaction)()
        broker.kill()
    with tarfile.open(TESTDATA / f"{NAME}.tar.xz", "x:xz") as archive:
        archive.add(broker.data, "data", filter=portable)


def values(consumer: Consumer) -> list[bytes | None]:
    found: list[bytes | None] = []

    def has_the_last() -> bool:
        found.extend(one.value() for one in consumer.consume(10, 0.1) if not one.error())
        return b"today" in found

    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    wait_until(has_the_last, "the last record is read")
    return found


@pytest.mark.ci
def test_outcomes_offsets_and_an_open_transaction_are_found(tmp_path: Path) -> None:
    unpack(NAME, tmp_path)
    with BrokerProcess(SETTINGS, tmp_path) as broker:
        successor = begin(broker, "open")
        successor.produce(TOPIC, "today")
        successor.commit_transaction(TIMEOUT_SECONDS)
        careful, careless = consumer_of(broker), consumer_of(broker, "read_uncommitted")
        try:
            assert values(careful) == [b"committed", b"today"]
            assert values(careless) == [b"committed", b"aborted", b"open", b"today"]
            assert [one.offset for one in careful.committed([TopicPartition(TOPIC, 0)], TIMEOUT_SECONDS)] == [1]
        finally:
            careful.close()
            careless.close()
