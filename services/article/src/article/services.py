"""Writing: each function is one transaction of rows and their event. Business rules live here, HTTP does not."""

from board_events.fields import POST_TEXTS, post_texts
from board_rules.decisions import log
from board_rules.decisions.models import Decision
from board_rules.posting import limits
from django.core.exceptions import PermissionDenied
from django.db import IntegrityError, transaction
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.ids.generator import next_id
from servicekit.outbox.idempotency import claim
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound

from article import events
from article.models import Article, Board, Like, Tombstone
from article.selectors import article_find

# Events need a title.
EMPTY_TITLE = "[deleted]"


class VersionChanged(Exception):
    """The caller has changed an article that somebody else changed meanwhile."""

    def __init__(self, article: Article) -> None:
        super().__init__(f"article {article.id} has version {article.version} now")
        self.article = article


class ArticleLocked(APIException):
    status_code = status.HTTP_403_FORBIDDEN
    default_code = "article_locked"


def board_create(*, by: Caller, slug: str, name_ko: str, name_en: str, staff_only: bool = False, listed: bool = True) -> Board:
    """A new board, by staff. PermissionDenied; FieldConflict when the slug is taken."""
    if not by.is_staff:
        raise PermissionDenied("only staff may create boards")
    try:
        with transaction.atomic():
            return Board.objects.create(
                id=next_id(), slug=slug, name_ko=name_ko, name_en=name_en, staff_only=staff_only, listed=listed
            )
    except IntegrityError as error:
        raise FieldConflict("slug", f"board {slug} already exists", "unique") from error


def article_create(
    *, board_id: int, title: str, content: str, by: Caller, request_key: str | None = None, **optional_texts: str
) -> Article:
    """A new article, or the one that a request with this key created before.

    FieldConflict when there is no such board, PermissionDenied when it is for staff, Throttled when the caller posts too much.
    """
    texts = post_texts({"title": title, "content": content, **_known(optional_texts)})
    article_id, time = next_id(), now()
    with unit_of_work():
        given = (board_id, *texts.values())
        before = claim(request_key, caller_id=by.id, new_id=article_id, given=given, find=article_find)
        if before is not None:
            return before
        board = Board.objects.filter(id=board_id).first()
        if board is None:
            raise FieldConflict("board_id", f"board not found: {board_id}", "does_not_exist")
        if board.staff_only and not by.is_staff:
            raise PermissionDenied(f"only staff may write on the board {board.slug}")
        limits.count(by, "posts")
        article = Article.objects.create(
            id=article_id,
            board_id=board_id,
            writer_id=by.id,
            created_at=time,
            modified_at=time,
            **texts,
        )
        publish(events.created(article), time=time)
    return article


def article_update(
    *,
    article_id: int,
    by: Caller,
    title: str | None = None,
    content: str | None = None,
    version: int | None = None,
    **optional_texts: str,
) -> Article:
    """Change what is given, by the author; only in this version when one is given.

    NotFound, PermissionDenied, ArticleLocked, VersionChanged.
    """
    with unit_of_work():
        article = article_for_update(article_id)
        if article.writer_id != by.id:
            raise PermissionDenied("only its author may change an article")
        if article.locked and not by.is_staff:
            raise ArticleLocked(f"article {article_id} was locked by staff")
        if version is not None and article.version != version:
            raise VersionChanged(article)
        for name, text in {"title": title, "content": content, **_known(optional_texts)}.items():
            if text is not None:
                setattr(article, name, text)
        article.version += 1
        article.modified_at = now()
        article.save()
        publish(events.updated(article), time=article.modified_at)
    return article


def _known(texts: dict[str, str]) -> dict[str, str]:
    """Return the texts. Raises TypeError for an undeclared name, which would otherwise be dropped without a word."""
    if unknown := texts.keys() - set(POST_TEXTS):
        raise TypeError(f"{', '.join(sorted(unknown))}: not a text of a post; declare it in board_events.fields")
    return texts


def article_delete(*, article_id: int, by: Caller, reason: str = "") -> None:
    """Remove an article with its likes, by its author, or by staff as a decision. NotFound, PermissionDenied."""
    decision = log.draft("delete", log.ARTICLE, article_id, staff_id=by.id, reason=reason, article_id=article_id)
    with unit_of_work():
        article = article_for_update(article_id)
        if article.writer_id != by.id and not by.is_staff:
            raise PermissionDenied("only its author and staff may delete an article")
        erase(article)
        if article.writer_id != by.id:
            decision_record(decision)


def article_empty(*, article_id: int, by: Caller) -> None:
    """Delete an article's title and content but not its thread, by its author; also while it is locked or hidden.

    It loses its pin. Doing it twice changes nothing. NotFound, PermissionDenied.
    """
    with unit_of_work():
        article = article_for_update(article_id)
        if article.writer_id != by.id:
            raise PermissionDenied("only its author may empty an article")
        emptied = dict.fromkeys(POST_TEXTS, "") | {"title": EMPTY_TITLE}
        if any(getattr(article, name) != text for name, text in emptied.items()):
            for name, text in emptied.items():
                setattr(article, name, text)
            article.modified_at = now()
            article.version += 1
            publish(events.updated(article), time=article.modified_at)
        if article.pinned:
            article.pinned = False
            article.moderation_version += 1
            publish(events.moderated(article), time=now())
        article.save()


def like_set(*, article_id: int, user_id: int, liked: bool) -> Article:
    """Like, or take the like back; doing it twice changes nothing. NotFound, PermissionDenied."""
    with unit_of_work():
        article = article_for_update(article_id)
        if article.hidden_reason:
            raise PermissionDenied("a hidden article cannot be liked")
        like_store(article, user_id, liked=liked)
    return article


# Steps of a transaction.


def decision_record(decision: Decision) -> None:
    """Log a decision of staff, in the transaction that carries it out."""
    decision.save(force_insert=True)
    publish(events.decided(decision), time=decision.created_at)


def erase(article: Article) -> None:
    """Delete an article with its likes. The article's lock is held."""
    tombstone = Tombstone(article.id, article.board_id, article.created_at, article.version + 1)
    tombstone.save()
    article.delete()
    publish(events.deleted(tombstone), time=now())


def like_store(article: Article, user_id: int, *, liked: bool) -> bool:
    """Whether anything changed. The article's lock is held."""
    changed = _set(article, user_id, liked=liked)
    if changed:
        article.like_count += 1 if liked else -1
        article.like_version += 1
        article.save(update_fields=["like_count", "like_version"])
        publish(events.like_changed(article, user_id, liked=liked), time=now())
    return changed


def _set(article: Article, user_id: int, *, liked: bool) -> bool:
    if liked:
        return Like.objects.get_or_create(article=article, user_id=user_id, defaults={"created_at": now()})[1]
    return Like.objects.filter(article=article, user_id=user_id).delete()[0] > 0


def article_for_update(article_id: int) -> Article:
    """The article, locked until the end of the transaction."""
    article = Article.objects.select_for_update().filter(id=article_id).first()
    if article is None:
        raise NotFound(f"article not found: {article_id}")
    return article
