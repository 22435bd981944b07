"""Handles one record again, after it has become a dead letter and the cause has been fixed.

The record goes straight to the group's projection (read model), so its stored offset stays, and no other group is affected. The
projection keeps each object's version, so an event that was applied before, or is outdated, changes nothing (ADR 0034).
"""

import logging

from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from servicekit.consuming.dead_letters import StoresLetters, explain
from servicekit.consuming.log_ends import TIMEOUT_SECONDS, reader
from servicekit.consuming.positions import DependencyDown, Projection, Step
from servicekit.consuming.records import Record, decoder_of
from servicekit.correlation import correlated
from servicekit.envelope import BadEvent, Envelope, NewerVersion, UnknownType

log = logging.getLogger(__name__)
# The errors that mean that a partition has no record at an offset. Any other error counts as an outage.
NOT_THERE = (KafkaError._PARTITION_EOF, KafkaError._AUTO_OFFSET_RESET)


class NoRecord(Exception):
    """The log has no such record."""


class StillFails(Exception):
    """The record cannot be read, or its effect failed again; it has changed nothing."""


def replay(
    bootstrap_servers: str, projection: Projection, topic: str, partition: int, offset: int, *, timestamp_ms: int | None = None
) -> Envelope:
    """Read the record as `read_record` does, apply it to the projection, and return its event.

    Raises NoRecord if it is gone, StillFails if it is unreadable or fails again, and DependencyDown in an outage.
    """
    record = Record.of(read_record(bootstrap_servers, topic, partition, offset, timestamp_ms=timestamp_ms))
    envelope = open_again(record, projection)
    apply_again(projection, Step(topic, partition, offset, offset + 1, is_repeated=True), envelope)
    if isinstance(projection.store, StoresLetters):
        projection.store.close_letter(record)
    return envelope


def open_again(record: Record, projection: Projection) -> Envelope:
    """Return the event in a record. Raises StillFails if the projection cannot read it."""
    try:
        return decoder_of(projection)(record)
    except (BadEvent, UnknownType, NewerVersion) as error:
        raise StillFails(explain(str(error), error)) from error
    except DependencyDown:
        raise
    except Exception as error:
        log.exception("the record was not decoded again")
        raise StillFails(explain(f"the decoder failed: {error!r}", error)) from error


def apply_again(projection: Projection, step: Step, envelope: Envelope) -> None:
    """Apply the event, without retries. Raises StillFails if it fails, and DependencyDown if the store is not available."""
    try:
        with correlated(envelope.correlationid):
            projection.apply(step, envelope)
    except DependencyDown:
        raise
    except Exception as error:
        log.exception("event %s of type %s has no effect again", envelope.id, envelope.type)
        raise StillFails(explain(f"the effect failed: {error!r}", error)) from error
    log.info("replayed %s-%d at offset %d", step.topic, step.partition, step.expected)


def read_record(bootstrap_servers: str, topic: str, partition: int, offset: int, *, timestamp_ms: int | None = None) -> Message:
    """Return the record at this offset. Raises NoRecord if there is none, and DependencyDown if Kafka does not respond.

    With `timestamp_ms`, the record must have that timestamp, because a log that went back gives its offsets to other records.
    """
    address = f"{topic}-{partition}"
    consumer = reader(bootstrap_servers, "replay", tells_end=True)
    try:
        # The client would wait for a partition that does not exist.
        known = consumer.list_topics(topic, timeout=TIMEOUT_SECONDS).topics[topic]
        if known.error is None and partition not in known.partitions:
            raise NoRecord(f"{topic} has no partition {partition}")
        consumer.assign([TopicPartition(topic, partition, offset)])
        message = consumer.poll(TIMEOUT_SECONDS)
    except KafkaException as error:
        raise DependencyDown(f"{address} cannot be read: {error}") from error
    finally:
        close_consumer(consumer)
    problem = message.error() if message is not None else None
    if message is None or (problem is not None and problem.code() not in NOT_THERE):
        raise DependencyDown(f"{address} cannot be read: {problem or 'no answer in time'}")
    if problem is not None or message.offset() != offset:
        raise NoRecord(f"{address} has no record at offset {offset}")
    if timestamp_ms not in (None, message.timestamp()[1]):
        raise NoRecord(f"{address} has lost the record at offset {offset}, and has another record there now")
    return message
