"""This service's part of a republish, which writes the current state of the database to Kafka again.

That repairs a log that was lost, and lets the older part of the log be deleted. `servicekit.upkeep.republishing` reads the log
first, and calls `fact` for each event. Then it calls `restate` for batches of ids, with what the log has about each (`Logged`).

"The log" means this service's events in Kafka. A tombstone is the row that records an article's deletion, and not a Kafka record
without a value. A `Fact` is one event's value for one part of an article.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from board_events import article as types
from board_events.fields import POST_ATTRIBUTES, POST_TEXTS
from board_rules.reading.policy import Policy
from servicekit.outbox import NewEvent
from servicekit.upkeep.republishing.tables import Fact, Logged, Publisher, Table, set_versions

from article import audiences, events, selectors
from article.models import Article, Tombstone


class Articles(Table):
    """Compares articles with their events. The text, the likes, the votes and the moderation flags are compared separately."""

    models = (Article, Tombstone)
    types = frozenset(  # The event types about articles. On the right, and in the methods, `types` is the imported module.
        {
            *(types.CREATED, types.UPDATED, types.HIDDEN, types.DELETED),
            *(types.LIKED, types.UNLIKED, types.LIKES_COUNTED, types.MODERATED, types.VOTED),
        }
    )

    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        """Reduce an event to the values that are compared, so that two events about the same state give equal facts."""
        article_id = int(data["article_id"])
        # LIKED, UNLIKED and LIKES_COUNTED all carry the resulting count.
        if "like_count" in data:
            return Fact(article_id, types.LIKES, data["like_count"])
        if event_type == types.VOTED:
            return Fact(article_id, types.VOTES, data["voter_count"])
        if event_type == types.MODERATED:
            return Fact(article_id, types.MODERATION, [data["locked"], data["pinned"]])
        # The event of a hidden article has a `reason` and no texts. A deletion has nothing to compare, so its value is None.
        # `poll_text` is left out, because older events lack it. Every edit of a poll changes `modified_at`.
        names = ("board_id", *POST_TEXTS, *POST_ATTRIBUTES, "has_poll", "is_emptied", "modified_at", "reason")
        values = [data.get(name) for name in names]
        # If the database has lost the article, its deletion is built from these two values.
        keep = {"board_id": data["board_id"], "created_at": data["created_at"]}
        return Fact(article_id, types.ARTICLE, None if event_type == types.DELETED else values, keep)

    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        """Lock these articles, and yield the events for their current state. A deleted article yields `article.deleted`."""
        # The order is the same as in `writers.articles_remove`, so that the two cannot deadlock.
        articles = {article.id: article for article in Article.objects.select_for_update().filter(id__in=logged).order_by("-id")}
        tombstones = Tombstone.objects.in_bulk(logged.keys() - articles.keys())
        self_liked_ids = selectors.liked_by_writer(articles.values())
        policy = audiences.policy()
        for article_id, in_log in logged.items():
            if article_id in articles:
                yield from _restate_article(articles[article_id], in_log, policy, liked_by_writer=article_id in self_liked_ids)
            elif tombstone := tombstones.get(article_id) or _tombstone_from(article_id, in_log):
                # Note whether the log still shows the article, and raise the deletion's version above the log's if necessary.
                in_log.note_deletion(events.deleted(tombstone))
                set_versions(tombstone, version=in_log.version_for(events.deleted(tombstone)))
                yield events.deleted(tombstone)


def _restate_article(article: Article, in_log: Logged, policy: Policy, *, liked_by_writer: bool) -> Iterator[NewEvent]:
    """Yield the events for an existing article.

    Consumers ignore an event unless its version is higher than theirs. So if the log is ahead of the database or disagrees with
    it, as after restoring a backup, the row's versions are first raised above the log's: `version_for` returns the version
    that an event needs, and `set_versions` saves it in the row.
    """
    set_versions(
        article,
        version=in_log.version_for(events.updated(article)),
        like_version=in_log.version_for(events.likes_counted(article.id, article.like_count, article.like_version)),
        vote_version=in_log.version_for(events.voted(article)),
        moderation_version=in_log.version_for(events.moderated(article)),
    )
    yield events.updated(article, policy.audience_of_board(article.board_id))
    # A version of 0 means that the article was never locked or pinned, voted on, or liked, so there is nothing to publish.
    if article.moderation_version:
        yield events.moderated(article)
    if article.vote_version:
        yield events.voted(article)
    if article.like_version:
        yield events.current_likes(article, liked_by_writer=liked_by_writer)


def _tombstone_from(article_id: int, in_log: Logged) -> Tombstone | None:
    """Create a tombstone for an article that is only in the log. Returns None if the log has only likes or flags of it.

    Either the database has lost such an article, or it was deleted by an old release that kept no tombstones.
    """
    logged_part = in_log.parts.get(types.ARTICLE)
    if logged_part is None:
        return None
    board_id, created_at = int(logged_part.keep["board_id"]), datetime.fromisoformat(logged_part.keep["created_at"])
    fields = {"board_id": board_id, "created_at": created_at, "version": logged_part.version}
    return Tombstone.objects.get_or_create(id=article_id, defaults=fields)[0]


PUBLISHER = Publisher(types.SOURCE, [Articles()], resent_types={types.DECIDED})
