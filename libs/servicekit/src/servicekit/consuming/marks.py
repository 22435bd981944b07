"""Marks: records by which the log itself says whether it is complete.

A republish writes BEGAN and ENDED into every partition; all that its source has said before BEGAN is said again before ENDED.
INCOMPLETE says that the log does not have the state of a source's database. Marks are CloudEvents, and consumers skip them as
they skip every type that they do not handle.
"""

import uuid
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from confluent_kafka import KafkaError, KafkaException, Message, Producer

from servicekit.consuming.positions import Partition
from servicekit.consuming.records import open_record
from servicekit.envelope import CONTENT_TYPE, SOURCES, BadEvent, Envelope, UnknownType, encode
from servicekit.runtime.correlation import require_id

BEGAN, ENDED, INCOMPLETE = TYPES = ("log.republish-began", "log.republish-ended", "log.incomplete")
REMEDY = "run `board republish`"
FLUSH_SECONDS = 30.0


def write(producer: Producer, partitions: Iterable[Partition], mark: Envelope) -> dict[Partition, int]:
    """Write a mark into each partition; returns its offsets. KafkaException."""
    wanted, offsets, errors = list(partitions), {}, []

    def reported(error: KafkaError | None, message: Message) -> None:
        if error is None:
            offsets[str(message.topic()), int(message.partition() or 0)] = int(message.offset() or 0)
        else:
            errors.append(error)

    for topic, number in wanted:
        producer.produce(
            topic, encode(mark), mark.subject.encode(), number, headers=[("content-type", CONTENT_TYPE)], on_delivery=reported
        )
    producer.flush(FLUSH_SECONDS)
    if len(offsets) < len(wanted):
        raise KafkaException(errors[0] if errors else KafkaError(KafkaError._TIMED_OUT))
    return offsets


def make(mark_type: str, source: str, time: datetime, **data: str) -> Envelope:
    """BEGAN and ENDED have the `run` and, in a repair, the `fault`; INCOMPLETE a `reason`, and the time when it was noticed."""
    return Envelope(str(uuid.uuid4()), source, mark_type, 1, time, source, None, None, require_id(), dict(data))


@dataclass(frozen=True)
class _Found:
    offset: int
    mark: Envelope


class Coverage:
    """What the marks of one partition say. Give it the records in their order."""

    def __init__(self, partition: Partition, start: int) -> None:
        """`start`: the log start offset."""
        self._name, self._start = f"{partition[0]}-{partition[1]}", start
        self._sources = SOURCES.get(partition[0], ())
        self._begun: dict[tuple[str, str], _Found] = {}
        # By source: the beginning of its newest republish that has ended, and its newest complaint.
        self._whole: dict[str, _Found] = {}
        self._complaints: dict[str, _Found] = {}

    def take(self, message: Message) -> None:
        try:
            mark = open_record(message, TYPES)
        except (UnknownType, BadEvent):
            return
        found, run = _Found(int(message.offset() or 0), mark), (mark.source, str(mark.data.get("run")))
        if mark.type == BEGAN:
            self._begun[run] = found
        elif mark.type == INCOMPLETE:
            self._complaints[mark.source] = found
        elif (began := self._begun.pop(run, None)) and began.offset >= self._whole.get(mark.source, began).offset:
            self._whole[mark.source] = began

    def safe_cut(self) -> int | None:
        """The offset before which no record is needed; None unless every source has republished."""
        if not self._whole or any(source not in self._whole for source in self._sources):
            return None
        return min(began.offset for began in self._whole.values())

    def lack(self, *, is_replaced: bool = False) -> str | None:
        """Why the partition does not have the whole state; None when it has. `is_replaced`: there was another such topic."""
        for source, complaint in self._complaints.items():
            began = self._whole.get(source)
            # A complaint may be written while the republish that answers it has begun.
            if began is None or (began.offset < complaint.offset and began.mark.time < complaint.mark.time):
                return f"{self._name} does not have the state of {source}: {complaint.mark.data.get('reason')}"
        if self.safe_cut() is not None:
            return None
        if self._start > 0:
            return f"{self._name} begins at offset {self._start}: older events are deleted and would be missing"
        return f"{self._name} has replaced a former topic, whose events would be missing" if is_replaced else None
