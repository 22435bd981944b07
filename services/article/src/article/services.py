"""The business rules for writing articles, likes and votes. Views call these functions; nothing here knows about requests.

Each change of an article or like is one `unit_of_work`, which is a database transaction. Inside it, `publish` saves the event as
a row of the outbox table, so the change and its event are committed together or not at all. A relay in the worker process sends
the row to Kafka afterwards. No function here waits for Kafka.

A change to an existing article first locks its row with `article_for_update`. Concurrent changes therefore get consecutive
versions, and their events are in the outbox in that order.
"""

from types import EllipsisType
from typing import Any

from board_events.fields import POST_ATTRIBUTES, POST_TEXTS, Poll, post_attributes, post_texts
from board_rules import like_versions
from board_rules.decisions import log
from board_rules.decisions.models import Decision
from board_rules.posting import limits
from board_rules.reading.policy import EVERYBODY, Scope, audience_of
from django.core.exceptions import PermissionDenied
from django.db import IntegrityError, connection, transaction
from django.db.models import Q
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.db import plain_sql
from servicekit.ids.generator import next_id
from servicekit.outbox import now, publish, unit_of_work
from servicekit.outbox.idempotency import claim, claim_edit
from servicekit.rest import etags
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound

from article import audiences, events, polls
from article.models import EMPTY_TITLE, Article, Board, Like, Tombstone
from article.selectors import article_find


class VersionChanged(Exception):
    """An edit was based on an older version of the article (optimistic locking). `article` is the current one."""

    def __init__(self, article: Article) -> None:
        super().__init__(f"article {article.id} has version {article.version} now")
        self.article = article


class ArticleLocked(APIException):
    """A member tried to edit an article whose discussion staff have locked."""

    status_code = status.HTTP_403_FORBIDDEN
    default_code = "article_locked"


def board_create(*, by: Caller, slug: str, name_ko: str, name_en: str, reading: str = EVERYBODY, **fields: str | bool) -> Board:
    """Create a board. `fields` are `description`, `staff_only` and `listed`.

    Raises PermissionDenied if the caller is not staff, and FieldConflict if the slug is taken.
    """
    if not by.is_staff:
        raise PermissionDenied("only staff may create boards")
    board_id = next_id()  # Before the transaction, or it could deadlock with a request that is renewing the generator's lease.
    try:
        with transaction.atomic():
            audiences.prepare_for(reading)  # `reading` is who may read. Raises if other services could miss a private board.
            board = Board.objects.create(id=board_id, slug=slug, name_ko=name_ko, name_en=name_en, reading=reading, **fields)
            audiences.revise()  # Make the other services drop their cached copies of who may read what.
            return board
    except IntegrityError as error:
        if not Board.objects.filter(slug=slug).exists():
            raise
        raise FieldConflict("slug", f"board {slug} already exists", "unique") from error


def article_create(
    *,
    board_id: int,
    title: str,
    content: str,
    by: Caller,
    request_key: str | None = None,
    poll: Poll | None = None,
    **optional_fields: Any,
) -> Article:
    """Create an article, and publish `article.created`.

    `request_key` is the request's Idempotency-Key. If the caller has sent it before, that request's article is returned and
    nothing is written. `optional_fields` are any further texts and attributes of `board_events.fields`.

    Raises FieldConflict if there is no such board or the key was used for another or a deleted article, PermissionDenied if the
    board is for staff only, and Throttled if the caller has reached a posting limit.
    """
    _require_declared(optional_fields)
    texts = post_texts({"title": title, "content": content, **optional_fields})
    attributes = post_attributes(optional_fields)
    article_id = next_id()
    time = now()
    with unit_of_work():
        request_data = (board_id, *texts.values(), *(poll or {}).values(), *attributes.items())
        earlier_article = claim(request_key, caller_id=by.id, new_id=article_id, given=request_data, find=article_find)
        if earlier_article is not None:  # An earlier request with this key has created the article.
            return earlier_article
        scope = audiences.scope(audience_of(by))
        _require_writable_board(board_id, by, scope)
        polls.require_allowed(None, poll)
        limits.enforce_rate_limit(by, "posts")
        article = Article.objects.create(
            id=article_id, board_id=board_id, writer_id=by.id, created_at=time, modified_at=time, poll=poll, **texts, **attributes
        )
        reading = scope.policy.audience_of_board(board_id)
        publish(events.created(article, reading), time=time)
    return article


