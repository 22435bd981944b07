"""Runs the queued callbacks of a confluent-kafka consumer without consuming a record.

Only a poll runs callbacks, and librdkafka stores the offset of each record that a poll returns, for the next commit. So the
partitions are paused first. A callback can still resume one, and then the record that the poll has returned is put back.
"""

import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from confluent_kafka.error import ConsumeError

METADATA_TIMEOUT_SECONDS = 2.0
OFFSET_TIMEOUT_SECONDS = 30.0
RETRY_SECONDS = 0.05
PAUSED_PARTITIONS_MAX = 10_000  # Each takes memory in the client, and time at its close.


def pause_assignable_partitions(consumer: Consumer) -> None:
    """Pause the partitions that a queued callback could assign, unless the cluster is unreachable or very large.

    The client reveals neither its subscription nor a queued assignment, so these are all the partitions that it may describe.
    """
    try:
        topics = consumer.list_topics(timeout=METADATA_TIMEOUT_SECONDS).topics
    except KafkaException:
        return
    partitions = [TopicPartition(name, number) for name, topic in topics.items() for number in topic.partitions]
    if len(partitions) <= PAUSED_PARTITIONS_MAX:
        consumer.position(partitions)  # `pause` skips the partitions for which the client has no state, and this creates it.
        consumer.pause(partitions)


def poll_without_consuming(consumer: Consumer) -> bool:
    """Poll once, and return whether more may be queued. Raises what a callback raises."""
    consumer.pause(consumer.assignment())
    failure = None
    try:
        message = consumer.poll(0)
    except ConsumeError as error:  # A DeserializingConsumer raises error events, and records that it cannot decode.
        message = error.kafka_message
    except KafkaError as error:  # type: ignore[misc]
        # On Python 3.11, the library unwraps a KafkaException that a callback has not caught.
        failure = KafkaException(error)
    if failure is not None:
        raise failure  # In the `except` block, its context would be the KafkaError, which no traceback can show.
    if message is not None and message.error() is None:
        _put_back(consumer, message)
    return message is not None


def _put_back(consumer: Consumer, record: Message) -> None:
    """Make this record the next one that the group reads. Raises KafkaException if that fails."""
    topic, number, offset = record.topic(), record.partition(), record.offset()
    assert topic is not None and number is not None and offset is not None
    unread = [TopicPartition(topic, number, offset)]
    # A seek would keep the stored offset. Only assigning the partition again clears it.
    try:
        consumer.incremental_unassign(unread)
    except KafkaException:  # An eager assignor allows no incremental change.
        consumer.assign(consumer.assignment())
    else:
        consumer.incremental_assign(unread)
    # With automatic commits, the client's timer or the unassignment may have committed the stored offset.
    (committed,) = consumer.committed(unread, OFFSET_TIMEOUT_SECONDS)
    if committed.offset == offset + 1:
        _correct_commit(consumer, TopicPartition(topic, number, offset))


def _correct_commit(consumer: Consumer, unread: TopicPartition) -> None:
    """Commit the offset of an unread record. It retries, because a group refuses commits while its generation changes."""
    deadline = time.monotonic() + OFFSET_TIMEOUT_SECONDS
    while True:
        try:
            consumer.commit(offsets=[unread], asynchronous=False)
        except KafkaException as error:
            code = error.args[0].code()
            is_rebalancing = code in (KafkaError.REBALANCE_IN_PROGRESS, KafkaError.ILLEGAL_GENERATION)
            if not is_rebalancing or time.monotonic() > deadline:
                remedy = f"reset the group to offset {unread.offset} of {unread.topic}-{unread.partition}"
                raise KafkaException(KafkaError(code, f"an unread record stays committed; {remedy}")) from error
            time.sleep(RETRY_SECONDS)
        else:
            return
