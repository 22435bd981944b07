"""Lets staff hide and restore a comment, and removes all comments of one person.

Each function is one transaction, which saves the change, the entry in the moderation log, and the events of both.
`log.draft` returns an unsaved entry of that log (a decision), and `decision_record` saves and publishes it.
"""

from board_rules.decisions import log
from django.core.exceptions import PermissionDenied
from servicekit.outbox import now, publish, unit_of_work
from servicekit.rest import etags
from servicekit.rest.identity import Caller

from comment import events
from comment.models import Comment
from comment.selectors import require_all_of
from comment.services import comment_for_update, decision_record, erase, thread_for_update, uncount

BATCH = 50  # How many comments one transaction removes. It is small, because other writers wait for that transaction's locks.


def comment_hide(*, comment_id: int, by: Caller, hidden: bool, reason: str, if_match: str | None = None) -> Comment:
    """Hide a comment's text from all but its author and staff, or show it again. To hide, `reason` must not be empty.

    A request that changes nothing is not logged. Raises NotFound, or PermissionDenied if the caller is not staff. A change
    raises PreconditionFailed if `if_match` has the ETag of another version.
    """
    if not by.is_staff:
        raise PermissionDenied("only staff may hide comments and show them again")
    decision = log.draft("hide" if hidden else "restore", log.COMMENT, comment_id, staff_id=by.id, reason=reason)
    hidden_reason = reason if hidden else ""
    with unit_of_work():
        thread, comment = comment_for_update(comment_id)  # Locks `thread`, the row with the article's comment count.
        if comment.hidden_reason != hidden_reason:
            etags.require_match(if_match, comment)
            was_hidden = bool(comment.hidden_reason)
            comment.hidden_reason = hidden_reason
            comment.save(update_fields=["hidden_reason"])
            if not hidden:
                thread.grow(comment.created_at)  # A restored comment counts again. Each branch raises the thread's version.
            elif was_hidden:
                thread.change()  # Only the reason has changed, so the count stays.
            else:
                uncount(comment, thread)
            thread.save()
            publish(events.deleted(comment, thread) if hidden else events.created(comment, thread), time=now())
            decision.article_id = comment.article_id
            decision_record(decision)
    return comment


def comments_remove(*, writer_id: int, by: Caller, reason: str) -> tuple[int, int]:
    """Delete a batch of a person's comments, the newest first. The caller `by` must be that person or staff.

    Returns how many were removed, and how many remain. Raises PermissionDenied for anybody else.
    """
    require_all_of(writer_id, by)  # Only the writer and staff may access all of a writer's comments.
    decision = log.draft("remove_comments", log.USER, writer_id, staff_id=by.id, reason=reason)
    comments = Comment.objects.filter(writer_id=writer_id, deleted=False)
    with unit_of_work():
        article_by_comment = dict(comments.order_by("-id").values_list("id", "article_id")[:BATCH])
        # The threads are locked in the order of their ids, so that two removals cannot deadlock.
        threads = {article_id: thread_for_update(article_id) for article_id in sorted(set(article_by_comment.values()))}
        # Read again, because another transaction may have hidden or deleted comments before the locks were acquired.
        batch = list(comments.filter(id__in=article_by_comment).order_by("-id"))
        # Log only removals by staff, and only once if a removal takes several batches.
        if batch and by.id != writer_id and not log.is_repeated(decision):
            decision_record(decision)
        for comment in batch:
            erase(comment, threads[comment.article_id])
    return len(batch), comments.count()
