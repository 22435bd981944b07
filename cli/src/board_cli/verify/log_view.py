"""Replays the whole event log for `board verify`, to get the latest state of each article and its counts."""

import json
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import TOPICS
from board_cli.verify.causes import Causes, is_imported
from board_cli.verify.completeness import MARKS, Completeness
from board_cli.verify.people import People

if TYPE_CHECKING:
    from popular.scoring import RankedCount

TIMEOUT_SECONDS = 30.0
BATCH = 1000
BATCH_SECONDS = 0.1  # consume() waits this long for a full batch; shorter than TIMEOUT_SECONDS, the limit without any record.
# What a consumer reports for a damaged batch. _NOT_IMPLEMENTED stands for an unknown magic byte.
DAMAGE_ERRORS = (KafkaError._BAD_MSG, KafkaError._BAD_COMPRESSION, KafkaError._NOT_IMPLEMENTED, KafkaError.INVALID_MSG)

# After these events an article is in no list; a newer article.updated restores a hidden one.
GONE_TYPES = ("article.deleted", "article.hidden")
ARTICLE_TYPES = ("article.created", "article.updated", *GONE_TYPES)
LIKE_TYPES = ("article.liked", "article.unliked", "article.likes-counted")
COMMENT_TYPES = ("comment.created", "comment.updated", "comment.deleted", "comment.counted")


@dataclass
class Count:  # The value of a counter in the event with the highest version so far.
    version: int = 0
    count: int = 0

    def take_newer(self, version: int, count: int) -> None:
        if version > self.version:
            self.version, self.count = version, count


@dataclass
class LogArticle:
    article_id: str
    board_id: str = ""
    title: str = ""
    version: int = 0
    deleted: bool = False
    likes: Count = field(default_factory=Count)
    comments: Count = field(default_factory=Count)
    created_at: datetime | None = None
    writer_id: str | None = None
    people: People = field(default_factory=People)
    is_emptied: bool = False
    viewers: Count | None = None  # None if no event has their number.
    totals: defaultdict[str, Count] = field(default_factory=lambda: defaultdict(Count))  # By the name of each ranked count.

    def ranked_counts(self) -> tuple[int, ...]:
        """Return the counts that earn points. Likes, comments and views count people other than the author."""
        counts = {ranked.name: self.totals[ranked.name].count for ranked in _ranked_counts()}
        own_likes = int(self.writer_id in self.people.likers())
        counts["likes"] = max(0, self.likes.count - own_likes)
        counts["comments"] = len(self.people.commenters() - {self.writer_id})
        estimated_viewers = min(counts["views"], counts["likes"] + counts["comments"])
        counts["views"] = estimated_viewers if self.viewers is None else self.viewers.count
        return tuple(counts.values())

    def score(self) -> float:
        from popular import scoring  # noqa: PLC0415 - see `_ranked_counts`

        if self.deleted or self.is_emptied or is_imported(self.article_id):
            return 0
        counts = self.ranked_counts()
        try:
            return scoring.score(*counts)
        except (ArithmeticError, TypeError, ValueError) as error:
            *others, last = (f"{count} {ranked.name}" for ranked, count in zip(scoring.COUNTS, counts, strict=True))
            named = f"{', '.join(others)} and {last}"
            raise CliError(f"the popular score fails for {named}: {error}; correct it in {scoring.__file__}") from error


