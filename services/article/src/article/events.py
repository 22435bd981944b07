"""Builds the events of this service from its model instances. `board_events.article` declares their types.

These functions only build an event; the caller passes it to `publish` inside its transaction. `aggregate` is the name and value
of the version counter by which consumers order the event. `reading` is who may read the article's board. A `Decision` is an entry
of the moderation log.
"""

from typing import cast

from board_events import article as types
from board_events.fields import poll_text, post_attributes, post_texts
from board_rules.decisions.models import Decision
from board_rules.reading.policy import EVERYBODY
from servicekit.envelope import format_time
from servicekit.ids import is_imported
from servicekit.outbox import NewEvent

from article.models import Article, Tombstone


def created(article: Article, reading: str = EVERYBODY) -> NewEvent:
    data = _written(article, reading)
    return types.CREATED.event(data, source=types.SOURCE, aggregate=(types.ARTICLE, article.version))


def updated(article: Article, reading: str = EVERYBODY) -> NewEvent:
    """Build the event for the article's current state. For a hidden article that is `article.hidden`, which has no text."""
    if article.hidden_reason:
        return _hidden(article)
    data = _written(article, reading)
    return types.UPDATED.event(data, source=types.SOURCE, aggregate=(types.ARTICLE, article.version))


def _written(article: Article, reading: str) -> types.Written:
    data: types.Written = {
        "article_id": str(article.id),
        "board_id": str(article.board_id),
        "title": article.title,
        "content": article.content,
        "writer_id": str(article.writer_id),
        "created_at": format_time(article.created_at),
        "modified_at": format_time(article.modified_at),
        "version": article.version,
    }
    if article.edited_by_staff:
        data["edited_by_staff"] = True
    if article.is_emptied:
        data["is_emptied"] = True
    if article.has_poll:
        data["has_poll"] = True
        data["poll_text"] = poll_text(article.poll)
    if reading != EVERYBODY:
        data["reading"] = reading
    # This adds any optional texts and attributes that `board_events.fields` declares.
    return {**data, **post_texts(vars(article)), **post_attributes(vars(article))}


def deleted(article: Article | Tombstone) -> NewEvent:
    """Build `article.deleted`. The caller has already raised `version`, so that the deletion is the article's newest event."""
    data = _removed(article)
    return types.DELETED.event(data, source=types.SOURCE, aggregate=(types.ARTICLE, article.version))


def _hidden(article: Article) -> NewEvent:
    data = cast("types.Hidden", {**_removed(article), "reason": article.hidden_reason})
    if is_imported(article.id):  # An account may take it over while it is hidden.
        data["writer_id"] = str(article.writer_id)
    return types.HIDDEN.event(data, source=types.SOURCE, aggregate=(types.ARTICLE, article.version))


def _removed(article: Article | Tombstone) -> types.Removed:
    return {
        "article_id": str(article.id),
        "board_id": str(article.board_id),
        "created_at": format_time(article.created_at),
        "version": article.version,
    }


def like_changed(article: Article, user_id: int, *, liked: bool) -> NewEvent:
    """Build `article.liked` or `article.unliked`. It has the total count, so a consumer that gets it twice is still right."""
    data: types.LikeChanged = {
        "article_id": str(article.id),
        "user_id": str(user_id),
        "like_count": article.like_count,
        "like_version": article.like_version,
    }
    event_type = types.LIKED if liked else types.UNLIKED
    return event_type.event(data, source=types.SOURCE, aggregate=(types.LIKES, article.like_version))


def likes_counted(article_id: int, count: int, version: int) -> NewEvent:  # Only a republish sends this; it names no user.
    data: types.LikesCounted = {"article_id": str(article_id), "like_count": count, "like_version": version}
    return types.LIKES_COUNTED.event(data, source=types.SOURCE, aggregate=(types.LIKES, version))


def current_likes(article: Article, *, liked_by_writer: bool) -> NewEvent:
    """Build `article.likes-counted` with the author's own like, which earns no points in the popular service."""
    data: types.LikesCounted = {
        "article_id": str(article.id),
        "like_count": article.like_count,
        "like_version": article.like_version,
        "writer_id": str(article.writer_id),
        "liked_by_writer": liked_by_writer,
    }
    return types.LIKES_COUNTED.event(data, source=types.SOURCE, aggregate=(types.LIKES, article.like_version))


def voted(article: Article) -> NewEvent:
    version = article.vote_version
    voter_count = article.count_voters() if version else 0
    data: types.Votes = {"article_id": str(article.id), "voter_count": voter_count, "vote_version": version}
    return types.VOTED.event(data, source=types.SOURCE, aggregate=(types.VOTES, version))


def moderated(article: Article) -> NewEvent:
    version = article.moderation_version
    data: types.Moderated = {
        "article_id": str(article.id),
        "locked": article.locked,
        "pinned": article.pinned,
        "moderation_version": version,
    }
    return types.MODERATED.event(data, source=types.SOURCE, aggregate=(types.MODERATION, version))


def decided(decision: Decision) -> NewEvent:
    return types.DECIDED.event(decision.as_data(), source=types.SOURCE, aggregate=(types.DECISION, 1))
