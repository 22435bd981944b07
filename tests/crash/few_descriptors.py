"""The program that `test_few_descriptors` runs under `ulimit -n`: it starts brokers with many partitions and uses them.

Its arguments are the numbers of brokers and of partitions. It exits with 0 if everything works.
"""

import sys
import time
from collections.abc import Iterator

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft.testing import Cluster

FLUSH_MS = 1000
ROUNDS = 3
TOPIC = "many"
TIMEOUT_S = 120


def produce(bootstrap_servers: str, partitions: int) -> None:
    """One record for each partition, acknowledged by all."""
    failed: list[object] = []
    producer = Producer({"bootstrap.servers": bootstrap_servers, "acks": "all"})
    for index in range(partitions):
        producer.produce(TOPIC, b"x", partition=index, on_delivery=lambda error, _: failed.append(error) if error else None)
    assert (producer.flush(TIMEOUT_S), failed) == (0, [])


def consume(bootstrap_servers: str, partitions: int) -> Iterator[int]:
    """Read everything there is: the partition of each record, until nothing comes for a second."""
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "all", "enable.partition.eof": True})
    consumer.assign([TopicPartition(TOPIC, index, 0) for index in range(partitions)])
    ends = 0
    deadline = time.monotonic() + TIMEOUT_S
    while ends < partitions:
        assert time.monotonic() < deadline, f"{partitions - ends} partitions have not been read to their end"
        for message in consumer.consume(1000, 1.0):
            if message.error() is None:
                yield message.partition()
            else:
                ends += 1
    consumer.close()


def main(brokers: int, partitions: int) -> None:
    settings = {"log.flush.offset.checkpoint.interval.ms": str(FLUSH_MS), "default.replication.factor": str(brokers)}
    with Cluster(brokers, settings) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        for made in admin.create_topics([NewTopic(TOPIC, partitions)]).values():
            made.result(TIMEOUT_S)
        for _ in range(ROUNDS):
            produce(cluster.bootstrap_servers, partitions)
            time.sleep(2 * FLUSH_MS / 1000)  # All logs have grown, and are flushed together.
        for node_id in range(1, brokers + 1):
            cluster.restart(node_id)
        cluster.wait_until_in_sync()
        produce(cluster.bootstrap_servers, partitions)
        found = sorted(consume(cluster.bootstrap_servers, partitions))
        assert found == sorted(list(range(partitions)) * (ROUNDS + 1)), f"{len(found)} records were read"


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
