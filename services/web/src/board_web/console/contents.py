"""Converts Kafka records into rows for the console (the pages about the cluster), and hides what the reader may not see.

The log retains what people have deleted, so only staff may read all of it. Everybody else may read an event only if each text in
it is readable on the board right now: its post and comment are not deleted or hidden, and have not been edited since. PUBLIC is
an allow list by event type and field. Anything else, such as accounts, dead letters, queues, headers and who liked a post, is for
staff. So are the events of a service that is down.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from board_events import article as article_types
from board_events import comment as comment_types
from board_events.fields import COMMENT_TEXTS, POST_ATTRIBUTES, POST_TEXTS, poll_text
from servicekit.envelope import KINDS, BadEvent, Envelope, NewerVersion, UnknownType, decode, format_time
from servicekit.rest.fields import parse_id
from tinykraft_cluster.records import Marker, Outcome, Unreadable
from tinykraft_wire.record.records import Record

from board_web.clients import board
from board_web.clients.http import Refused, part, part_or_none
from board_web.clients.schemas import Article, Comment
from board_web.markup.direction import with_visible_controls

T = TypeVar("T", Article, Comment)
SHOWN_MAX = 2000  # Longer keys and values are truncated to this many characters.
BYTES_SHOWN_MAX = 64
HEADERS_SHOWN_MAX = 32

_POLL = ("has_poll", "poll_text")
_BY_AUTHOR = (*POST_TEXTS, *POST_ATTRIBUTES)
_ARTICLE = ("article_id", "board_id", *_BY_AUTHOR, "writer_id", "created_at", "modified_at", "version", "reading", *_POLL)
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
    article_types.VIEWED: ("article_id", "view_count", "view_version"),
    comment_types.CREATED: ("comment_id", "article_id", "parent_id", "writer_id", *COMMENT_TEXTS, "created_at", *_COUNTS),
    comment_types.UPDATED: ("comment_id", "article_id", *COMMENT_TEXTS, "modified_at", *_COUNTS),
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
    key: str | None = None
    type: str | None = None
    value: str | None = None
    headers: Sequence[tuple[str, str]] = ()
    article: Article | None = None
    comment_id: str | None = None
    last: int | None = None
    problem: str | None = None
    outcome: Outcome | None = None
    producer_id: int | None = None
    is_marker: bool = False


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


def entries(topic: str, records: Sequence[Record | Unreadable | Marker], *, for_staff: bool) -> list[Entry]:
    """Convert records to entries, in the same order and with only what this reader may see."""
    events = {record.offset: _event(topic, record) for record in records if isinstance(record, Record)}
    readable = _readable([event for event in events.values() if event is not None])
    return [
        _entry(raw, events[raw.offset], readable, for_staff=for_staff) if isinstance(raw, Record) else _without_contents(raw)
        for raw in records
    ]


def _without_contents(record: Unreadable | Marker) -> Entry:
    if isinstance(record, Unreadable):
        return Entry(record.offset, last=record.last, problem=record.problem)
    outcome = Outcome.COMMITTED if record.committed else Outcome.ABORTED
    return Entry(record.offset, record.timestamp, outcome=outcome, producer_id=record.producer_id, is_marker=True)


def _event(topic: str, record: Record) -> Envelope | None:
    """Decode the board's event in a record. Return None for anything else, or if the event has the wrong topic or key."""
    try:
        event = decode(record.value)
    except (BadEvent, UnknownType, NewerVersion):
        return None
    return event if KINDS[event.type].topic == topic and record.key == event.subject.encode() else None


def _readable(events: Sequence[Envelope]) -> Readable:
    """Fetch the events' posts and comments concurrently. Whatever a service does not return counts as unreadable."""
    articles = part(lambda: _by_id(board.article_states, _ids(events, "article_id")))  # `part` runs it in a thread.
    comments = part(lambda: _by_id(board.comment_states, _ids(events, "comment_id")))
    return Readable(_result_or_empty(articles), _result_or_empty(comments))


def _result_or_empty(future: Future[dict[str, T]]) -> dict[str, T]:
    try:
        return part_or_none(future) or {}
    except Refused:
        return {}


def _ids(events: Sequence[Envelope], name: str) -> list[str]:
    return sorted({str(event.data[name]) for event in events if parse_id(event.data.get(name)) is not None})


def _by_id(request: Callable[[list[str]], list[T]], ids: list[str]) -> dict[str, T]:
    return {item["id"]: item for item in request(ids)} if ids else {}


def _entry(record: Record, event: Envelope | None, readable: Readable, *, for_staff: bool) -> Entry:
    """Build the entry that everybody may see. For staff, add the record's raw key, value and headers."""
    article, comment = readable.article_of(event), readable.comment_of(event)
    public_entry = Entry(
        record.offset,
        record.timestamp,
        key=None if event is None else event.subject,
        type=None if event is None else event.type,
        value=None if event is None else _public_text(event, article, comment),
        article=article,
        comment_id=None if comment is None or article is None else comment["id"],
    )
    if not for_staff:
        return public_entry
    headers = [(_truncated(name), _text(value) or "") for name, value in record.headers[:HEADERS_SHOWN_MAX]]
    if len(record.headers) > HEADERS_SHOWN_MAX:
        headers.append(("…", f"+{len(record.headers) - HEADERS_SHOWN_MAX}"))
    return replace(public_entry, key=_text(record.key), value=_pretty(record.value), headers=tuple(headers))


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
    return _indented(public_event)


def _indented(value: Any) -> str:
    """Format JSON, stopping after SHOWN_MAX characters: indentation can make deeply nested JSON a thousand times longer."""
    text = ""
    for piece in json.JSONEncoder(ensure_ascii=False, indent=2).iterencode(value):
        text += piece
        if len(text) > SHOWN_MAX:
            break
    return _truncated(text)


def _pretty(value: bytes | None) -> str | None:
    """Indent the value if it is JSON, and otherwise return it as text."""
    try:
        return _indented(json.loads(value or b"")).encode("utf-8").decode()  # Lone surrogates raise a ValueError here.
    except (ValueError, RecursionError):
        return _text(value)


def _text(value: bytes | None) -> str | None:
    """Decode bytes as UTF-8, or show them in hexadecimal if they are binary."""
    if value is None:
        return None
    try:
        text = value.decode("utf-8")
    except UnicodeDecodeError:
        text = "\0"  # Makes the test below treat the value as binary.
    if any(character < " " and character not in "\t\r\n" for character in text[:SHOWN_MAX]):
        ellipsis = " …" if len(value) > BYTES_SHOWN_MAX else ""
        return f"0x {value[:BYTES_SHOWN_MAX].hex(' ')}{ellipsis}"
    return _truncated(text)


def _truncated(text: str) -> str:
    return with_visible_controls(text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]} …")  # Shows bidi control codes.
