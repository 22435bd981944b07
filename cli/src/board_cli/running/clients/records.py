"""Reads given ranges of offsets from Kafka partitions, without joining a consumer group."""

import time
from collections.abc import Iterator, Mapping

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import closing_consumer

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError

TIMEOUT_SECONDS = 30.0
POLL_SECONDS = 0.5
QUEUE_KILOBYTES = 4096
Ranges = Mapping[tuple[str, int], range]  # The offsets to read, by (topic, partition).


def records(bootstrap_servers: str, ranges: Ranges) -> Iterator[Message]:
    """Yield the records in these ranges. Raises CliError if the brokers stall, and KafkaException if they report an error."""
    left = {key: offsets for key, offsets in ranges.items() if offsets}
    if not left:
        return
    limits = {"queued.max.messages.kbytes": QUEUE_KILOBYTES, "fetch.queue.backoff.ms": 10}
    # Partition EOF events are needed, because transaction markers may follow the last record.
    settings = {"auto.offset.reset": "error", "enable.partition.eof": True, **limits}
    with closing_consumer(Consumer(kafka_clients.for_consumer(bootstrap_servers, settings))) as consumer:
        consumer.assign([TopicPartition(*key, offsets.start) for key, offsets in left.items()])
        progress_at = time.monotonic()
        while left:
            if time.monotonic() - progress_at > TIMEOUT_SECONDS:
                raise CliError(f"the log could not be read to its end; still missing: {sorted(left)}")
            if (message := consumer.poll(POLL_SECONDS)) is None:
                continue
            if (error := message.error()) is not None and error.code() != KafkaError._PARTITION_EOF:
                raise KafkaException(error)
            key, offset = (str(message.topic()), message.partition() or 0), message.offset() or 0
            if error is None and offset in left.get(key, ()):
                yield message
            if key in left:
                progress_at = time.monotonic()
                if (offset + 1 if error is None else offset) >= left[key].stop:  # An EOF event already has the next offset.
                    del left[key]
