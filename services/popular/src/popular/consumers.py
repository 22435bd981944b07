"""The consumer group "popular": the events that it reads, and what each one does to an article's document in Valkey.

`ranking` computes the article's score from that document, by the formula in `scoring`.

`manage.py worker` polls Kafka with a `servicekit.consuming.GroupConsumer`. For each event it calls the handler with the stored
document, and saves the result, the article's places in the sorted sets and the Kafka offset in one transaction.
No function changes the document that it gets: each returns a copy. Only this file looks at an event's type.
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
from popular.projection import SHAPE, is_expired, take_removed, take_total, take_totals, take_written
from popular.ranking import change

group = ConsumerGroup(settings.GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def written(document: Document, event: Envelope[article.Written]) -> Document:
    """An article that staff show again, or that its author empties, arrives as an update too."""
    document = take_written(document, event.data)
    document = take_totals(document, event)
    return people.take_author(document, event.data["writer_id"])


@group.handles(article.DELETED)
@group.handles(article.HIDDEN)
def removed(document: Document, event: Envelope[article.Removed]) -> Document:
    document = take_removed(document, event.data)
    return people.take_author(document, None)


@group.handles(article.LIKED)
def like_added(document: Document, event: Envelope[article.LikeChanged]) -> Document:
    document = take_totals(document, event)
    return people.take_liker(document, event.data["user_id"], event.data["like_version"], liked=True)


@group.handles(article.UNLIKED)
def like_removed(document: Document, event: Envelope[article.LikeChanged]) -> Document:
    document = take_totals(document, event)
    return people.take_liker(document, event.data["user_id"], event.data["like_version"], liked=False)


@group.handles(article.LIKES_COUNTED)
def likes_counted(document: Document, event: Envelope[article.LikesCounted]) -> Document:
    """A republish replaces the single likes by their total, and says only whether the author's own like is among them."""
    document = take_totals(document, event)
    data = event.data
    if "writer_id" not in data or "liked_by_writer" not in data:
        return document
    return people.take_liker(document, data["writer_id"], data["like_version"], liked=data["liked_by_writer"])


@group.handles(comment.CREATED)
def comment_added(document: Document, event: Envelope[comment.Created]) -> Document:
    document = take_totals(document, event)
    return people.take_commenter(document, event.data["comment_id"], event.data["comment_version"], event.data["writer_id"])


@group.handles(comment.DELETED)
def comment_removed(document: Document, event: Envelope[comment.Deleted]) -> Document:
    document = take_totals(document, event)
    return people.take_commenter(document, event.data["comment_id"], event.data["comment_version"], writer_id=None)


@group.handles(article.VIEWED)
def viewed(document: Document, event: Envelope[article.Views]) -> Document:
    if "content" not in document and is_expired(event.subject, event.time):  # Old articles are read too, but stay removed.
        return document
    if "viewer_count" in event.data:
        document = take_total(document, "viewers", event.data["view_version"], event.data["viewer_count"])
    return take_totals(document, event)


# The other events of `scoring.COUNTS`, such as `comment.counted`, only bring a total. So a new count needs no handler.
_counting_types = {event_type for ranked in scoring.COUNTS for event_type in ranked.events}
for _event_type in _counting_types.difference(group.handlers):
    group.handles(_event_type)(take_totals)

# After each handler, `change` computes the article's score. When you add a handler, rebuild the projection or raise SHAPE.
PROJECTION = DocumentProjection(SHAPE, group.handlers, change, group=group, entry_keys=people.entry_keys)
