"""Reading the log for a purge: whether anything was deleted or edited away, and which dead letters are still of use."""

import json
import time
from collections.abc import Iterator, Mapping
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.upkeep.purging.cluster import Offsets

TIMEOUT_SECONDS = 30.0
POLL_SECONDS = 0.5
QUEUE_KILOBYTES = 4096
# The ends of the types after which the log may have a text or a name that the databases have not. The edit of a hidden post
# is published as `article.hidden`.
REPLACING = (".updated", ".deleted", ".hidden")
# Marks of `servicekit.upkeep.republishing`. A log that was lost, cut or made by a restore does not show what was deleted before.
INCOMPLETE, BEGAN = "log.incomplete", "log.republish-began"
Ranges = Mapping[tuple[str, int], range]


def records(bootstrap_servers: str, ranges: Ranges) -> Iterator[Message]:
    """Yield the records in these ranges of offsets.

    Raises CliError if the brokers send nothing for too long, and KafkaException if they report an error.
    """
    left = {key: offsets for key, offsets in ranges.items() if offsets}
    if not left:
        return
    limits = {"queued.max.messages.kbytes": QUEUE_KILOBYTES, "fetch.queue.backoff.ms": 10}
    # The last record does not tell the end where markers of transactions follow it.
    settings = {"auto.offset.reset": "error", "enable.partition.eof": True, **limits}
    with closing(Consumer(kafka_clients.for_consumer(bootstrap_servers, settings))) as consumer:
        consumer.assign([TopicPartition(*key, offsets.start) for key, offsets in left.items()])
        heard_at = time.monotonic()
        while left:
            if time.monotonic() - heard_at > TIMEOUT_SECONDS:
                raise CliError(f"the log could not be read to its end; still missing: {sorted(left)}")
            if (message := consumer.poll(POLL_SECONDS)) is None:
                continue
            if (error := message.error()) is not None and error.code() != KafkaError._PARTITION_EOF:
                raise KafkaException(error)
            key, offset = (str(message.topic()), message.partition() or 0), message.offset() or 0
            if error is None and offset in left.get(key, ()):
                yield message
            if key in left:
                heard_at = time.monotonic()
                if (offset + 1 if error is None else offset) >= left[key].stop:
                    del left[key]


def has_deletions(bootstrap_servers: str, ranges: Ranges) -> bool:
    """Return whether an event in these ranges deletes or replaces content. Edits and repairs count, republished events do not.

    Raises CliError if the brokers send nothing for too long, and KafkaException if they report an error.
    """
    return any(map(_replaces, records(bootstrap_servers, ranges)))


def _replaces(message: Message) -> bool:
    try:
        event = json.loads(message.value() or b"")
        if event["type"] == INCOMPLETE or (event["type"] == BEGAN and "fault" in event["data"]):
            return True
        return bool(event["type"].endswith(REPLACING)) and not event.get("republished")
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return False


def origin(letter: Message) -> tuple[str, int, int] | None:
    """Return the topic, partition and offset of a dead letter's record, or None if its headers do not tell them."""
    try:
        headers = {name: value.decode() for name, value in dict(letter.headers() or ()).items() if isinstance(value, bytes)}
        return headers["dlt.topic"], int(headers["dlt.partition"]), int(headers["dlt.offset"])
    except (KeyError, ValueError, SystemError):
        return None


def is_about_kept_record(letter: Message, cuts: Offsets) -> bool:
    """Whether a dead letter is about a record that stays in the log."""
    found = origin(letter)
    return found is not None and found[:2] in cuts and found[2] >= cuts[found[:2]]
