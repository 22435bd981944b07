"""Everything of one person, for that person and staff: reading it, and removing it in batches. All raise PermissionDenied."""

from board_rules.decisions import log
from django.core.exceptions import PermissionDenied
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.identity import Caller

from article.models import Article, Like
from article.services import decision_record, erase, like_store

# One transaction removes so many, and other writers wait for it.
BATCH = 50


def articles_by(*, writer_id: int, by: Caller, before_id: int | None, limit: int, containing: str = "") -> list[Article]:
    """Hidden ones too; newest first, those with an id below `before_id`."""
    _require_access(writer_id, by)
    found = Article.objects.filter(writer_id=writer_id)
    if containing:
        found = found.filter(content__contains=containing)
    return list((found if before_id is None else found.filter(id__lt=before_id)).order_by("-id")[:limit])


def likes_by(*, writer_id: int, by: Caller, before_id: int | None, limit: int) -> list[Like]:
    """Those of the newest articles first, of articles with an id below `before_id`."""
    _require_access(writer_id, by)
    found = Like.objects.filter(user_id=writer_id)
    return list((found if before_id is None else found.filter(article_id__lt=before_id)).order_by("-article_id")[:limit])


def articles_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Delete a batch of articles, the newest first. Returns how many were removed, and how many remain."""
    _require_access(writer_id, by)
    decision = log.draft("remove_articles", log.USER, writer_id, staff_id=by.id, reason=reason)
    written = Article.objects.filter(writer_id=writer_id)
    with unit_of_work():
        batch = list(written.select_for_update().order_by("-id")[:BATCH])
        if batch and by.id != writer_id and not log.is_repeated(decision):
            decision_record(decision)
        for article in batch:
            erase(article)
    return len(batch), written.count()


def likes_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Take a batch of likes back, those of hidden articles too. Returns how many were removed, and how many remain."""
    _require_access(writer_id, by)
    decision = log.draft("remove_likes", log.USER, writer_id, staff_id=by.id, reason=reason)
    likes = Like.objects.filter(user_id=writer_id)
    with unit_of_work():
        article_ids = list(likes.order_by("-article_id").values_list("article_id", flat=True)[:BATCH])
        # Locked in the same order as above, so that two removals cannot wait for each other.
        batch = Article.objects.select_for_update().filter(id__in=article_ids).order_by("-id")
        removed = sum(like_store(article, writer_id, liked=False) for article in batch)
        if removed and by.id != writer_id and not log.is_repeated(decision):
            decision_record(decision)
    return removed, likes.count()


def _require_access(writer_id: int, by: Caller) -> None:
    if by.id != writer_id and not by.is_staff:
        raise PermissionDenied(f"only user {writer_id} and staff may read or remove everything of that user")
