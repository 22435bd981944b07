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
    left = {partition: offsets.stop for partition, offsets in ranges.items() if offsets}  # the unfinished ones, with their ends
    consumer.assign([TopicPartition(*partition, ranges[partition].start) for partition in left])
    try:
        received_at = time.monotonic()
        while left:
            message = consumer.poll(POLL_SECONDS)
            if message is None:
                if time.monotonic() - received_at > timeout_seconds:
                    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"nothing came from {sorted(left)}"))
                continue
            if (error := message.error()) is not None and not is_end(message):
                raise KafkaException(error)
            partition, offset = (str(message.topic()), int(message.partition() or 0)), int(message.offset() or 0)
            if error is None and offset < left.get(partition, 0):
                yield partition, message
                received_at = time.monotonic()
            if (offset + 1 if error is None else offset) >= left.get(partition, 0):  # an EOF event has the next offset already
                left.pop(partition, None)
    finally:
        consumer.unassign()