def _require_writable_board(board_id: int, by: Caller, scope: Scope) -> None:
    """Call this in the transaction, because staff may close the board while a writer waits for SQLite's write lock."""
    # All other writers wait for this query, and the ORM would take longer to build it than the database takes to run it.
    boards = plain_sql.rows("SELECT slug, staff_only FROM board WHERE id = %s", board_id)
    if not boards or not scope.may_read_board(board_id):
        raise FieldConflict("board_id", f"board not found: {board_id}", "does_not_exist")
    [(slug, is_staff_only)] = boards
    if is_staff_only and not by.is_staff:
        raise PermissionDenied(f"only staff may write on the board {slug}")


def article_update(
    *,
    article_id: int,
    by: Caller,
    title: str | None = None,
    content: str | None = None,
    version: int | None = None,
    poll: Poll | EllipsisType | None = ...,
    reason: str = "",
    if_match: str | None = None,
    request_key: str | None = None,
    **optional_fields: Any,
) -> Article:
    """Replace the texts and the poll if they are given, and publish the article's new state. None removes the poll.

    `version` or the ETag in `if_match` says what the caller was editing; without them the last edit wins. An edit that changes
    nothing, or repeats a `request_key` (the Idempotency-Key), returns the article as it is. `optional_fields` are any further
    texts and attributes of `board_events.fields`. If staff change somebody else's article, `reason` goes into the moderation log.

    Raises NotFound if there is no such article, PermissionDenied or ArticleLocked if the caller may not edit it, and
    VersionChanged or PreconditionFailed if the caller was editing another version.
    """
    _require_declared(optional_fields)
    given = {"title": title, "content": content, **optional_fields}
    # None leaves a text as it is, but clears an attribute.
    changes = {name: value for name, value in given.items() if value is not None or name in POST_ATTRIBUTES}
    if poll is not ...:
        changes["poll"] = poll
    decision = log.draft("edit", log.ARTICLE, article_id, staff_id=by.id, reason=reason, article_id=article_id)
    with unit_of_work():
        article = article_for_update(article_id)
        _require_editable(article, by)
        # A retry must fail neither for a later lock, nor because its first request has raised the version.
        if not claim_edit(request_key, caller_id=by.id, object_id=article_id, given=tuple(changes.items())):
            return article
        if article.locked and not by.is_staff:
            raise ArticleLocked(f"article {article.id} was locked by staff")
        if _has_values(article, changes):
            return article
        _require_current(article, version, if_match)
        if poll is not ...:
            polls.require_allowed(article.poll, poll, has_votes=article.count_voters() > 0)
        is_correction = article.writer_id != by.id
        for name, value in changes.items():
            setattr(article, name, value)
        article.edited_by_staff = is_correction
        article.is_emptied = False
        article.version += 1
        article.modified_at = now()
        article.save()
        publish(events.updated(article, audiences.of_article(article)), time=article.modified_at)
        polls.recount_if_reopened(article)
        if is_correction:
            decision_record(decision)
    return article


def _require_editable(article: Article, by: Caller) -> None:
    audiences.require_readable(article, by)
    if article.writer_id != by.id and not by.is_staff:
        raise PermissionDenied("only its author and staff may change an article")
    if article.writer_id != by.id and article.is_emptied:
        raise PermissionDenied("staff may not change an article that its author has emptied")


def _require_current(article: Article, version: int | None, if_match: str | None) -> None:
    """Check an edit's conditions. An emptied article needs one, or the retry of an earlier edit would republish its text."""
    etags.require_match(if_match, article)
    if version is not None and article.version != version:
        raise VersionChanged(article)
    if version is None and not etags.is_specific(if_match) and article.is_emptied:
        raise FieldConflict("version", f"its text was deleted; to write a new one, send version {article.version}", "deleted")


