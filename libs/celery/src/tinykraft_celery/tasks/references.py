"""A reference stands in for a task that is too large for the delayed or the dead-letter topic (the claim check pattern).

It is a record with an empty value, whose header `stored_at` says where the original record is in its queue's topic. Even when it
is acknowledged, the original stays there for as long as the reference exists, unless it is purged. The header `checksum` tells
it from another task that got its offset after the log had gone back. References of earlier releases have none.
"""

import re
import zlib

from tinykraft_wire.record.records import Record

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.kafka.locks import Position
from tinykraft_celery.kafka.producer import Outgoing
from tinykraft_celery.kafka.reader import Reader
from tinykraft_celery.tasks import records
from tinykraft_celery.topics import QueueTopics, Topic

_PLACE = re.compile(r"(?P<level>[0-9]+) (?P<partition>[0-9]+) (?P<offset>[0-9]+) (?P<topic_id>.+)")


def as_reference(record: Outgoing, level: int, position: Position) -> Outgoing:
    place = f"{level} {position.partition} {position.offset} {position.topic_id}"
    return Outgoing(record.key, b"", [*record.headers, *records.headers(stored_at=place, checksum=_checksum(record.value))])


def _checksum(value: bytes | None) -> str:
    return f"{zlib.crc32(value or b''):08x}"


def task_in(record: Record, cluster: Cluster, topics: QueueTopics) -> bytes | None:
    """Return the record's value, or the task that it refers to. Return None if that task was deleted or lost."""
    place = _place_in(record)
    if place is None:
        return record.value or b""
    topic = topics.waiting.get(int(place["level"]))  # A queue has one topic for each priority level.
    if topic is None or (placement := cluster.find(topic)) is None or str(placement.id) != place["topic_id"]:
        return None
    found = Reader(cluster, topic).look_up([int(place["offset"])], int(place["partition"]))
    return next((task.value for task in found if records.text(record, "checksum") in ("", _checksum(task.value))), None)


class References(Reader):
    """Follows the delayed or the dead-letter topic, and keeps only where its references point. It is not thread-safe."""

    def __init__(self, cluster: Cluster, topic: Topic) -> None:
        super().__init__(cluster, topic)
        self._places: dict[bytes | None, re.Match[str]] = {}  # By the key of the reference.

    def offsets_in(self, placement: Placement, partition: int) -> list[int]:
        """Read the topic to its end, and return the offsets of this partition that it still refers to."""
        self.at_end = False
        while not self.at_end:
            for record in self.read():
                self._places.pop(record.key, None)
                if place := _place_in(record):
                    self._places[record.key] = place
        in_topic = [place for place in self._places.values() if place["topic_id"] == str(placement.id)]
        return [int(place["offset"]) for place in in_topic if int(place["partition"]) == partition]

    def begin_again(self) -> None:
        self._places.clear()


def _place_in(record: Record) -> re.Match[str] | None:
    return None if record.value else _PLACE.fullmatch(records.text(record, "stored_at"))
