"""The consumer group "popular": the events that it reads, and what each one does to an article's document in Valkey.

`manage.py worker` polls Kafka with a `servicekit.consuming.GroupConsumer`. For each event it calls the handler with the stored
document, and saves the result, the article's place in the ranking and the Kafka offset in one transaction.
An event can arrive twice or late, so it carries a total and a version, and each `take_` function keeps the highest version.
"""

from board_events import article, comment
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC
from django.conf import settings
from servicekit.consuming import ConsumerGroup, DocumentProjection
from servicekit.envelope import Envelope

from popular.documents import Document
from popular.projection import SHAPE, board_zone, change, day_of, take_count, take_removed, take_views, take_written

group = ConsumerGroup(settings.GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def written(document: Document, event: Envelope[article.Written]) -> Document:
    return take_written(document, event.data, board_zone())


@group.handles(article.DELETED)
@group.handles(article.HIDDEN)
def removed(document: Document, event: Envelope[article.Removed]) -> Document:
    return take_removed(document, event.data, board_zone())


@group.handles(article.LIKED)
@group.handles(article.UNLIKED)
@group.handles(article.LIKES_COUNTED)
def liked(document: Document, event: Envelope[article.Likes]) -> Document:
    day = day_of(event.time, board_zone())
    return take_count(document, "likes", day, event.data["like_version"], event.data["like_count"])


@group.handles(comment.CREATED)
@group.handles(comment.UPDATED)
@group.handles(comment.DELETED)
@group.handles(comment.COUNTED)
def commented(document: Document, event: Envelope[comment.Thread]) -> Document:
    day = day_of(event.time, board_zone())
    return take_count(document, "comments", day, event.data["comment_version"], event.data["comment_count"])


@group.handles(article.VIEWED)
def viewed(document: Document, event: Envelope[article.Views]) -> Document:
    return take_views(document, event.data, event.time, board_zone())


# After each handler, `change` computes the article's score in the ranking of its day. Raise SHAPE when you add a handler.
PROJECTION = DocumentProjection(SHAPE, group.handlers, change, group=group)
