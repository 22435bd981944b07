"""Reads ranges of offsets from Kafka without a consumer group."""

import time
from collections.abc import Generator, Mapping

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from servicekit.consuming.log_ends import is_end
from servicekit.consuming.positions import Partition

TIMEOUT_SECONDS = 30.0
POLL_SECONDS = 0.2
Records = Generator[tuple[Partition, Message], None, None]


def records(consumer: Consumer, ranges: Mapping[Partition, range], timeout_seconds: float = TIMEOUT_SECONDS) -> Records:
    """Yield the records in these ranges, in order within each partition. Raises KafkaException on an error or a timeout.

    The consumer needs `enable.partition.eof`, or it would wait forever in a range that ends with transaction markers.
    """
    ends = {partition: offsets.stop for partition, offsets in ranges.items() if offsets}  # unfinished partitions only
    consumer.assign([TopicPartition(*partition, ranges[partition].start) for partition in ends])
    try:
        received_at = time.monotonic()
        while ends:
            message = consumer.poll(POLL_SECONDS)
            if message is None:
                if time.monotonic() - received_at > timeout_seconds:
                    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"nothing came from {sorted(ends)}"))
                continue
            if (error := message.error()) is not None and not is_end(message):  # `is_end`: an end-of-partition (EOF) event
                raise KafkaException(error)
            partition = (str(message.topic()), int(message.partition() or 0))
            offset = int(message.offset() or 0)
            end = ends.get(partition, 0)  # 0 for a finished partition, so that its further records are skipped
            if error is None and offset < end:
                yield partition, message
                received_at = time.monotonic()
            next_offset = offset + 1 if error is None else offset  # an EOF event already carries the next offset
            if next_offset >= end:
                ends.pop(partition, None)
    finally:
        consumer.unassign()
