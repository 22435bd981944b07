"""The consumer group "search": the events that it reads, and what each one does to the index, which has an `Entry` per text.

`indexing` calls the handlers, in the transaction that also stores the Kafka offset. Only a higher version is applied, so
duplicates and late events are harmless. An entry's `place` is its number in the full-text index, which sorts by creation time.
"""

from board_events import article, comment
from board_events.fields import COMMENT_TEXTS, POST_TEXTS
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC
from django.conf import settings
from servicekit.consuming import ConsumerGroup
from servicekit.envelope import Envelope

from search.entries import ARTICLE, Entries, Entry
from search.projection import pick, replace_article, replace_comment

group = ConsumerGroup(settings.GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def article_written(entries: Entries, event: Envelope[article.Written]) -> None:
    """Index an article that was created, edited, moved or restored."""
    data = event.data
    before = entries.get(int(data["article_id"]), ARTICLE)
    after = Entry(
        before.article_id,
        ARTICLE,
        data["version"],
        place=entries.new_place(data["created_at"]) if before.place is None else before.place,
        board_id=int(data["board_id"]),
        writer_id=int(data["writer_id"]),
        created_at=data["created_at"],
        poll_text=data.get("poll_text"),
        is_emptied=data.get("is_emptied", False),
        **pick(data, POST_TEXTS),
    )
    replace_article(entries, before, after)


@group.handles(article.HIDDEN)
def article_hidden(entries: Entries, event: Envelope[article.Hidden]) -> None:
    """Remove an article from search. Its comments keep their texts, because no event repeats them when it is restored."""
    before = entries.get(int(event.data["article_id"]), ARTICLE)
    replace_article(entries, before, Entry(before.article_id, ARTICLE, event.data["version"]))


@group.handles(article.DELETED)
def article_deleted(entries: Entries, event: Envelope[article.Removed]) -> None:
    before = entries.get(int(event.data["article_id"]), ARTICLE)
    replace_article(entries, before, Entry(before.article_id, ARTICLE, event.data["version"], is_deleted=True))


@group.handles(comment.CREATED)
def comment_created(entries: Entries, event: Envelope[comment.Created]) -> None:
    """Index a new or restored comment. Its writer changes when an account takes over an imported comment."""
    data = event.data
    writer_id, texts = int(data["writer_id"]), pick(data, COMMENT_TEXTS)
    before = after = entries.get(int(data["article_id"]), int(data["comment_id"]))
    if data["comment_version"] > before.version:
        after = before._replace(version=data["comment_version"], is_deleted=False, writer_id=writer_id, **texts)
    # An edit may have arrived first. Its text is newer, but it lacks the writer and the time.
    if after.place is None and not after.is_deleted:
        after = after._replace(place=entries.new_place(data["created_at"]), writer_id=writer_id, created_at=data["created_at"])
    replace_comment(entries, before, after)


@group.handles(comment.UPDATED)
def comment_updated(entries: Entries, event: Envelope[comment.Updated]) -> None:
    data = event.data
    before = after = entries.get(int(data["article_id"]), int(data["comment_id"]))
    if data["comment_version"] > before.version:
        after = before._replace(version=data["comment_version"], is_deleted=False, **pick(data, COMMENT_TEXTS))
    replace_comment(entries, before, after)


@group.handles(comment.DELETED)
def comment_deleted(entries: Entries, event: Envelope[comment.Deleted]) -> None:
    """Remove a comment that was deleted or hidden."""
    data = event.data
    before = entries.get(int(data["article_id"]), int(data["comment_id"]))
    if data["comment_version"] > before.version:
        entries.replace(before, Entry(before.article_id, before.comment_id, data["comment_version"], is_deleted=True))
