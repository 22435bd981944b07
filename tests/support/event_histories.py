"""Builds the event histories of articles, as the services would publish them, for tests of consumers.

As in the services, content, likes and comments each have their own version, and counts are absolute.
"""

import uuid
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from board_events import article as article_types
from board_events import comment as comment_types
from board_events import user as user_types
from hypothesis import strategies as st
from servicekit.envelope import Envelope, format_time
from servicekit.ids import EPOCH, SEQUENCE_BITS, WORKER_BITS

BEGIN = datetime(2026, 3, 1, 3, 0, tzinfo=UTC)
MINUTE = timedelta(minutes=1)


@dataclass
class History:
    """The events of one article. Each method takes the time of its event, by default a minute after the previous one.

    Each records its event, and returns it. The text is "본문", the writer is user 5, and the first comment has the id "1001".
    """

    article_id: str
    board_id: str = "1"
    now: datetime = BEGIN
    article_events: list[Envelope] = field(default_factory=list)
    comment_events: list[Envelope] = field(default_factory=list)
    created_at: datetime = BEGIN
    title: str = "a title"
    version: int = 0
    deleted: bool = False
    hidden: bool = False
    locked: bool = False
    pinned: bool = False
    moderation_version: int = 0
    like_count: int = 0
    like_version: int = 0
    comment_count: int = 0
    comment_version: int = 0
    view_count: int = 0

    @property
    def events(self) -> list[Envelope]:
        return [*self.article_events, *self.comment_events]

    def create(self, at: datetime | None = None, title: str = "a title") -> Envelope:
        self.now = at or self.now
        self.created_at = self.now
        return self._content(article_types.CREATED, title, self.now)

    def update(self, at: datetime | None = None, title: str = "another title") -> Envelope:
        return self._content(article_types.UPDATED, title, at)

    def delete(self, at: datetime | None = None) -> Envelope:
        self.version += 1
        self.deleted = True
        data = {"board_id": self.board_id, "created_at": format_time(self.created_at), "version": self.version}
        return self._article(article_types.DELETED, article_types.ARTICLE, self.version, data, at)

    def hide(self, at: datetime | None = None) -> Envelope:
        """Hide the article. A later `update` shows it again."""
        self.version += 1
        self.hidden = True
        data = {"board_id": self.board_id, "created_at": format_time(self.created_at), "version": self.version, "reason": "광고"}
        return self._article(article_types.HIDDEN, article_types.ARTICLE, self.version, data, at)

    def move(self, board_id: str, at: datetime | None = None) -> Envelope:
        self.board_id = board_id
        return self.hide(at) if self.hidden else self.update(at, self.title)

    def lock(self, at: datetime | None = None) -> Envelope:
        """Toggle whether the article is locked."""
        self.locked = not self.locked
        return self._moderated(at)

    def pin(self, at: datetime | None = None) -> Envelope:
        """Toggle whether the article is pinned."""
        self.pinned = not self.pinned
        return self._moderated(at)

    def like(self, at: datetime | None = None, *, user_id: str = "7") -> Envelope:
        return self._liked(article_types.LIKED, 1, user_id, at)

    def unlike(self, at: datetime | None = None, *, user_id: str = "7") -> Envelope:
        return self._liked(article_types.UNLIKED, -1, user_id, at)

    def view(self, at: datetime | None = None) -> Envelope:
        self.now, self.view_count = at or self.now + MINUTE, self.view_count + 1
        data = {"view_count": self.view_count, "view_version": self.view_count}
        event = self._event(article_types.VIEWED, user_types.SOURCE, article_types.VIEWS, self.view_count, data)
        self.article_events.append(event)
        return event

    def comment(self, at: datetime | None = None, *, writer_id: str = "9") -> Envelope:
        self._count_comments(1, at)
        more = {"parent_id": None, "writer_id": writer_id, "content": "댓글", "created_at": format_time(self.now)}
        return self._commented(comment_types.CREATED, more)

    def edit_comment(self, at: datetime | None = None) -> Envelope:
        self._count_comments(0, at)
        return self._commented(comment_types.UPDATED, {"content": "고친 댓글", "modified_at": format_time(self.now)})

    def uncomment(self, at: datetime | None = None, *, comment_id: str | None = None) -> Envelope:
        self._count_comments(-1, at)
        return self._commented(comment_types.DELETED, {"comment_id": comment_id} if comment_id else {})

    def _content(self, event_type: str, title: str, at: datetime | None) -> Envelope:
        self.version += 1
        self.title, self.hidden = title, False
        self.now = at or self.now + MINUTE
        data = {
            "board_id": self.board_id,
            "title": title,
            "content": "본문",
            "writer_id": "5",
            "created_at": format_time(self.created_at),
            "modified_at": format_time(self.now),
            "version": self.version,
        }
        return self._article(event_type, article_types.ARTICLE, self.version, data, self.now)

    def _moderated(self, at: datetime | None) -> Envelope:
        self.moderation_version += 1
        data = {"locked": self.locked, "pinned": self.pinned, "moderation_version": self.moderation_version}
        return self._article(article_types.MODERATED, article_types.MODERATION, self.moderation_version, data, at)

    def _liked(self, event_type: str, change: int, user_id: str, at: datetime | None) -> Envelope:
        self.like_count, self.like_version = self.like_count + change, self.like_version + 1
        data = {"user_id": user_id, "like_count": self.like_count, "like_version": self.like_version}
        return self._article(event_type, article_types.LIKES, self.like_version, data, at)

    def _article(self, event_type: str, aggregate: str, version: int, data: dict[str, Any], at: datetime | None) -> Envelope:
        self.now = at or self.now + MINUTE
        event = self._event(event_type, article_types.SOURCE, aggregate, version, data)
        self.article_events.append(event)
        return event

    def _count_comments(self, change: int, at: datetime | None) -> None:
        self.now = at or self.now + MINUTE
        self.comment_count, self.comment_version = self.comment_count + change, self.comment_version + 1

    def _commented(self, event_type: str, more: dict[str, Any]) -> Envelope:
        data = {
            "comment_id": str(1000 + self.comment_version),
            "comment_count": self.comment_count,
            "comment_version": self.comment_version,
            **more,
        }
        event = self._event(event_type, comment_types.SOURCE, comment_types.COMMENTS, self.comment_version, data)
        self.comment_events.append(event)
        return event

    def _event(self, event_type: str, source: str, aggregate: str, version: int, data: dict[str, Any]) -> Envelope:
        return Envelope(
            id=str(uuid.uuid4()),
            source=source,
            type=event_type,
            dataversion=1,
            time=self.now,
            subject=self.article_id,
            aggregate=aggregate,
            aggregateversion=version,
            correlationid="a-test",
            data={"article_id": self.article_id, **data},
        )


