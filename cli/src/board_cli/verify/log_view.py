"""Replays the whole event log for `board verify`, to get the latest state of each article and its counts for each day."""

import json
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any
from zoneinfo import ZoneInfo

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from tinykraft_wire.client.closing import close_consumer

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import TOPICS
from board_cli.verify.causes import Causes, is_imported
from board_cli.verify.completeness import MARKS, Completeness

TIMEOUT_SECONDS = 30.0
BATCH = 1000
BATCH_SECONDS = 0.1  # consume() waits this long for a full batch; shorter than TIMEOUT_SECONDS, the limit without any record.
# What a consumer reports for a damaged batch. _NOT_IMPLEMENTED stands for an unknown magic byte.
DAMAGE_ERRORS = (KafkaError._BAD_MSG, KafkaError._BAD_COMPRESSION, KafkaError._NOT_IMPLEMENTED, KafkaError.INVALID_MSG)
ZONE = ZoneInfo(os.environ.get("BOARD_ZONE") or "Asia/Seoul")

# After these events an article is in no list; a newer article.updated restores a hidden one.
GONE_TYPES = ("article.deleted", "article.hidden")
ARTICLE_TYPES = ("article.created", "article.updated", *GONE_TYPES)
LIKE_TYPES = ("article.liked", "article.unliked", "article.likes-counted")
COMMENT_TYPES = ("comment.created", "comment.updated", "comment.deleted", "comment.counted")
VIEW_TYPES = ("article.viewed",)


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
    created_day: date | None = None
    likes: Count = field(default_factory=Count)
    comments: Count = field(default_factory=Count)
    likes_by_day: dict[date, Count] = field(default_factory=dict)
    comments_by_day: dict[date, Count] = field(default_factory=dict)
    views_by_day: dict[date, Count] = field(default_factory=dict)

    def first_day_counts(self) -> tuple[int, int, int]:
        """Likes, comments and views as they were at the end of the day of its creation."""
        if self.created_day is None:
            return 0, 0, 0
        likes, comments, views = (
            self._at_end_of(days, self.created_day) for days in (self.likes_by_day, self.comments_by_day, self.views_by_day)
        )
        return likes, comments, views

    def score(self) -> float:
        """Return the score by which the list of popular articles ranks it, from the counts of the article's first day."""
        # Imported here, so that a mistake in an edited formula breaks no other command that uses this module.
        from popular import scoring  # noqa: PLC0415

        if is_imported(self.article_id):
            return 0
        likes, comments, views = self.first_day_counts()
        try:
            return scoring.score(likes, comments, views)
        except (ArithmeticError, ValueError) as error:
            counts = f"{likes} likes, {comments} comments and {views} views"
            raise CliError(f"the popular score fails for {counts}: {error}; correct it in {scoring.__file__}") from error

    @staticmethod
    def _at_end_of(counts: dict[date, Count], last: date) -> int:
        newest = max((count for day, count in counts.items() if day <= last), key=lambda count: count.version, default=Count())
        return newest.count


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
        try:
            event = json.loads(value or b"")
            if event["type"] in MARKS and partition is not None:  # A marker of a republish, in which a service resends its state.
                self.partitions[partition].take(event)
            else:
                self._apply(event)
                self.causes.take(event)
        except (ValueError, KeyError, TypeError, AttributeError):
            self.unreadable += 1

    def _apply(self, event: dict[str, Any]) -> None:
        kind = event["type"]
        if kind not in ARTICLE_TYPES + LIKE_TYPES + COMMENT_TYPES + VIEW_TYPES:
            return
        # Parse everything first, so that a malformed event changes nothing. Events carry running totals, not increments.
        data, day = event["data"], _day(event["time"])
        version, article_id = int(event["aggregateversion"]), str(event["subject"])
        if kind in LIKE_TYPES:
            count = int(data["like_count"])
            article = self._article(article_id)
            article.likes.take_newer(version, count)
            article.likes_by_day.setdefault(day, Count()).take_newer(version, count)
        elif kind in COMMENT_TYPES:
            count = int(data["comment_count"])
            article = self._article(article_id)
            article.comments.take_newer(version, count)
            article.comments_by_day.setdefault(day, Count()).take_newer(version, count)
        elif kind in VIEW_TYPES:
            count = int(data["view_count"])
            self._article(article_id).views_by_day.setdefault(day, Count()).take_newer(version, count)
        else:
            board_id, title, created_day = data["board_id"], data.get("title", ""), _day(data["created_at"])
            article = self._article(article_id)
            if version > article.version:
                article.version, article.board_id, article.title, article.created_day = version, board_id, title, created_day
                article.deleted = kind in GONE_TYPES

    def _article(self, article_id: str) -> LogArticle:
        return self.articles.setdefault(article_id, LogArticle(article_id))

    def popular(self, day: date, size: int) -> list[tuple[str, float]]:
        """Return the article ids and scores of the day's list, best first. In a tie the newer id comes first."""
        scores = [(a.score(), int(a.article_id)) for a in self.articles.values() if a.created_day == day and not a.deleted]
        return [(str(article_id), score) for score, article_id in sorted(scores, reverse=True) if score > 0][:size]


def _day(time: str) -> date:
    return datetime.fromisoformat(time).astimezone(ZONE).date()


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
