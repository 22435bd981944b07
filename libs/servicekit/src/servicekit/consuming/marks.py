"""Marks are special events in a topic that tell whether the topic has everything needed to rebuild a projection (read model).

In a republish, a source (a publishing service) writes BEGAN into every partition, then its database's whole state, then ENDED. So
that source's records before BEGAN are no longer needed. INCOMPLETE says that the log lacks part of a source's state. Marks are
CloudEvents, and consumers skip them like every type that they do not handle.
"""

import uuid
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from confluent_kafka import KafkaError, KafkaException, Message, Producer
from tinykraft_wire.client.delivery_reports import delivery_error

from servicekit.consuming.positions import Partition
from servicekit.consuming.records import Headers, open_record
from servicekit.correlation import require_id
from servicekit.envelope import CONTENT_TYPE, SOURCES, BadEvent, Envelope, UnknownType, encode

BEGAN, ENDED, INCOMPLETE = TYPES = ("log.republish-began", "log.republish-ended", "log.incomplete")
REMEDY = "run `board republish`"
FLUSH_SECONDS = 30.0
# A cluster that went back gives out producer ids again which running producers still use. It could then acknowledge a mark as
# the duplicate of another producer's batch, and drop it. So the marks of a fault are sent without an id. Repeats do no harm.
WITHOUT_PRODUCER_ID = {"enable.idempotence": False}


def write(producer: Producer, partitions: Iterable[Partition], mark: Envelope) -> dict[Partition, int]:
    """Write the mark into each partition, and return its offsets. Raises KafkaException unless all are acknowledged."""
    targets = list(partitions)
    offsets, errors = {}, []

    def on_delivery(error: KafkaError | None, message: Message) -> None:
        error = delivery_error(error, message)
        if error is None:
            offsets[str(message.topic()), int(message.partition() or 0)] = int(message.offset() or 0)
        else:
            errors.append(error)

    for topic, number in targets:
        headers: Headers = [("content-type", CONTENT_TYPE)]
        producer.produce(topic, encode(mark), mark.subject.encode(), number, headers=headers, on_delivery=on_delivery)
    producer.flush(FLUSH_SECONDS)
    if len(offsets) < len(targets):
        raise KafkaException(errors[0] if errors else KafkaError(KafkaError._TIMED_OUT))
    return offsets


def make(mark_type: str, source: str, time: datetime, **data: str) -> Envelope:
    """Create a mark. The data of BEGAN and ENDED has `run`, the republish's id, and the `fault` that it repairs, if any.

    A fault is a disagreement between log and database. INCOMPLETE has a `reason`, and its time is when the fault was noticed.
    """
    # The data's version is 1, the subject is the source itself, and a mark has no aggregate or aggregate version.
    return Envelope(str(uuid.uuid4()), source, mark_type, 1, time, source, None, None, require_id(), dict(data))


@dataclass(frozen=True)
class _MarkAtOffset:
    offset: int
    mark: Envelope


class Coverage:
    """Works out from its marks whether one partition is complete. Pass its records to `take` in the order of the log."""

    def __init__(self, partition: Partition, start: int) -> None:
        """`start` is the partition's log start offset."""
        self._name, self._start = f"{partition[0]}-{partition[1]}", start
        self._sources = SOURCES.get(partition[0], ())  # The services that publish on this topic.
        self._open_republishes: dict[tuple[str, str], _MarkAtOffset] = {}  # BEGANs without an ENDED, by source and run.
        # For each source: the BEGAN of its newest republish that has ended, and its newest INCOMPLETE.
        self._complete_republishes: dict[str, _MarkAtOffset] = {}
        self._incomplete_marks: dict[str, _MarkAtOffset] = {}

    def take(self, message: Message) -> None:
        try:
            mark = open_record(message, TYPES)
        except (UnknownType, BadEvent):
            return
        if not isinstance(mark.data, dict):  # Another producer has used the type of a mark for something else.
            return
        mark_at_offset = _MarkAtOffset(int(message.offset() or 0), mark)
        republish = (mark.source, str(mark.data.get("run")))
        if mark.type == BEGAN:
            self._open_republishes[republish] = mark_at_offset
        elif mark.type == INCOMPLETE:
            self._incomplete_marks[mark.source] = mark_at_offset
        elif began := self._open_republishes.pop(republish, None):  # This is an ENDED, which counts only if its BEGAN was seen.
            previous = self._complete_republishes.get(mark.source)
            if previous is None or began.offset >= previous.offset:  # Of overlapping republishes, keep the one that began last.
                self._complete_republishes[mark.source] = began

    def safe_cut(self) -> int | None:
        """Return the offset before which no record is needed, or None unless every source has republished."""
        if not self._complete_republishes or any(source not in self._complete_republishes for source in self._sources):
            return None
        return min(began.offset for began in self._complete_republishes.values())

    def lack(self, *, is_replaced: bool = False) -> str | None:
        """Return why the partition lacks part of the state, or None. `is_replaced` says that its topic was recreated."""
        for source, incomplete in self._incomplete_marks.items():
            began = self._complete_republishes.get(source)
            # A republish repairs an INCOMPLETE unless it began earlier by both offset and time: the mark can be written late.
            if began is None or (began.offset < incomplete.offset and began.mark.time < incomplete.mark.time):
                return f"{self._name} does not have the state of {source}: {incomplete.mark.data.get('reason')}"
        if self.safe_cut() is not None:
            return None
        if self._start > 0:
            return f"{self._name} begins at offset {self._start}: older events are deleted and would be missing"
        return f"{self._name} has replaced a former topic, whose events would be missing" if is_replaced else None
