"""Closes a consumer of confluent-kafka without the deadlock that its own `close` can cause during a rebalance.

`Consumer.close` queues a rebalance callback that revokes the partitions. If an earlier callback is still queued, librdkafka shuts
the group down after the first of the two, and the second waits for it for ever (librdkafka's issues 4041 and 4884). It waits with
the GIL held, so every thread of the process stops. A consumer that has left its group beforehand has no callback left to run.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from confluent_kafka import Consumer

LEAVE_TIMEOUT_SECONDS = 5.0
POLL_SECONDS = 0.02
# Under KIP-848 the client makes its own member id, a UUID in base64. A classic one ends with a UUID of 36 characters.
KIP_848_MEMBER_ID_LENGTH = 22
_POLLS_MAX = 1000  # A poll ends at each error event and at each callback that raises, and those could keep coming.
# librdkafka serializes the group metadata as this prefix, a generation, the group id and the member id with a NUL after each, and
# then either the byte 1, or the byte 0 and the `group.instance.id` with its NUL.
_GROUP_METADATA_PREFIX = b"CGMDv2:"


def close_consumer(consumer: "Consumer", *, is_static: bool = False) -> None:
    """Do what `Consumer.close` does, without its deadlock during a rebalance. Call it in the thread that polls.

    The queued callbacks run, and automatic commits cover only the records that the application has received. If callbacks raise,
    the consumer is closed and the last exception is raised. Closing a closed consumer does nothing.

    A consumer with a `group.instance.id` keeps its place in the group. It is recognized by its group metadata, whose format
    librdkafka may change; `is_static` declares it regardless.
    """
    try:
        if not _is_closed(consumer):
            _finish_rebalances(consumer, is_static=is_static or _has_instance_id(consumer))
    finally:
        consumer.close()


@contextmanager
def closing_consumer(consumer: "Consumer", *, is_static: bool = False) -> Iterator["Consumer"]:
    """Like `contextlib.closing`, with `close_consumer`."""
    try:
        yield consumer
    finally:
        close_consumer(consumer, is_static=is_static)


def _finish_rebalances(consumer: "Consumer", *, is_static: bool) -> None:
    """Leave no rebalance callback in the queue, and then raise the last exception of a callback."""
    # These imports need confluent-kafka, which is installed only where a caller has a consumer.
    from confluent_kafka import KafkaException  # noqa: PLC0415

    from tinykraft_wire.client.unread_records import pause_assignable_partitions  # noqa: PLC0415

    errors: list[BaseException] = []
    if is_static and not _uses_kip_848(consumer):  # Such a member would lose its place by unsubscribing.
        pause_assignable_partitions(consumer)
    else:
        try:
            consumer.unsubscribe()
        except KafkaException:  # It fails after a fatal error, and then `close` runs no callback.
            return
        # The classic protocol postpones the unsubscription until the current rebalance has ended.
        deadline = time.monotonic() + LEAVE_TIMEOUT_SECONDS
        while _is_classic_member(consumer) and time.monotonic() < deadline:
            errors += _run_callbacks(consumer)
            time.sleep(POLL_SECONDS)
    errors += _run_callbacks(consumer)
    if errors:
        raise errors[-1]


def _run_callbacks(consumer: "Consumer") -> list[BaseException]:
    """Poll until nothing is queued, and return what the callbacks have raised."""
    from tinykraft_wire.client.unread_records import poll_without_consuming  # noqa: PLC0415 - it needs confluent-kafka

    errors = []
    for _ in range(_POLLS_MAX):
        try:
            if not poll_without_consuming(consumer):
                break
        except BaseException as error:  # noqa: BLE001 - even after sys.exit(), a callback left in the queue could deadlock
            errors.append(error)
    return errors


def _is_closed(consumer: "Consumer") -> bool:
    try:
        consumer.memberid()
    except RuntimeError:
        return True
    return False


def _has_instance_id(consumer: "Consumer") -> bool:
    metadata: bytes = consumer.consumer_group_metadata()
    return metadata.startswith(_GROUP_METADATA_PREFIX) and metadata.endswith(b"\0")


def _uses_kip_848(consumer: "Consumer") -> bool:
    return len(consumer.memberid() or "") == KIP_848_MEMBER_ID_LENGTH


def _is_classic_member(consumer: "Consumer") -> bool:
    """Return whether the consumer is in a group of the classic protocol. It forgets its member id when it leaves."""
    return bool(consumer.memberid()) and not _uses_kip_848(consumer)
