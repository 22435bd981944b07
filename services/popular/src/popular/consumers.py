"""The consumer group "popular": the events that it reads, and what each one does to an article's document in Valkey.

`manage.py worker` polls Kafka with a `servicekit.consuming.GroupConsumer`. For each event it calls the handler with the stored
document, and saves the result, the article's place in the ranking and the Kafka offset in one transaction.
An event can arrive twice or late, so it carries a total and a version, and each `take_` function keeps the highest version.
"""

from board_events import article, comment
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC
from django.conf import settings
from servicekit.consuming import ConsumerGroup
from servicekit.envelope import Envelope
from servicekit.projections import DocumentProjection

from popular import people, scoring
from popular.documents import Document
from popular.projection import SHAPE, board_zone, change, is_pruned, take_removed, take_totals, take_written

group = ConsumerGroup(settings.GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def written(document: Document, event: Envelope[article.Written]) -> Document:
    document = take_written(document, event.data, board_zone())
    document = take_totals(document, event)
    return people.take_author(document, event.data["writer_id"])


@group.handles(article.DELETED)
@group.handles(article.HIDDEN)
def removed(document: Document, event: Envelope[article.Removed]) -> Document:
    document = take_removed(document, event.data, board_zone())
    return people.take_author(document, None)


@group.handles(article.LIKED)
@group.handles(article.UNLIKED)
@group.handles(article.LIKES_COUNTED)
def liked(document: Document, event: Envelope[article.Likes]) -> Document:
    document = take_totals(document, event)
    return people.take_like(document, event)


@group.handles(comment.CREATED)
@group.handles(comment.UPDATED)
@group.handles(comment.DELETED)
@group.handles(comment.COUNTED)
def commented(document: Document, event: Envelope[comment.Thread]) -> Document:
    document = take_totals(document, event)
    return people.take_comment(document, event)


@group.handles(article.VIEWED)
def viewed(document: Document, event: Envelope[article.Views]) -> Document:
    return document if is_pruned(document, event) else take_totals(document, event)


# A further count in `scoring.COUNTS` needs no handler of its own.
for _ranked in scoring.COUNTS:
    for _event_type in _ranked.events:
        if _event_type not in group.handlers:
            group.handles(_event_type)(take_totals)

# After each handler, `change` computes the article's scores. When you add a handler, rebuild the projection or raise SHAPE.
PROJECTION = DocumentProjection(SHAPE, group.handlers, change, entry_keys=people.entry_keys, group=group)