def _has_values(article: Article, values: dict[str, Any]) -> bool:
    return all(getattr(article, name) == value for name, value in values.items())


def _require_declared(fields: dict[str, Any]) -> None:
    """Raise TypeError for an undeclared name, which would otherwise be dropped without a word."""
    if unknown := fields.keys() - {*POST_TEXTS, *POST_ATTRIBUTES}:
        names = ", ".join(sorted(unknown))
        raise TypeError(f"{names}: not a text of a post, nor an attribute; declare it in libs/events/src/board_events/fields.py")


def article_delete(*, article_id: int, by: Caller, reason: str = "", if_match: str | None = None) -> None:
    """Delete an article with its likes. If staff delete somebody else's article, `reason` goes into the moderation log.

    Raises NotFound if there is no such article, PermissionDenied if the caller is neither its author nor staff, and
    PreconditionFailed if `if_match` has the ETag of another version.
    """
    decision = log.draft("delete", log.ARTICLE, article_id, staff_id=by.id, reason=reason, article_id=article_id)
    with unit_of_work():
        article = article_for_update(article_id)
        if article.writer_id != by.id and not by.is_staff:
            audiences.require_readable(article, by)  # NotFound comes first, so that a private article stays secret.
            raise PermissionDenied("only its author and staff may delete an article")
        etags.require_match(if_match, article)
        erase(article)
        if article.writer_id != by.id:
            decision_record(decision)


def article_empty(*, article_id: int, by: Caller, if_match: str | None = None) -> None:
    """Erase an article's texts, attributes and poll, and unpin it. The row stays, so that other people's comments stay readable.

    The author may do this even while the article is locked or hidden. A second call changes nothing. Raises NotFound if there is
    no such article, PermissionDenied if the caller is not its author, and PreconditionFailed as `article_delete` does.
    """
    with unit_of_work():
        article = article_for_update(article_id)
        if article.writer_id != by.id:
            audiences.require_readable(article, by)  # NotFound comes first, so that a private article stays secret.
            raise PermissionDenied("only its author may empty an article")
        # Stop if it is empty already. Deleting an account repeats this call, which must not undo a pin that staff set since.
        # The upgrade may have flagged an article that still has an optional text or attribute, so the flag is not enough.
        if article.is_emptied and _has_values(article, _empty_values()):
            return
        etags.require_match(if_match, article)
        for name, value in _empty_values().items():
            setattr(article, name, value)
        article.is_emptied = True
        article.modified_at = now()
        article.version += 1
        publish(events.updated(article, audiences.of_article(article)), time=article.modified_at)
        polls.votes_clear(article)
        if article.pinned:
            article.pinned = False
            article.moderation_version += 1
            publish(events.moderated(article), time=now())
        article.save()


def _empty_values() -> dict[str, Any]:
    """Return what an emptied article has in place of everything that its author wrote or chose."""
    new_article = Article()
    attributes = {name: getattr(new_article, name) for name in POST_ATTRIBUTES}
    return dict.fromkeys(POST_TEXTS, "") | attributes | {"title": EMPTY_TITLE, "poll": None, "edited_by_staff": False}


def emptied_filter() -> Q:
    """Return the condition that selects emptied articles in a query, which have nothing left to erase."""
    condition = Q(is_emptied=True)
    for name, value in _empty_values().items():
        # For a JSONField, a comparison with None would mean JSON's null.
        condition &= Q((f"{name}__isnull", True)) if value is None else Q((name, value))
    return condition


def like_set(*, article_id: int, user_id: int, liked: bool, by: Caller | None = None) -> Article:
    """Add or remove a user's like, and return the article with its new count. A second call changes nothing.

    Raises NotFound if there is no such article or `by` may not read its board, and PermissionDenied if it is hidden.
    """
    with unit_of_work():
        article = article_for_update(article_id, only=("board_id", "hidden_reason", "like_count", "like_version"))
        if by is not None:
            audiences.require_readable(article, by)
        if article.hidden_reason:
            raise PermissionDenied("a hidden article cannot be liked")
        like_store(article, user_id, liked=liked)
    return article


