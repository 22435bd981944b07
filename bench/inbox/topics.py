"""Writes the same events to a plain, a transactional and a compacted topic, and verifies the gaps in their offsets.

Event number N is in partition N % PARTITIONS of each topic.
"""

import json
from collections import defaultdict
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import pairwise

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from servicekit.envelope import CONTENT_TYPE, SPEC_VERSION
from waiting import wait_until

from bench.broker.compaction import SEGMENT_MS
from bench.broker.encoded_requests import now_ms
from bench.broker.measurements import CONSUMER, PRODUCER, TIMEOUT_SECONDS, create_topic
from bench.harness.brokers import Broker, client_settings

PLAIN, TRANSACTIONAL, COMPACTED = TOPICS = ("plain", "transactional", "compacted")
# Transactions are slow, so several producers write at once. Each needs a partition of its own, or the records of two open
# transactions would be neighbours, without a marker between them.
PARTITIONS = 12
# A transaction that begins before the markers of the last one are written is refused, and the client waits before it retries.
QUICK_COMMITS = {"linger.ms": 0, "retry.backoff.ms": 2, "retry.backoff.max.ms": 20}


def write_topics(broker: Broker, events: int) -> None:
    """Create and fill the topics. Raises RuntimeError or AssertionError unless each has all events and the gaps of its kind."""
    create_topic(broker, PLAIN, partitions=PARTITIONS)
    create_topic(broker, TRANSACTIONAL, partitions=PARTITIONS)
    create_topic(broker, COMPACTED, partitions=PARTITIONS, settings={"cleanup.policy": "compact", "segment.ms": str(SEGMENT_MS)})
    producer = Producer(client_settings(broker) | PRODUCER | {"enable.idempotence": True, "log_level": 0})
    _send(producer, PLAIN, range(events))
    _write_superseded(producer, events)
    with ThreadPoolExecutor(PARTITIONS) as pool:
        list(pool.map(partial(_write_transactions, broker, events), range(PARTITIONS)))
    wait_until(lambda: _count_events(broker, COMPACTED)[0] <= events, f"the cleaner of {broker.name} to compact the topic")
    # A marker follows its record, so the first record of a transactional partition has no gap before it.
    for topic, gaps in {PLAIN: 0, TRANSACTIONAL: events - PARTITIONS, COMPACTED: events}.items():
        if (found := _count_events(broker, topic)) != (events, gaps):
            raise RuntimeError(f"{broker.name}: the {topic} topic has {found} events and gaps, and not {(events, gaps)}")


def _send(producer: Producer, topic: str, numbers: Iterable[int], timestamp_ms: int = 0) -> None:
    """Send these events, and wait for their delivery. The timestamp 0 means now."""
    for number in numbers:
        event = {"specversion": SPEC_VERSION, "id": f"order-{number}", "source": "shop", "type": "order.placed"}
        value = json.dumps(event | {"data": {"order": number, "item": "a box of green tea"}})
        headers = {"content-type": CONTENT_TYPE}
        producer.produce(topic, value, str(number), partition=number % PARTITIONS, timestamp=timestamp_ms, headers=headers)
    producer.flush(TIMEOUT_SECONDS)


def _write_superseded(producer: Producer, events: int) -> None:
    """Write each event twice in a row, so that the cleaner leaves a gap before each record."""
    _send(producer, COMPACTED, (number // 2 for number in range(2 * events)), now_ms() - 2 * SEGMENT_MS)
    # No broker compacts the active segment. A record with the current time starts a new one, and the inbox skips a tombstone.
    for partition in range(PARTITIONS):
        producer.produce(COMPACTED, None, "last", partition=partition)
    producer.flush(TIMEOUT_SECONDS)


def _write_transactions(broker: Broker, events: int, partition: int) -> None:
    producer = Producer(client_settings(broker) | QUICK_COMMITS | {"transactional.id": f"bench-{partition}", "log_level": 0})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.list_topics(TRANSACTIONAL, timeout=TIMEOUT_SECONDS)
    for number in range(partition, events, PARTITIONS):
        producer.begin_transaction()
        _send(producer, TRANSACTIONAL, [number])
        producer.commit_transaction(TIMEOUT_SECONDS)


def _count_events(broker: Broker, topic: str) -> tuple[int, int]:
    """Read the whole topic. Return the number of its events, and of those that have a gap before them."""
    offsets: dict[int, list[int]] = defaultdict(list)
    unfinished = set(range(PARTITIONS))
    with closing(Consumer(client_settings(broker) | CONSUMER | {"enable.partition.eof": True})) as consumer:
        consumer.assign([TopicPartition(topic, partition, 0) for partition in unfinished])
        while unfinished:
            message = consumer.poll(TIMEOUT_SECONDS)
            if message is None:
                raise RuntimeError(f"{broker.name}: the {topic} topic cannot be read to its end")
            if (error := message.error()) is None:
                if message.value() is not None:
                    offsets[message.partition()].append(message.offset())
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
            else:
                raise KafkaException(error)
    steps = [after - before for found in offsets.values() for before, after in pairwise([-1, *found])]
    return len(steps), sum(step > 1 for step in steps)
