"""Converts Kafka records into rows for the console (the pages about the cluster), and hides what the reader may not see.

The log retains what people have deleted, so only staff may read all of it. Everybody else may read an event only if each text in
it is readable on the board right now: its post and comment are not deleted or hidden, and have not been edited since. PUBLIC is
an allow list by event type and field. Anything else, such as accounts, dead letters, queues, headers and who liked a post, is for
staff. So are the events of a service that is down.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TypeVar

from board_events import article as article_types
from board_events import comment as comment_types
from board_events.fields import COMMENT_TEXTS, POST_ATTRIBUTES, POST_TEXTS, poll_text
from servicekit.envelope import KINDS, BadEvent, Envelope, NewerVersion, UnknownType, decode, format_time
from servicekit.rest.fields import parse_id
from tinykraft_cluster.records import Excerpt, Marker, Outcome, Unreadable
from tinykraft_wire.record.records import Record

from board_web.kafka.console.backend import backend
from board_web.kafka.console.formatting import Formatted, Limits, as_json, as_text
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article, Comment

T = TypeVar("T", Article, Comment)
SHOWN_MAX = 2000  # In a list, longer keys and values are truncated to this many characters.
BYTES_SHOWN_MAX = 64
HEADERS_SHOWN_MAX = 32
IN_LIST = Limits(SHOWN_MAX, BYTES_SHOWN_MAX, HEADERS_SHOWN_MAX)
# For a record's own page. A value of 1 MiB, which is Kafka's default limit, fits in every format.
WHOLE = Limits(characters=4 << 20, binary_bytes=1 << 20, headers=1000)

_POLL = ("has_poll", "poll_text")
_BY_AUTHOR = (*POST_TEXTS, *POST_ATTRIBUTES)
_EDIT = ("modified_at", "edited_by_staff")
_ARTICLE = ("article_id", "board_id", *_BY_AUTHOR, "writer_id", "created_at", *_EDIT, "is_emptied", "version", "reading", *_POLL)
_COMMENT = ("comment_id", "article_id", *COMMENT_TEXTS)
_LIKES = ("article_id", "like_count", "like_version")
_COUNTS = ("comment_count", "comment_version")
# Type -> the fields of its data that everybody may read.
PUBLIC: Mapping[str, tuple[str, ...]] = {
    article_types.CREATED: _ARTICLE,
    article_types.UPDATED: _ARTICLE,
    article_types.MODERATED: ("article_id", "locked", "pinned", "moderation_version"),
    article_types.LIKED: _LIKES,
    article_types.UNLIKED: _LIKES,
    article_types.LIKES_COUNTED: _LIKES,
    article_types.VIEWED: ("article_id", "view_count", "view_version", "viewer_count"),
    comment_types.CREATED: (*_COMMENT, "parent_id", "writer_id", "created_at", "edited_by_staff", *_COUNTS),
    comment_types.UPDATED: (*_COMMENT, *_EDIT, *_COUNTS),
    comment_types.COUNTED: ("article_id", *_COUNTS),
}
# The fields that users write. An event is public only while they equal the current text on the board.
WRITTEN = tuple(dict.fromkeys(_BY_AUTHOR + COMMENT_TEXTS))


@dataclass(frozen=True)
class Entry:
    """A record as the console shows it.

    `key`, `type` and `value` are None if the reader may not see them; `type` also if the record is not an event. For an
    unreadable batch, `last` is its last offset and `problem` the reason. Transactional records and markers have `outcome` and
    `producer_id`.
    """

    offset: int
    timestamp_ms: int | None = None
    key: Formatted | None = None
    type: str | None = None
    value: Formatted | None = None
    headers: Sequence[tuple[Formatted, Formatted]] = ()
    article: Article | None = None
    comment_id: str | None = None
    last: int | None = None
    problem: str | None = None
    outcome: Outcome | None = None
    producer_id: int | None = None
    is_marker: bool = False
    headers_left_out: int = 0


@dataclass(frozen=True)
class Readable:
    """The posts and comments that everybody can read right now, by their ids."""

    articles: Mapping[str, Article] = field(default_factory=dict)
    comments: Mapping[str, Comment] = field(default_factory=dict)

    def article_of(self, event: Envelope | None) -> Article | None:
        return None if event is None else self.articles.get(event.data.get("article_id", ""))

    def comment_of(self, event: Envelope | None) -> Comment | None:
        if event is None:
            return None
        comment = self.comments.get(event.data.get("comment_id", ""))
        return comment if comment is not None and comment["article_id"] == event.subject else None  # The subject is a post id.


def entries(
    topic: str, records: Sequence[Record | Unreadable | Marker], *, for_staff: bool, limits: Limits = IN_LIST
) -> list[Entry]:
    """Convert records to entries, in the same order and with only what this reader may see."""
    events = [event_of(topic, record) if isinstance(record, Record) else None for record in records]
    readable = _readable([event for event in events if event is not None])
    return [
        _entry(raw, event, readable, limits, for_staff=for_staff) if isinstance(raw, Record) else _without_contents(raw)
        for raw, event in zip(records, events, strict=True)
    ]


def with_outcome(entry: Entry, excerpt: Excerpt) -> Entry:
    """Add the result of the entry's transaction, if it has one."""
    if entry.offset not in excerpt.outcomes:
        return entry
    return replace(entry, outcome=excerpt.outcomes[entry.offset], producer_id=excerpt.producers[entry.offset])


