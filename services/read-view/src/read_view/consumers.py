"""The consumer group "read-view": the events that it reads, and what each one does to a document in Valkey.

`manage.py worker` polls Kafka with a `servicekit.consuming.GroupConsumer`. For each event it calls the handler with the stored
document of the article or user, and saves the result, its places in the lists and the Kafka offset in one transaction.
An event can arrive twice or late, so `take` and the functions that are named after it keep the highest version of each part.
"""

from board_events import article, comment, user
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC
from django.conf import settings
from servicekit.consuming import ConsumerGroup
from servicekit.envelope import Envelope
from servicekit.projections import DocumentProjection

from read_view import likers
from read_view.documents import Account, Content, Document
from read_view.projection import (
    SHAPE,
    TEXT,
    change,
    is_deleted,
    live_update,
    take,
    take_article,
    take_likes,
    take_moderation,
    take_thread,
    version,
    without,
)

group = ConsumerGroup(settings.GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def written(document: Document, event: Envelope[article.Written]) -> Document:
    # A republish sends every article again. Merging an unchanged one would bring back a text that was pruned to save memory.
    if event.republished is not None and event.data["version"] == version(document.get("content")):
        return document
    return take_article(document, event.data["article_id"], event.data)


@group.handles(article.DELETED)
@group.handles(article.HIDDEN)
def removed(document: Document, event: Envelope[article.Removed]) -> Document:
    """Replace the content by a tombstone. The author and staff read a hidden article from the article service."""
    tombstone = Content(version=event.data["version"], deleted=True, board_id=event.data["board_id"])
    result = take(document, "content", tombstone)
    return without(result, TEXT) if is_deleted(result) else result


@group.handles(article.MODERATED)
def moderated(document: Document, event: Envelope[article.Moderated]) -> Document:
    return take_moderation(document, event.data)


@group.handles(article.LIKED)
@group.handles(article.UNLIKED)
@group.handles(article.LIKES_COUNTED)
def liked(document: Document, event: Envelope[article.Likes]) -> Document:
    counted = take_likes(document, event.data["like_count"], event.data["like_version"])
    return likers.take_event(counted, event)


@group.handles(comment.CREATED)
def comment_created(document: Document, event: Envelope[comment.Created]) -> Document:
    return take_thread(document, event.data)


@group.handles(comment.UPDATED)
@group.handles(comment.DELETED)
def comment_changed(document: Document, event: Envelope[comment.Thread]) -> Document:
    return take_thread(document, event.data)


@group.handles(comment.COUNTED)
def comments_counted(document: Document, event: Envelope[comment.Counted]) -> Document:
    return take_thread(document, event.data)


@group.handles(user.CREATED)
def user_created(document: Document, event: Envelope[user.Created]) -> Document:
    return take(document, "account", Account(version=event.data["version"], name=event.data["name"]))


@group.handles(user.DELETED)
def user_deleted(document: Document, event: Envelope[user.Deleted]) -> Document:
    """Forget the name. The version stays, so that a repeated `user.created` does not bring it back."""
    return take(document, "account", Account(version=event.data["version"], name=None))


def _describe(event: Envelope) -> dict[str, str]:
    """Return what clients of web's `GET /v1/changes` learn of an event. It must have no text, and name no person."""
    description = {"type": str(event.type)}
    if "comment_id" in event.data:
        description["comment_id"] = event.data["comment_id"]
    return description


# After each handler, `change` computes the document's places in the lists, and `live_update` the message for open pages.
# The text is stored apart, under a key of its own. Raise SHAPE when you add a handler, and merge its part in
# `projection.take_responses` too, because the periodic comparison removes what the owning services' responses do not imply.
PROJECTION = DocumentProjection(
    SHAPE,
    group.handlers,
    change,
    apart=(TEXT,),
    tell=live_update,
    describe=_describe,
    entry_keys=likers.entry_keys,
    lazy_entries=True,
    group=group,
)
