"""Decides whether a delivery report of confluent-kafka proves that its record is stored (docs/adr/0197).

When a batch of an idempotent producer succeeds, librdkafka reports all earlier batches of that partition as delivered too,
without offsets. It assumes that the broker has checked their sequence numbers. But Apache Kafka accepts any number from a
producer that the partition does not know yet, so it can refuse the first batch and store the second. Only an offset shows that a
record is stored.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from confluent_kafka import KafkaError, Message, Producer

NO_OFFSET = "_INCONSISTENT"  # The name of the error that `delivery_error` returns for a report without an offset.
_NO_OFFSET_REASON = "the record was reported as delivered without an offset, so the broker may not have stored it"


def delivery_error(error: "KafkaError | None", message: "Message | None") -> "KafkaError | None":
    """Return why a record does not count as stored, or None if it does. The arguments are those of a delivery callback.

    librdkafka always passes a message. A test double that passes none is believed.
    """
    from confluent_kafka import KafkaError  # noqa: PLC0415 - this package does not depend on the client

    if error is not None or message is None:
        return error
    offset = message.offset()
    if offset is None or offset < 0:
        return KafkaError(KafkaError._INCONSISTENT, _NO_OFFSET_REASON)
    return None


def produce_and_wait(producer: "Producer", topic: str, *, timeout_seconds: float = -1, **record: Any) -> "Message":
    """Send one record, and return its delivery report, which has an offset. `record` has the arguments of `Producer.produce`.

    Without `timeout_seconds`, only the producer's `delivery.timeout.ms` ends the wait. Raises KafkaException unless the record is
    known to be stored. After a timeout it may still be stored later.
    """
    from confluent_kafka import KafkaError, KafkaException  # noqa: PLC0415 - this package does not depend on the client

    reports: list[tuple[KafkaError | None, Message]] = []
    producer.produce(topic, **record, on_delivery=lambda error, message: reports.append((error, message)))
    producer.flush(timeout_seconds)
    if not reports:
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "no answer"))
    client_error, message = reports[0]
    if (error := delivery_error(client_error, message)) is not None:
        raise KafkaException(error)
    return message
