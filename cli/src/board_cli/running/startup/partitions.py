"""Reads the setting BOARD_PARTITIONS, and reads and writes the partition history, which keeps keys in place (ADR 0094).

A key is an id that contains its creation time. The services' producers (outbox relays) hash it over the number of
partitions that applied at that time, so adding partitions moves no key. HISTORY_TOPIC has a `Period` for each number; it exists
only once a board has more than DEFAULT. Setup announces a new number there before it adds partitions, so event topics with more
partitions than announced show that the history is lost.
"""

import json
import os
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft_wire.client.closing import closing_consumer
from tinykraft_wire.client.delivery_reports import produce_and_wait
from tinykraft_wire.client.failover import with_failover

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.services import TOPICS

VARIABLE = "BOARD_PARTITIONS"
RECOVERY_VARIABLE = "BOARD_RECOVER_PARTITIONS"
DEFAULT, MAXIMUM = 3, 64
HISTORY_TOPIC = "partition-history"
# The delay before a new number applies: relays cache the history for 20 s, and consumers need as long to find new partitions.
NOTICE_SECONDS = 60
TIMEOUT_SECONDS = 10
LOST = (
    f"the event topics have more partitions than the topic {HISTORY_TOPIC} accounts for, so it is unknown which partition each "
    "post has. That topic was deleted, emptied or hidden by an ACL, or partitions were added by hand. Let the board's users read "
    f"it, or start the board once with {RECOVERY_VARIABLE}=1, which reconstructs it from the events"
)


class Period(NamedTuple):
    """Keys whose ids were generated at or after `from_ms`, in Unix time, are spread over this many partitions."""

    from_ms: int
    partitions: int


@dataclass
class History:
    recorded: int = DEFAULT  # The number of partitions of the newest period.
    announced: int = DEFAULT  # The same, or a higher number if `announce` was called after that period was written.
    has_beginning: bool = True  # False if the topic's first records are deleted; then only DEFAULT partitions are explained.

    def explains(self, counts: Iterable[int]) -> bool:
        """Return whether this is the whole history of topics with these numbers of partitions."""
        return max(counts, default=DEFAULT) <= (self.announced if self.has_beginning else DEFAULT)


def configured() -> int:
    """Return the number of partitions that the environment asks for. Raises CliError if it is invalid."""
    text = os.environ.get(VARIABLE) or str(DEFAULT)
    with suppress(ValueError):
        if DEFAULT <= int(text) <= MAXIMUM:
            return int(text)
    raise CliError(f"{VARIABLE} must be a whole number from {DEFAULT} to {MAXIMUM}, not {text!r}")


def is_recovery_wanted() -> bool:
    """Return whether the environment asks to reconstruct a lost history. Raises CliError if its value is invalid."""
    if (text := os.environ.get(RECOVERY_VARIABLE) or "0") not in ("0", "1"):
        raise CliError(f"{RECOVERY_VARIABLE} must be 0 or 1, not {text!r}")
    return text == "1"


def recorded(bootstrap_servers: str) -> int:
    """Return the newest number in the history. Raises KafkaException if the history cannot be read."""
    return read(bootstrap_servers).recorded


def read(bootstrap_servers: str) -> History:
    """Read the history by the rules of `servicekit.outbox.partition_history.History`. Raises KafkaException if that fails."""
    history = None
    with closing_consumer(Consumer(kafka_clients.for_consumer(bootstrap_servers, {"enable.partition.eof": True}))) as consumer:
        consumer.assign([TopicPartition(HISTORY_TOPIC, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            if history is None:  # The first message, a record or the EOF event, shows at which offset the topic begins.
                history = History(has_beginning=message.offset() == 0)
            if (error := message.error()) is not None:
                if error.code() == KafkaError._PARTITION_EOF:
                    return history
                raise KafkaException(error)
            # A malformed record is skipped, as the relays do.
            with suppress(ValueError, LookupError, TypeError, OverflowError):
                fields = json.loads(message.value() or b"")
                if "raising_to" in fields:  # Written by `announce`; every other record is a `Period`.
                    history.announced = max(history.announced, int(fields["raising_to"]))
                elif (period := Period(int(fields["from_ms"]), int(fields["partitions"]))).partitions > 0:
                    # A period from time 0 replaces all earlier ones, so it counts as the beginning.
                    history = History(period.partitions, period.partitions, history.has_beginning or period.from_ms == 0)
    raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"no broker serves the topic {HISTORY_TOPIC}"))


def problem(bootstrap_servers: str) -> str:
    """Return why a starting relay could not choose partitions, or an empty string if it can. `board status` shows this."""
    try:
        topics = AdminClient(kafka_clients.for_producer(bootstrap_servers)).list_topics(timeout=TIMEOUT_SECONDS).topics
        history = read(bootstrap_servers) if HISTORY_TOPIC in topics else History()
    except KafkaException as error:
        return f"the topic {HISTORY_TOPIC} cannot be read: {error.args[0].str()}"
    return "" if history.explains(len(topics[name].partitions) for name in TOPICS if name in topics) else LOST


def announce(bootstrap_servers: str, count: int) -> None:
    """Note that the topics are about to get `count` partitions. Raises KafkaException unless the record is acknowledged."""
    append(bootstrap_servers, {"raising_to": count})


def record(bootstrap_servers: str, count: int, delay_seconds: float | None) -> None:
    """Spread the ids generated after the delay, or all ids if it is None, over `count` partitions. Raises KafkaException."""
    from_ms = 0 if delay_seconds is None else int((time.time() + delay_seconds) * 1000)
    append(bootstrap_servers, Period(from_ms, count)._asdict())


def append(bootstrap_servers: str, fields: Mapping[str, int]) -> None:
    """Append a record to the history. Raises KafkaException unless it is acknowledged."""
    settings = {"acks": "all", "enable.idempotence": True, "delivery.timeout.ms": TIMEOUT_SECONDS * 1000}
    producer = Producer(with_failover(kafka_clients.for_producer(bootstrap_servers, settings)))
    produce_and_wait(producer, HISTORY_TOPIC, value=json.dumps(fields).encode(), partition=0)
