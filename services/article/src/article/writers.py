"""Lists and removes everything that one person wrote, liked or voted: for the data export, account deletion and moderation.

Every function raises PermissionDenied unless the caller is that person or staff. Removal works in batches, and the caller repeats
the request until nothing remains. A removal by staff is a `decision` in the moderation `log`, recorded only once
for batches in quick succession. `unit_of_work` is a transaction that also saves the Kafka events of its changes.
"""

from board_rules.decisions import log
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from servicekit.ids import is_imported
from servicekit.outbox import publish, unit_of_work
from servicekit.rest.identity import Caller

from article import audiences, events, polls
from article.models import Article, Like, Vote
from article.services import decision_record, erase, like_store

BATCH = 50  # How many rows one transaction removes. It is small, because other writers wait for that transaction's locks.


def articles_by(*, writer_id: int, by: Caller, before_id: int | None, limit: int, containing: str = "") -> list[Article]:
    """Return a page of the person's articles, hidden ones too, newest first. `containing` filters by a part of the content."""
    _require_access(writer_id, by)
    articles = Article.objects.filter(writer_id=writer_id)
    if containing:
        articles = articles.filter(content__contains=containing)
    return list((articles if before_id is None else articles.filter(id__lt=before_id)).order_by("-id")[:limit])


def likes_by(*, writer_id: int, by: Caller, before_id: int | None, limit: int) -> list[Like]:
    """Return a page of the person's likes, those of the newest articles first. `before_id` is an article's id."""
    _require_access(writer_id, by)
    likes = Like.objects.filter(user_id=writer_id)
    return list((likes if before_id is None else likes.filter(article_id__lt=before_id)).order_by("-article_id")[:limit])


def articles_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Delete a batch of articles, the newest first. Returns how many were removed, and how many remain."""
    _require_access(writer_id, by)
    decision = log.draft("remove_articles", log.USER, writer_id, staff_id=by.id, reason=reason)
    articles = Article.objects.filter(writer_id=writer_id)
    with unit_of_work():
        batch = list(articles.select_for_update().order_by("-id")[:BATCH])
        if batch and by.id != writer_id and not log.is_repeated(decision):
            decision_record(decision)
        for article in batch:
            erase(article)
    return len(batch), articles.count()


def articles_hand_over(*, author_id: int, writer_id: int, by: Caller, by_service: bool = False) -> tuple[int, int]:
    """Give a batch of an imported author's articles to an account. Returns how many were given, and how many remain.

    A service may also give an account's articles back to an imported author.
    """
    is_return = by_service and is_imported(writer_id)
    if by.id != author_id or not (is_imported(author_id) or is_return):
        raise PermissionDenied("only an imported author may hand articles over")
    articles = Article.objects.filter(writer_id=author_id)
    with unit_of_work():
        for article in (batch := list(articles.select_for_update().order_by("-id")[:BATCH])):
            article.writer_id, article.version = writer_id, article.version + 1
            article.save(update_fields=["writer_id", "version"])
            publish(events.updated(article, audiences.of_article(article)))
    return len(batch), articles.count()


def likes_withdraw(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Remove a batch of likes, on hidden articles too. Returns how many were removed, and how many remain."""
    _require_access(writer_id, by)
    decision = log.draft("remove_likes", log.USER, writer_id, staff_id=by.id, reason=reason)
    likes = Like.objects.filter(user_id=writer_id)
    with unit_of_work():
        removed = sum(like_store(article, writer_id, liked=False) for article in _lock_batch(likes))
        if removed and by.id != writer_id and not log.is_repeated(decision):
            decision_record(decision)
    return removed, likes.count()


def votes_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Remove a batch of votes. Returns how many were removed, and how many remain.

    If the caller is the voter, as in every deletion of an account, closed polls keep their totals. Staff remove the votes of a
    spammer, which should never have counted, so that changes closed polls too.
    """
    _require_access(writer_id, by)
    decision = log.draft("remove_votes", log.USER, writer_id, staff_id=by.id, reason=reason)
    votes = Vote.objects.filter(user_id=writer_id)
    is_by_staff = by.id != writer_id
    removed = 0
    with unit_of_work():
        for article in _lock_batch(votes):
            if is_by_staff or polls.is_open(article):
                removed += polls.vote_store(article, writer_id, [])
            else:
                removed += polls.vote_anonymize(article, writer_id)
        if removed and is_by_staff and not log.is_repeated(decision):
            decision_record(decision)
    return removed, votes.count()


def _lock_batch(rows: QuerySet[Like] | QuerySet[Vote]) -> list[Article]:
    """Lock a batch of these rows' articles, in the same order as `articles_remove`, so that two removals cannot deadlock."""
    article_ids = list(rows.order_by("-article_id").values_list("article_id", flat=True)[:BATCH])
    return list(Article.objects.select_for_update().filter(id__in=article_ids).order_by("-id"))


def _require_access(writer_id: int, by: Caller) -> None:
    if by.id != writer_id and not by.is_staff:
        raise PermissionDenied(f"only user {writer_id} and staff may read or remove everything of that user")
