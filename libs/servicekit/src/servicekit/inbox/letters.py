"""Lists, replays and drops the inbox's dead letters: copies of events whose handlers kept failing, in a topic of their own.

A letter is open until it is replayed or dropped, which adds a `ClosedLetter` row. A replay handles the copy of the event that is
in the letter, so it works after retention has deleted the original. The group's position stays as it is, and no other group gets
the event again.
"""

import hashlib
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace

from confluent_kafka import KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import closing_consumer

from servicekit.consuming import replaying
from servicekit.consuming.dead_letters import dead_letter_topic
from servicekit.consuming.log_ends import POLL_SECONDS, is_end, reader
from servicekit.consuming.positions import DependencyDown, Partition, Step
from servicekit.consuming.records import Record, headers_of
from servicekit.consuming.topics import Topics
from servicekit.inbox.handling import Inbox
from servicekit.inbox.models import ClosedLetter, ConsumedPosition, database
from servicekit.inbox.outages import guarded

READ_TIMEOUT_SECONDS = 15.0


@dataclass(frozen=True)
class Letter:
    """A record of a dead letter topic. `topic`, `partition` and `offset` are those of the original record."""

    message: Message
    topic: str
    partition: int
    offset: int
    time: str
    reason: str
    has_value: bool  # False if the event was too large to be copied into the letter.

    @property
    def id(self) -> str:
        return f"{self.topic}:{self.partition}:{self.offset}"

    @property
    def timestamp_ms(self) -> int | None:
        """The timestamp of the original record. Letters of earlier releases have none."""
        text = Record.of(self.message).header("dlt.timestamp") or ""
        return int(text) if re.fullmatch("-?[0-9]{1,19}", text) else None

    @property
    def original(self) -> Record:
        """The copied record with its own place and timestamp, from which a decoder may derive the event's id."""
        copy = Record.of(self.message)
        timestamp_ms = copy.timestamp_ms if self.timestamp_ms is None else self.timestamp_ms
        return replace(copy, topic=self.topic, partition=self.partition, offset=self.offset, timestamp_ms=timestamp_ms)

    @property
    def digest(self) -> str:
        """Identifies the letter itself. The timestamp distinguishes it from a letter at the same offset of a recreated topic."""
        place = (self.message.topic(), self.message.partition(), self.message.offset(), self.message.timestamp()[1])
        return hashlib.sha256(repr(place).encode()).hexdigest()


def _letter(message: Message, topic: str) -> Letter:
    """Parse a letter. A record that somebody else wrote to this topic lacks our headers, and is named by its own offset."""
    headers = {name: value.decode(errors="replace") for name, value in headers_of(message) if isinstance(value, bytes)}
    try:
        partition, offset = int(headers["dlt.partition"]), int(headers["dlt.offset"])
    except (KeyError, ValueError):
        partition, offset = message.partition() or 0, message.offset() or 0
    when, reason = headers.get("dlt.time", "unknown time"), headers.get("dlt.reason", "no reason is given")
    return Letter(message, topic, partition, offset, when, reason, has_value="dlt.value" not in headers)


class Letters:
    """The dead letters of one inbox. All methods raise DependencyDown if Kafka or the database does not respond."""

    def __init__(self, bootstrap_servers: str, group: str, inbox: Inbox) -> None:
        self._bootstrap_servers, self._group, self._inbox = bootstrap_servers, group, inbox

    def open(self) -> Iterator[Letter]:
        """Yield the letters that were neither replayed nor dropped. Those of one key come in the order in which they failed."""
        with guarded():
            # A handler may name a regular expression. The stored positions tell which topics it has matched.
            consumed_topics = set(ConsumedPosition.objects.using(database()).values_list("topic", flat=True))
            closed_digests = set(ClosedLetter.objects.using(database()).values_list("digest", flat=True))
        names = consumed_topics.union(self._inbox.topics)
        topics = {topic for topic in names if self._inbox.reads(topic) and not topic.startswith("^")}
        original_topics = {dead_letter_topic(topic, self._group): topic for topic in topics}
        try:
            for message in self._read(self._ranges(sorted(original_topics))):
                letter = _letter(message, original_topics[str(message.topic())])
                if letter.digest not in closed_digests:
                    yield letter
        except KafkaException as error:
            raise DependencyDown(f"the dead letters cannot be read from {self._bootstrap_servers}: {error}") from error

    def _ranges(self, names: list[str]) -> dict[Partition, range]:
        """Return the offsets of the partitions that have letters. A topic may not exist before its first letter."""
        cluster = Topics(self._bootstrap_servers, "dead-letters")
        topics = cluster.describe(names) if names else {}
        partitions = [(name, number) for name, topic in topics.items() for number in range(topic.partitions)]
        return {partition: offsets for partition in partitions if (offsets := cluster.offsets(*partition))}

    def _read(self, ranges: dict[Partition, range]) -> Iterator[Message]:
        with closing_consumer(reader(self._bootstrap_servers, "dead-letters", tells_end=True)) as consumer:
            for partition, offsets in ranges.items():
                consumer.assign([TopicPartition(*partition, offsets.start)])
                position, received_at = offsets.start, time.monotonic()
                while position < offsets.stop:
                    if (message := consumer.poll(POLL_SECONDS)) is None:
                        if time.monotonic() - received_at > READ_TIMEOUT_SECONDS:
                            raise DependencyDown(f"{partition[0]}-{partition[1]} sent nothing for {READ_TIMEOUT_SECONDS:g} s")
                        continue
                    if is_end(message):
                        break
                    if message.error() is not None:
                        raise KafkaException(message.error())
                    yield message
                    position, received_at = int(message.offset() or 0) + 1, time.monotonic()

    def replay(self, letter: Letter) -> None:
        """Handle the event, unless it has taken effect already, and close the letter.

        Raises StillFails if it is unreadable, has no handler or fails again, and NoRecord if neither letter nor log has it.
        """
        record = letter.original
        if not letter.has_value:
            place = letter.topic, letter.partition, letter.offset
            record = Record.of(replaying.read_record(self._bootstrap_servers, *place, timestamp_ms=letter.timestamp_ms))
        envelope = replaying.open_again(record, self._inbox)
        if not self._inbox.subscriptions_of(envelope, letter.topic):
            raise replaying.StillFails(f"no handler takes {envelope.type} from {letter.topic} any more")
        step = Step(letter.topic, letter.partition, letter.offset, letter.offset + 1, is_repeated=True)
        replaying.apply_again(self._inbox, step, envelope)
        # If the process dies here, the next replay finds the event's id in the inbox and only closes the letter.
        self.close(letter)

    def close(self, letter: Letter) -> None:
        """Mark the letter as done, so that it is no longer listed or replayed."""
        with guarded():
            ClosedLetter.objects.using(database()).get_or_create(digest=letter.digest)