def vote_set(*, article_id: int, by: Caller, choices: list[int], version: int | None = None) -> Article:
    """Cast or change a vote, or without `choices` withdraw it. Raises NotFound, PermissionDenied or FieldConflict."""
    with unit_of_work():
        article = article_for_update(article_id)
        audiences.require_readable(article, by)
        if article.hidden_reason:
            raise PermissionDenied("a hidden article takes no votes")
        poll = polls.poll_of(article)
        if article.locked or polls.is_over(poll):
            raise FieldConflict("choices", "the poll is closed", "poll_closed")
        if version not in (None, article.version):  # The voter may have seen other options, or hidden names.
            raise FieldConflict("version", "the article has changed; read its poll again", "poll_changed")
        if max(choices, default=0) >= len(poll["options"]) or (len(choices) > 1 and not poll["multiple"]):
            raise FieldConflict("choices", f"choose {'any' if poll['multiple'] else 'one'} of 0 to {len(poll['options']) - 1}")
        polls.vote_store(article, by.id, sorted({poll["options"][choice] for choice in choices}))
    return article


# The functions below are steps of a transaction. The caller has opened a `unit_of_work`.


def decision_record(decision: Decision) -> None:
    """Save an entry of the moderation log and publish it, in the transaction that carries the decision out."""
    decision.save(force_insert=True)
    publish(events.decided(decision), time=decision.created_at)


def erase(article: Article) -> None:
    """Delete an article and its likes, leave a `Tombstone` row that records the deletion, and publish `article.deleted`.

    The caller must hold the article's row lock (`article_for_update`). Otherwise a concurrent edit could get the same version as
    the deletion, and consumers would ignore whichever event came second.
    """
    tombstone = Tombstone(article.id, article.board_id, article.created_at, article.version + 1)
    tombstone.save()
    article.delete()
    publish(events.deleted(tombstone), time=now())


def like_store(article: Article, user_id: int, *, liked: bool) -> bool:
    """Add or remove a user's like, update the count, and publish the change. Returns False if there was nothing to change.

    The caller must have loaded `article` with its row lock, by `article_for_update` or `select_for_update`, in the current
    transaction. The new count and version are computed in Python from the loaded values. Without the lock, two concurrent likes
    would both write the same numbers, and one like would not be counted.
    """
    changed = _write_like_row(article, user_id, liked=liked)
    if changed:
        article.like_count += 1 if liked else -1
        article.like_version += 1
        article.save(update_fields=["like_count", "like_version"])
        # This precedes `publish`, whose note empties the caches, so that no read fills them again without knowing of the like.
        like_versions.note_after_commit(article.id, article.like_version)
        publish(events.like_changed(article, user_id, liked=liked), time=now())
    return changed


def _write_like_row(article: Article, user_id: int, *, liked: bool) -> bool:
    """Create or delete the like, and return whether a row was created or deleted."""
    if liked:
        # `get_or_create` would take four statements.
        sql = "INSERT INTO article_like (article_id, user_id, created_at) VALUES (%s, %s, %s) ON CONFLICT DO NOTHING"
        return plain_sql.execute(sql, article.id, user_id, connection.ops.adapt_datetimefield_value(now())) > 0
    return Like.objects.filter(article=article, user_id=user_id).delete()[0] > 0


def article_for_update(article_id: int, *, only: tuple[str, ...] = ()) -> Article:
    """Load an article and lock its row until the transaction ends. Raises NotFound if there is no such article.

    On SQLite `select_for_update` does nothing. There `unit_of_work` already holds the write lock of the whole database.
    `only` names the fields to load now, as in `QuerySet.only`. By default all are loaded.
    """
    query = Article.objects.only(*only) if only else Article.objects.all()
    try:
        return query.select_for_update().get(id=article_id)
    except Article.DoesNotExist:
        raise NotFound(f"article not found: {article_id}") from None