def joined(user_id: str, name: str) -> Envelope:
    """Return the event of a new account."""
    data = {"user_id": user_id, "name": name, "created_at": format_time(BEGIN), "version": 1}
    return Envelope(
        id=str(uuid.uuid4()),
        source=user_types.SOURCE,
        type=user_types.CREATED,
        dataversion=1,
        time=BEGIN,
        subject=user_id,
        aggregate=user_types.USER,
        aggregateversion=1,
        correlationid="a-test",
        data=data,
    )


def left(user_id: str) -> Envelope:
    """Return the event of a deleted account."""
    return replace(joined(user_id, ""), type=user_types.DELETED, aggregateversion=2, data={"user_id": user_id, "version": 2})


def posts(count: int = 1) -> list[Envelope]:
    """`count` events about each of twelve articles, in an order that mixes them."""
    articles = [History(str(100 + number)) for number in range(12)]
    return [article.comment() for _ in range(count) for article in articles]


def id_of(time: datetime) -> str:
    """Return an id whose embedded timestamp is this time."""
    return str(int((time - EPOCH) / timedelta(milliseconds=1)) << (WORKER_BITS + SEQUENCE_BITS))


@st.composite
def histories(draw: st.DrawFn, *, views: bool = False) -> History:
    """A history over some days: content, likes and comments in any order, comments also after the deletion; and `views`."""
    time = BEGIN + timedelta(hours=draw(st.integers(0, 30)))
    history = History(id_of(time) if views else "100")
    history.create(time)
    steps = ["update", "like", "unlike", "comment", "edit_comment", "uncomment", "delete", *(["view"] if views else [])]
    for step in draw(st.lists(st.sampled_from(steps), max_size=12)):
        time += timedelta(hours=draw(st.integers(0, 12)))
        if step in ("edit_comment", "uncomment"):
            if history.comment_count:
                getattr(history, step)(time)
        elif step in ("comment", "view"):
            getattr(history, step)(time)
        elif step == "unlike" and history.like_count and not history.deleted:
            history.unlike(time)
        elif step in ("update", "like", "delete") and not history.deleted:
            getattr(history, step)(time)
    return history


@st.composite
def deliveries(draw: st.DrawFn, history: History) -> list[Envelope]:
    """Draw a delivery order: each topic in order, the two topics interleaved at random, and some parts delivered again."""
    queues = [list(history.article_events), list(history.comment_events)]
    # A consumer that goes on from an older position reads what follows once more.
    for queue in queues:
        for _ in range(draw(st.integers(0, 2))):
            if queue:
                end = draw(st.integers(1, len(queue)))
                queue[end:end] = queue[draw(st.integers(0, end - 1)) : end]
    mixed: list[Envelope] = []
    while any(queues):
        mixed.append(queues[draw(st.sampled_from([i for i, queue in enumerate(queues) if queue]))].pop(0))
    return mixed
