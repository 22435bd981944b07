"""Final checks of the system tests: compares the producer's acknowledgements with the log and with what the consumers read."""

import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import confluent_kafka
from system.clusters import SystemCluster
from system.programs import Consumer, Producer
from waiting import TIMEOUT_SECONDS, wait_until

SHOWN = 10
INTERRUPTED_BY_STOP = "Producer closed while send in progress"
# The value of each record, by partition and offset.
Records = dict[tuple[int, int], str]


def by_position(events: Iterable[Mapping[str, Any]]) -> Records:
    return {(event["partition"], event["offset"]): event["value"] for event in events}


def values_by_partition(records: Records) -> dict[int, list[str]]:
    """The values of each partition, in the order of their offsets."""
    values = defaultdict(list)
    for (partition, _), value in sorted(records.items()):
        values[partition].append(value)
    return dict(values)


def read_log(cluster: SystemCluster, topic: str, isolation: str = "read_committed") -> Records:
    """The values of a topic by (partition, offset), as librdkafka reads them from the start."""
    partitions = len(cluster.metadata(topic).topics[0].partitions)
    settings = {"group.id": "ledger", "enable.auto.commit": False, "enable.partition.eof": True, "log_level": 0}
    consumer = confluent_kafka.Consumer(cluster.client().confluent_kafka | settings | {"isolation.level": isolation})
    records: Records = {}
    unfinished, deadline = set(range(partitions)), time.monotonic() + TIMEOUT_SECONDS
    try:
        consumer.assign([confluent_kafka.TopicPartition(topic, index, confluent_kafka.OFFSET_BEGINNING) for index in unfinished])
        while unfinished:
            assert time.monotonic() < deadline, f"the partitions {unfinished} of {topic} were not read to their end"
            for message in consumer.consume(5000, 0.1):
                if (error := message.error()) is None:
                    records[message.partition(), message.offset()] = message.value().decode()
                else:
                    assert error.code() == confluent_kafka.KafkaError._PARTITION_EOF, error
                    unfinished.discard(message.partition())
    finally:
        consumer.close()
    return records


def check_log(cluster: SystemCluster, topic: str, producer: Producer) -> Records:
    """Check that the log has each record of a producer that has ended: once, in order, at the acknowledged offset."""
    # Stopping a producer that waits for metadata interrupts that one call of send(), before any broker has seen the record.
    errors = [error for error in producer.events("producer_send_error") if error["message"] != INTERRUPTED_BY_STOP]
    assert errors[:SHOWN] == []
    assert producer.acknowledged, "nothing was acknowledged"
    log = read_log(cluster, topic)
    lost = [event for event in producer.acknowledged if log.get((event["partition"], event["offset"])) != event["value"]]
    assert not lost, f"{len(lost)} acknowledged records are lost: {lost[:SHOWN]}"
    repeated = [value for value, count in Counter(log.values()).items() if count > 1]
    assert not repeated, f"{len(repeated)} records are stored twice: {repeated[:SHOWN]}"
    for partition, values in values_by_partition(log).items():
        assert values == sorted(values, key=int), f"partition {partition} is out of order"
    return log


def check_delivery(cluster: SystemCluster, topic: str, producer: Producer, consumers: Sequence[Consumer]) -> None:
    """Stop the producer and check the log. The consumers must get all of it and nothing else.

    Each acknowledged record must be in the log once.
    """
    if producer.running:
        producer.stop()
    log = check_log(cluster, topic, producer)

    def have_everything() -> bool:
        time.sleep(0.2)
        return by_position(record for consumer in consumers for record in consumer.records).keys() >= log.keys()

    wait_until(have_everything, f"the consumers get all {len(log)} records")
    records = [record for consumer in consumers for record in consumer.records]
    phantoms = [record for record in records if log.get((record["partition"], record["offset"])) != record["value"]]
    assert not phantoms, f"{len(phantoms)} consumed records are not in the log: {phantoms[:SHOWN]}"
    print(f"{len(log)} records of {topic} were stored, and {len(records)} were consumed")


def redelivered(consumers: Sequence[Consumer]) -> list[tuple[int, int]]:
    """The partition and offset of each record that the consumers got more than once."""
    counts = Counter((record["partition"], record["offset"]) for consumer in consumers for record in consumer.records)
    return [position for position, count in counts.items() if count > 1]


def wait_for_assignment(consumers: Sequence[Consumer], partitions: int) -> None:
    """Wait until the consumers share the partitions evenly, and each partition has one owner."""

    def is_balanced() -> bool:
        for consumer in consumers:
            assert consumer.running, f"{consumer.output.name} has ended"
        shares = [consumer.partitions for consumer in consumers]
        owned = sorted(partition for share in shares for partition in share)
        return owned == list(range(partitions)) and max(map(len, shares)) - min(map(len, shares)) <= 1

    wait_until(is_balanced, "each partition has one owner")
