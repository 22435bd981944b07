"""The decisions of staff about an article: hiding, moving, locking and pinning.

Each function is one transaction. It locks the article, and saves the change, the entry in the moderation log, and an event for
each of the two. A request that would change nothing is not logged. Every function returns the article, raises PermissionDenied if
the caller is not staff, and raises NotFound if there is no such article. A change raises PreconditionFailed if `if_match` has
the ETag of another version.
"""

from board_rules.decisions import log
from board_rules.decisions.models import Decision
from django.core.exceptions import PermissionDenied
from servicekit.outbox import now, publish, unit_of_work
from servicekit.rest import etags
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict

from article import audiences, events, polls
from article.models import PINNED_MAX, Article, Board
from article.services import article_for_update, decision_record


def article_hide(*, article_id: int, by: Caller, reason: str, hidden: bool | None = None, if_match: str | None = None) -> Article:
    """Hide an article from everybody but its author and staff, or show it again. To hide, `reason` must not be empty.

    If `hidden` is not given, a reason hides the article and an empty reason shows it.
    """
    hidden = bool(reason) if hidden is None else hidden
    decision = _draft("hide" if hidden else "restore", article_id, by, reason)
    hidden_reason = reason if hidden else ""
    with unit_of_work():
        article = article_for_update(article_id)
        if article.hidden_reason != hidden_reason:
            etags.require_match(if_match, article)
            article.hidden_reason = hidden_reason
            _save_version(article, "hidden_reason", decision)
            polls.recount_if_reopened(article)
    return article


def article_move(*, article_id: int, by: Caller, board_id: int, reason: str, if_match: str | None = None) -> Article:
    """Move an article to another board. A pinned article stays pinned there.

    Raises FieldConflict if there is no such board, or if the article is pinned and that board has no room for another pin.
    """
    decision = _draft("move", article_id, by, reason)
    with unit_of_work():
        article = article_for_update(article_id)
        if article.board_id != board_id:
            etags.require_match(if_match, article)
            if not Board.objects.filter(id=board_id).exists():
                raise FieldConflict("board_id", f"board not found: {board_id}", "does_not_exist")
            if article.pinned:
                _require_room_for_pin(board_id, "board_id")
            article.board_id = board_id
            _save_version(article, "board", decision)
            audiences.revise()  # The new board may have other readers, so other services must drop their cached audiences.
    return article


def article_lock(*, article_id: int, by: Caller, locked: bool, reason: str, if_match: str | None = None) -> Article:
    """Lock or unlock the discussion: members cannot comment on a locked article, or edit it. This is no database lock."""
    decision = _draft("lock" if locked else "unlock", article_id, by, reason)
    with unit_of_work():
        article = article_for_update(article_id)
        if article.locked != locked:
            etags.require_match(if_match, article)
            article.locked = locked
            _save_moderation(article, "locked", decision)
            polls.recount_if_reopened(article)
    return article


def article_pin(*, article_id: int, by: Caller, pinned: bool, reason: str, if_match: str | None = None) -> Article:
    """Pin an article to the top of its board, or unpin it. Raises FieldConflict if the board has no room for another pin."""
    decision = _draft("pin" if pinned else "unpin", article_id, by, reason)
    with unit_of_work():
        article = article_for_update(article_id)
        if article.pinned != pinned:
            etags.require_match(if_match, article)
            if pinned:
                _require_room_for_pin(article.board_id, "article_id")
            article.pinned = pinned
            _save_moderation(article, "pinned", decision)
    return article


def _draft(action: str, article_id: int, by: Caller, reason: str) -> Decision:
    """Check that the caller is staff, and return an unsaved entry for the moderation log."""
    if not by.is_staff:
        raise PermissionDenied(f"only staff may {action} an article")
    return log.draft(action, log.ARTICLE, article_id, staff_id=by.id, reason=reason, article_id=article_id)


def _require_room_for_pin(board_id: int, field: str) -> None:
    """Raise FieldConflict for `field` if the board has PINNED_MAX pins. Hidden articles count, since they can be restored."""
    # Without the board's lock, two transactions could both count four pins and both add one. With `no_key`, inserts of new
    # articles do not wait for the lock.
    board = Board.objects.select_for_update(no_key=True).get(id=board_id)
    pinned = list(board.articles.filter(pinned=True).order_by("id").values_list("id", flat=True))
    if len(pinned) >= PINNED_MAX:
        problem = f"a board may have {PINNED_MAX} pinned articles; first unpin one of {', '.join(map(str, pinned))}"
        raise FieldConflict(field, problem, "too_many_pinned")


def _save_version(article: Article, field: str, decision: Decision) -> None:
    article.version += 1
    article.save(update_fields=[field, "version"])
    publish(events.updated(article, audiences.of_article(article)), time=now())
    decision_record(decision)


def _save_moderation(article: Article, field: str, decision: Decision) -> None:
    article.moderation_version += 1
    article.save(update_fields=[field, "moderation_version"])
    publish(events.moderated(article), time=now())
    decision_record(decision)
