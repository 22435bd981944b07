"""Closes a consumer of confluent-kafka without the deadlock that its own `close` can cause during a rebalance.

`Consumer.close` queues a rebalance callback that revokes the partitions. If an earlier callback is still queued, librdkafka shuts
the group down after the first of the two, and the second waits for it for ever (librdkafka's issues 4041 and 4884). It waits with
the GIL held, so every thread of the process stops. A consumer that has left its group beforehand has no callback left to run.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from confluent_kafka import Consumer

LEAVE_TIMEOUT_SECONDS = 5.0
POLL_SECONDS = 0.02
# Under KIP-848 the client makes its own member id, a UUID in base64. A classic one ends with a UUID of 36 characters.
KIP_848_MEMBER_ID_LENGTH = 22


def close_consumer(consumer: "Consumer", *, is_static: bool = False) -> None:
    """Leave the consumer's group, if it has joined one, and close it. Call it in the thread that polls.

    As with `Consumer.close`, the rebalance callbacks run, and automatic commits store the offsets of the records that were
    returned. Pass `is_static` for a consumer with a `group.instance.id`, which keeps its membership over a restart.
    """
    from confluent_kafka import KafkaException  # noqa: PLC0415 - only a caller that has a consumer needs this library

    deadline = time.monotonic() + LEAVE_TIMEOUT_SECONDS
    try:
        with suppress(KafkaException):  # After a fatal error these calls fail, and `close` runs no callback.
            if not (is_static and _is_classic_member(consumer)):  # Such a member would lose its place by unsubscribing.
                consumer.unsubscribe()
                # The classic protocol postpones that until the current rebalance has ended.
                while _is_classic_member(consumer) and time.monotonic() < deadline:
                    _run_callbacks(consumer, deadline)
                    time.sleep(POLL_SECONDS)
            _run_callbacks(consumer, deadline)
    finally:
        consumer.close()


@contextmanager
def closing_consumer(consumer: "Consumer") -> Iterator["Consumer"]:
    """Like `contextlib.closing`, with `close_consumer`."""
    try:
        yield consumer
    finally:
        close_consumer(consumer)


def _is_classic_member(consumer: "Consumer") -> bool:
    """Return whether the consumer is in a group of the classic protocol. It forgets its member id when it leaves."""
    member_id: str | None = consumer.memberid()  # The library's type stub omits None.
    return member_id is not None and len(member_id) != KIP_848_MEMBER_ID_LENGTH


def _run_callbacks(consumer: "Consumer", deadline: float) -> None:
    """Poll until nothing is queued. The partitions are paused, because a record that a poll returns counts as consumed."""
    consumer.pause(consumer.assignment())
    while consumer.poll(0) is not None and time.monotonic() < deadline:
        pass
