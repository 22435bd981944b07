"""Builds the Kafka events of this service from its model instances. `board_events.comment` declares their types.

Consumers must not keep a text that staff have hidden, so the event of a hidden comment is always `comment.deleted`. `thread` has
the article's comment count, and the version by which consumers order its events (the `aggregate`). `counted` is sent only when
the database's state is republished to Kafka. A `Decision` is an entry of the moderation log; it never changes, so has version 1.
"""

from board_events import comment as types
from board_events.fields import comment_texts
from board_rules.decisions.models import Decision
from servicekit.envelope import EventType, format_time
from servicekit.ids import is_imported
from servicekit.outbox import NewEvent

from comment.models import Comment, Thread


def created(comment: Comment, thread: Thread) -> NewEvent:
    if comment.hidden_reason:
        return deleted(comment, thread, names_writer=is_imported(comment.id))  # An account may have taken it over.
    data: types.Created = {
        "comment_id": str(comment.id),
        "article_id": str(comment.article_id),
        "parent_id": str(comment.parent_id) if comment.parent_id is not None else None,
        "writer_id": str(comment.writer_id),
        "content": comment.content,
        "created_at": format_time(comment.created_at),
        "comment_count": thread.comment_count,
        "comment_version": thread.comment_version,
        "last_comment_at": _last_comment_at(thread),
    }
    if comment.edited_by_staff:
        data["edited_by_staff"] = True
    data = {**data, **comment_texts(vars(comment))}  # This adds any optional texts.
    return _event(types.CREATED, thread, data)


def updated(comment: Comment, thread: Thread) -> NewEvent:
    if comment.hidden_reason:
        return deleted(comment, thread)
    assert comment.modified_at is not None
    data: types.Updated = {
        "comment_id": str(comment.id),
        "article_id": str(comment.article_id),
        "content": comment.content,
        "modified_at": format_time(comment.modified_at),
        "comment_count": thread.comment_count,
        "comment_version": thread.comment_version,
        "last_comment_at": _last_comment_at(thread),
    }
    if comment.edited_by_staff:
        data["edited_by_staff"] = True
    data = {**data, **comment_texts(vars(comment))}  # This adds any optional texts.
    return _event(types.UPDATED, thread, data)


def deleted(comment: Comment, thread: Thread, *, names_writer: bool = False) -> NewEvent:
    data: types.Deleted = {
        "comment_id": str(comment.id),
        "article_id": str(comment.article_id),
        "comment_count": thread.comment_count,
        "comment_version": thread.comment_version,
        "last_comment_at": _last_comment_at(thread),
    }
    if names_writer:
        data["writer_id"] = str(comment.writer_id)
    return _event(types.DELETED, thread, data)


def counted(thread: Thread) -> NewEvent:
    data: types.Counted = {
        "article_id": str(thread.article_id),
        "comment_count": thread.comment_count,
        "comment_version": thread.comment_version,
        "last_comment_at": _last_comment_at(thread),
    }
    return _event(types.COUNTED, thread, data)


def _last_comment_at(thread: Thread) -> str | None:
    return format_time(thread.last_comment_at) if thread.last_comment_at is not None else None


def _event(event_type: EventType[types.Thread], thread: Thread, data: types.Thread) -> NewEvent:
    aggregate = (types.COMMENTS, thread.comment_version)
    return event_type.event(data, source=types.SOURCE, aggregate=aggregate)


def decided(decision: Decision) -> NewEvent:
    return types.DECIDED.event(decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
