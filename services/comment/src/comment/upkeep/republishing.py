"""This service's part of a republish, which writes the current state of the database to Kafka again.

`servicekit.upkeep.republishing` first reads the topic ("the log"), and calls `fact` to reduce each event to comparable values.
Then `restate` yields the events to publish for a batch of ids, given what the log has about each (`Logged`). Consumers ignore
versions that they have seen, so where log and database differ, `version_for` picks a higher version and `set_versions` saves it.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from board_events import comment as types
from board_events.fields import comment_texts
from servicekit.outbox import NewEvent
from servicekit.upkeep.republishing.tables import Fact, Logged, Publisher, Table, set_versions

from comment import events
from comment.models import Comment, Thread

TEXT = "text"  # The name of the part of a row that a `Fact` describes: here a comment's text. A count's part is `types.COMMENTS`.


class Threads(Table):
    """Republishes each article's comment count."""

    models = (Thread,)
    types = frozenset({types.CREATED, types.UPDATED, types.DELETED, types.COUNTED})

    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        return Fact(int(data["article_id"]), types.COMMENTS, data["comment_count"])

    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        for article_id, thread in lock_threads(logged).items():
            set_versions(thread, comment_version=logged[article_id].version_for(events.counted(thread)))
            if thread.comment_version:  # With version 0, the article has never had a comment.
                yield events.counted(thread)


class Comments(Table):
    """Republishes the texts, with their thread's version. A deletion is published only while the log still has the text."""

    models = (Comment,)
    types = frozenset({types.CREATED, types.UPDATED, types.DELETED})

    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        texts = None if event_type == types.DELETED else comment_texts(data)
        return Fact(int(data["comment_id"]), TEXT, texts, keep={"article_id": data["article_id"]})

    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        # Map each comment to its article. For a comment that only the log has, `fact` has saved the article's id in `keep`.
        articles = {key: int(in_log.parts[TEXT].keep["article_id"]) for key, in_log in logged.items() if in_log.parts}
        articles |= dict(Comment.objects.filter(id__in=logged).values_list("id", "article_id"))
        threads = lock_threads(set(articles.values()))
        # Read the comments again under the locks of their threads, so that the texts match the threads' versions.
        visible = Comment.objects.filter(deleted=False, hidden_reason="").in_bulk(articles)
        for comment_id, article_id in sorted(articles.items()):
            in_log, thread = logged[comment_id], threads[article_id]
            comment = visible.get(comment_id) or Comment(id=comment_id, article_id=article_id)
            make_event = events.created if comment_id in visible else events.deleted
            # `note_deletion` returns whether the log still shows this comment, which the database has deleted or hidden.
            if comment_id in visible or in_log.note_deletion(make_event(comment, thread)):
                set_versions(thread, comment_version=in_log.version_for(make_event(comment, thread)))
                yield make_event(comment, thread)


def lock_threads(article_ids: Collection[int]) -> dict[int, Thread]:
    """Lock and return the threads. One that only the log has is created, because its version must continue above the log's."""
    missing = set(article_ids) - set(Thread.objects.filter(pk__in=article_ids).values_list("pk", flat=True))
    Thread.objects.bulk_create([Thread(article_id=article_id) for article_id in sorted(missing)], ignore_conflicts=True)
    return {thread.article_id: thread for thread in Thread.objects.select_for_update().filter(pk__in=article_ids).order_by("pk")}


PUBLISHER = Publisher(types.SOURCE, [Threads(), Comments()], resent_types={types.DECIDED, types.DELETED})