def stored_entry(record: Record, limits: Limits = IN_LIST) -> Entry:
    """Return the entry with the record's raw key, value and headers, which only staff may see."""
    headers = [(as_text(name.encode(), limits), as_text(value, limits)) for name, value in record.headers[: limits.headers]]
    return Entry(
        record.offset,
        record.timestamp,
        key=as_text(record.key, limits),
        value=as_json(record.value, limits),
        headers=headers,
        headers_left_out=len(record.headers) - len(headers),
    )


def public_texts(events: Sequence[Envelope]) -> list[str | None]:
    """Return the JSON that everybody may read of each event, or None. Raises Unavailable if a service cannot tell."""
    readable = Readable(
        by_id(board.article_states, _ids(events, "article_id")), by_id(board.comment_states, _ids(events, "comment_id"))
    )
    return [_public_text(event, readable.article_of(event), readable.comment_of(event)) for event in events]


def _without_contents(record: Unreadable | Marker) -> Entry:
    if isinstance(record, Unreadable):
        return Entry(record.offset, last=record.last, problem=record.problem)
    outcome = Outcome.COMMITTED if record.committed else Outcome.ABORTED
    return Entry(record.offset, record.timestamp, outcome=outcome, producer_id=record.producer_id, is_marker=True)


def event_of(topic: str, record: Record) -> Envelope | None:
    """Decode the board's event in a record. Return None for anything else, or if the event has the wrong topic or key."""
    try:
        event = decode(record.value, KINDS)
    except (BadEvent, UnknownType, NewerVersion):
        return None
    return event if KINDS[event.type].topic == topic and record.key == event.subject.encode() else None


def _readable(events: Sequence[Envelope]) -> Readable:
    """Fetch those of the events' posts and comments that everybody can read."""
    articles, comments = backend().readable_texts(_ids(events, "article_id"), _ids(events, "comment_id"))
    return Readable(articles, comments)


def _ids(events: Sequence[Envelope], name: str) -> list[str]:
    return sorted({str(event.data[name]) for event in events if parse_id(event.data.get(name)) is not None})


def by_id(request: Callable[[list[str]], list[T]], ids: list[str]) -> dict[str, T]:
    """Ask a service for these posts or comments, unless there are none to ask for."""
    return {item["id"]: item for item in request(ids)} if ids else {}


def _entry(record: Record, event: Envelope | None, readable: Readable, limits: Limits, *, for_staff: bool) -> Entry:
    entry = stored_entry(record, limits) if for_staff else Entry(record.offset, record.timestamp)
    if event is None:
        return entry
    article, comment = readable.article_of(event), readable.comment_of(event)
    comment_id = None if comment is None or article is None else comment["id"]
    entry = replace(entry, type=event.type, article=article, comment_id=comment_id)
    if for_staff:
        return entry
    text = _public_text(event, article, comment)
    return replace(entry, key=as_text(record.key, limits), value=None if text is None else as_json(text.encode(), limits))


def _public_text(event: Envelope, article: Article | None, comment: Comment | None) -> str | None:
    """Return an event's public fields as JSON, or None if its type is not public or its text is not on the board now."""
    text_holder = comment if event.type in (comment_types.CREATED, comment_types.UPDATED) else article
    if event.type not in PUBLIC or article is None or text_holder is None:
        return None
    if any(event.data[name] != text_holder.get(name) for name in WRITTEN if name in event.data):
        return None
    if "poll_text" in event.data and event.data["poll_text"] != poll_text(article.get("poll")):
        return None
    public_event = {
        "type": event.type,
        "time": format_time(event.time),
        "subject": event.subject,
        "aggregateversion": event.aggregateversion,
        **({"republished": format_time(event.republished)} if event.republished is not None else {}),
        "data": {name: event.data[name] for name in PUBLIC[event.type] if name in event.data},
    }
    return json.dumps(public_event, ensure_ascii=False)