@dataclass
class LogView:
    """The board's state according to the event log."""

    articles: dict[str, LogArticle] = field(default_factory=dict)
    events: int = 0
    unreadable: int = 0  # Records that are not events.
    partitions: dict[tuple[str, int], Completeness] = field(default_factory=dict)  # Whether events are missing.
    causes: Causes = field(default_factory=Causes)  # What can cause a notification.

    def lacks(self) -> list[str]:
        """Describe each partition that does not have the whole state."""
        gaps = ((topic, number, completeness.lack()) for (topic, number), completeness in self.partitions.items())
        return [f"log, {topic}-{number} {lack}; run `{PROGRAM} republish`" for topic, number, lack in gaps if lack]

    def add(self, value: bytes | None, partition: tuple[str, int] | None = None) -> None:
        """Apply one record. Unknown event types are ignored, and a malformed event only counts as `unreadable`."""
        self.events += 1
        ranked_counts = _ranked_counts()
        try:
            event = json.loads(value or b"")
            if event["type"] in MARKS and partition is not None:  # A marker of a republish, in which a service resends its state.
                self.partitions[partition].take(event)
            else:
                self._apply(event, ranked_counts)
                self.causes.take(event)
        except (ValueError, KeyError, TypeError, AttributeError):
            self.unreadable += 1

    def _apply(self, event: dict[str, Any], ranked_counts: Sequence["RankedCount"]) -> None:
        kind = event["type"]
        carried = [ranked for ranked in ranked_counts if kind in ranked.events]
        if not carried and kind not in ARTICLE_TYPES + LIKE_TYPES + COMMENT_TYPES:
            return
        # Parse everything first, so that a malformed event changes nothing. Events carry running totals, not increments.
        data = event["data"]
        version, article_id = int(event["aggregateversion"]), str(event["subject"])
        totals = {
            ranked.name: Count(int(data.get(ranked.version_field, version)), int(data[ranked.count_field]))
            for ranked in carried
            if ranked.count_field in data  # An optional field is missing from older events.
        }
        if kind in LIKE_TYPES:
            count = int(data["like_count"])
            self._article(article_id).likes.take_newer(version, count)
        elif kind in COMMENT_TYPES:
            count = int(data["comment_count"])
            self._article(article_id).comments.take_newer(version, count)
        elif kind in ARTICLE_TYPES:
            self._take_content(article_id, version, data, deleted=kind in GONE_TYPES)
        elif kind == "article.viewed" and "viewer_count" in data:
            self._take_viewers(article_id, version, int(data["viewer_count"]))
        article = self._article(article_id)
        article.people.take(kind, version, data)
        for name, total in totals.items():
            article.totals[name].take_newer(total.version, total.count)

    def _take_content(self, article_id: str, version: int, data: dict[str, Any], *, deleted: bool) -> None:
        board_id = data["board_id"]
        created_at = datetime.fromisoformat(data["created_at"]).astimezone(UTC)
        article = self._article(article_id)
        if version > article.version:
            article.version, article.deleted = version, deleted
            article.board_id, article.title, article.writer_id = board_id, data.get("title", ""), data.get("writer_id")
            article.created_at, article.is_emptied = created_at, data.get("is_emptied", False)

    def _take_viewers(self, article_id: str, version: int, count: int) -> None:
        article = self._article(article_id)
        article.viewers = article.viewers or Count()
        article.viewers.take_newer(version, count)

    def _article(self, article_id: str) -> LogArticle:
        if article_id not in self.articles:
            self.articles[article_id] = LogArticle(article_id)
        return self.articles[article_id]

    def popular(self, start: datetime, end: datetime, size: int) -> list[tuple[str, float]]:
        """Return the ids and scores of the best articles created from `start` until before `end`. In a tie the newer one wins."""
        articles = (article for article in self.articles.values() if article.created_at and start <= article.created_at < end)
        scores = [(article.score(), int(article.article_id)) for article in articles]
        return [(str(article_id), score) for score, article_id in sorted(scores, reverse=True) if score > 0][:size]


def _ranked_counts() -> Sequence["RankedCount"]:
    # Learners edit that file. It is imported here, so that a mistake in it breaks no command that only imports this module.
    from popular import scoring  # noqa: PLC0415

    return scoring.COUNTS


class UnreadableLog(CliError):
    """The brokers responded, but did not deliver all records of a partition intact."""


def read_log(bootstrap_servers: str, show: Callable[[int], object] = lambda count: None) -> LogView:
    """Read all topics to their current end, calling `show` with the events so far. Raises CliError if they cannot be read."""
    view = LogView()
    # Partition EOF events are needed, because transaction markers may follow the last record.
    settings = {"auto.offset.reset": "earliest", "enable.partition.eof": True, "check.crcs": True}
    consumer = Consumer(kafka_clients.for_consumer(bootstrap_servers, settings))
    try:
        metadata = consumer.list_topics(timeout=TIMEOUT_SECONDS)
        ends: dict[tuple[str, int], int] = {}
        for topic in TOPICS:
            for partition in metadata.topics[topic].partitions:
                start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=TIMEOUT_SECONDS)
                view.partitions[topic, partition] = Completeness(topic, start)
                if end > start:
                    ends[topic, partition] = end
        consumer.assign([TopicPartition(*partition, view.partitions[partition].start) for partition in ends])
        progress_at = time.monotonic()
        while ends:
            show(view.events)
            for message in consumer.consume(BATCH, timeout=BATCH_SECONDS):
                _read_message(view, message, ends)
                progress_at = time.monotonic()
            if time.monotonic() - progress_at > TIMEOUT_SECONDS:
                raise UnreadableLog(f"the log could not be read to its end; still missing: {sorted(ends)}")
    except KafkaException as error:
        raise CliError(f"the broker at {bootstrap_servers} does not answer: {error.args[0].str()}") from error
    finally:
        close_consumer(consumer)
    return view


def _read_message(view: LogView, message: Message, ends: dict[tuple[str, int], int]) -> None:
    """Add a record to the view, and remove its partition from `ends` once that is read to its end."""
    error, value = message.error(), message.value()
    topic, partition, offset = message.topic(), message.partition(), message.offset()
    if error is not None and error.code() in DAMAGE_ERRORS:
        raise UnreadableLog(f"{topic}-{partition} cannot be read: {error.str()}")
    if error is not None and error.code() != KafkaError._PARTITION_EOF:
        raise KafkaException(error)
    assert topic is not None and partition is not None and offset is not None
    if error is None:
        view.add(value, (topic, partition))
    next_offset = offset + 1 if error is None else offset  # An EOF event already has the next offset.
    if next_offset >= ends.get((topic, partition), 0):
        ends.pop((topic, partition), None)
