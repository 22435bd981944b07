"""The events about comments, on comment-topic. The comment service publishes them.

All comments of one article are one aggregate (one versioned unit), `article-comments`, keyed by the article's id. Its version
grows with each created, edited or deleted comment, and every event carries the total number of comments.

When staff hide a comment, consumers get `comment.deleted`. When staff restore it, they get `comment.created` again.
`comment.decided` is an entry of the moderation log: who decided what, and why. Its subject is the decision.
"""

from typing import NotRequired, TypedDict

from servicekit.envelope import EventType

from board_events.decision import Decided
from board_events.fields import CommentTexts
from board_events.topics import COMMENT_TOPIC
from board_events.values import Count, Id, Time, Version

SOURCE = "board/comment"
COMMENTS, DECISION = "article-comments", "decision"  # The names of the aggregates.


class Thread(TypedDict):
    """The number of an article's comments. Every event about a comment has these fields."""

    article_id: Id
    comment_count: Count
    comment_version: Version


class Changed(Thread):
    """The state of an article's comments after a change of one of them."""

    last_comment_at: NotRequired[Time | None]  # The time of the newest visible comment. Events of older releases lack it.


class Created(Changed, CommentTexts):
    """A new comment, or one that staff have restored."""

    comment_id: Id
    parent_id: Id | None
    writer_id: Id
    created_at: Time
    edited_by_staff: NotRequired[bool]  # True if the last edit was not by its author.


class Updated(Changed, CommentTexts):
    """An edited comment."""

    comment_id: Id
    modified_at: Time
    edited_by_staff: NotRequired[bool]


class Deleted(Changed):
    """A comment that was deleted or hidden."""

    comment_id: Id
    writer_id: NotRequired[Id]  # The new writer of an imported comment that is handed over while it is hidden.


class Counted(Thread):
    """The number of an article's comments, and the time of the newest visible one."""

    last_comment_at: Time | None


DECIDED = EventType("comment.decided", Decided, topic=COMMENT_TOPIC, key="decision_id")
CREATED = EventType("comment.created", Created, topic=COMMENT_TOPIC, key="article_id")
UPDATED = EventType("comment.updated", Updated, topic=COMMENT_TOPIC, key="article_id")
DELETED = EventType("comment.deleted", Deleted, topic=COMMENT_TOPIC, key="article_id")
# Only a republish (which writes the database's current state to Kafka again) sends this.
COUNTED = EventType("comment.counted", Counted, topic=COMMENT_TOPIC, key="article_id")
