"""A consumer with which drills (failure experiments) read topics from chosen offsets. It joins no group and commits nothing."""

import json
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from board_cli.deployment import kafka_clients

Place = tuple[str, int]  # A topic and a partition number.
POLL_SECONDS = 0.1
VIEWED = "article.viewed"  # The type of the event for a page view.
TIMEOUT_SECONDS = 20.0


@dataclass(frozen=True)
class Record:
    """A consumed record. `written` is the producer's timestamp, in seconds since the epoch."""

    topic: str
    partition: int
    offset: int
    key: str
    value: bytes
    written: float

    @property
    def place(self) -> Place:
        return self.topic, self.partition

    @property
    def event(self) -> dict[str, Any]:
        """Return the event in the record's value. Raises ValueError if that is not JSON."""
        return dict(json.loads(self.value))

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}@{self.offset}"


class Tail:
    """A context manager that collects records in the order of arrival. Reading raises KafkaException on a broker's error."""

    def __init__(
        self, bootstrap_servers: str, starts: Mapping[Place, int], group: str = "board-drill", isolation: str = "read_committed"
    ) -> None:
        """`starts` has the first offset of each partition. OFFSET_STORED stands for the offset that `group` has committed."""
        self.records: list[Record] = []
        settings = {
            "group.id": group,  # Required by the client. Nothing is committed, so no group appears.
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "isolation.level": isolation,
            # The client reports a partition's end only after an empty Fetch, so that wait is kept short.
            "fetch.wait.max.ms": 100,
        }
        self._consumer = Consumer(kafka_clients.for_consumer(bootstrap_servers, settings))
        self._consumer.assign([TopicPartition(*place, offset) for place, offset in starts.items()])
        self._unread = set(starts)  # The partitions that have not been read to their end.

    def __enter__(self) -> "Tail":
        return self

    def __exit__(self, *_: object) -> None:
        close_consumer(self._consumer)

    def read(self, seconds: float) -> None:
        self._poll_until(lambda: False, seconds)

    def read_to_the_end(self, timeout_seconds: float) -> bool:
        """Read every partition to its end. Return False on timeout."""
        return self._poll_until(lambda: not self._unread, timeout_seconds)

    def of(self, keys: Collection[str], count: int = 0, timeout_seconds: float = TIMEOUT_SECONDS) -> list[Record]:
        """Wait for `count` records with these keys, and return all found so far. Page views, which anyone causes, are skipped."""

        def matches() -> list[Record]:
            return [record for record in self.records if record.key in keys and record.event["type"] != VIEWED]

        self._poll_until(lambda: len(matches()) >= count, timeout_seconds)
        return matches()

    def _poll_until(self, predicate: Callable[[], bool], seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        while not predicate():
            if time.monotonic() > deadline:
                return False
            message = self._consumer.poll(POLL_SECONDS)
            if message is not None:
                self._take(message)
        return True

    def _take(self, message: Message) -> None:
        topic, partition, offset, error = message.topic(), message.partition(), message.offset(), message.error()
        if error is not None and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        assert topic is not None and partition is not None and offset is not None
        if error is not None:
            self._unread.discard((topic, partition))
            return
        (_, written_ms), value = message.timestamp(), message.value()
        key = (message.key() or b"").decode(errors="replace")
        self.records.append(Record(topic, partition, offset, key, value or b"", written_ms / 1000))
