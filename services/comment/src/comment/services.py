"""The business rules for writing comments. Each change is one transaction that also saves its event (transactional outbox)."""

from datetime import timedelta

from board_events.fields import COMMENT_TEXTS
from board_rules.decisions import log
from board_rules.decisions.models import Decision
from board_rules.posting import limits
from django.core.exceptions import PermissionDenied
from servicekit.ids import is_imported
from servicekit.ids.generator import next_id
from servicekit.outbox import now, publish, unit_of_work
from servicekit.outbox.idempotency import claim, claim_edit, find_earlier
from servicekit.rest import etags
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound

from comment import events
from comment.articles import ArticleGone
from comment.models import DEPTH_MAX, PATH_PART, Comment, Thread, Tombstone
from comment.selectors import comment_get

# How long a closed thread takes no comments. It outlasts every wait of the article's deletion for its database.
CLOSED_FOR = timedelta(minutes=2)


class VersionChanged(Exception):
    """An edit was based on an older version of the comment (optimistic locking). `comment` is the current one."""

    def __init__(self, comment: Comment) -> None:
        super().__init__(f"comment {comment.id} has version {comment.version} now")
        self.comment = comment


def comment_create(
    *,
    article_id: int,
    parent_id: int | None,
    content: str,
    writer_id: int,
    request_key: str | None = None,
    by: Caller | None = None,
) -> Comment:
    """Create a comment or a reply. A repeated `request_key` (the Idempotency-Key) returns the earlier comment instead.

    Raises FieldConflict if the parent cannot be replied to or the earlier comment has been deleted, ArticleGone if the thread
    is closed, and Throttled if the caller `by` has reached a posting limit.
    """
    comment_id = next_id()
    with unit_of_work():
        payload = _payload(article_id, parent_id, content)
        earlier_comment = claim(request_key, caller_id=writer_id, new_id=comment_id, given=payload, find=_find_undeleted)
        if earlier_comment is not None:  # An earlier request with this key has created the comment.
            return earlier_comment
        thread = thread_for_update(article_id)  # The row with the article's comment count, and the version of its events.
        # The time is taken under the lock, so that the times of a thread's events are in the order of its versions.
        time = now()
        if thread.closed_at is not None and abs(time - thread.closed_at) < CLOSED_FOR:  # The clock may have been set back.
            raise ArticleGone(f"article {article_id} is being deleted")
        parent = _parent(article_id, parent_id) if parent_id is not None else None
        if by is not None:
            limits.enforce_rate_limit(by, "comments")
        comment = Comment.objects.create(
            id=comment_id,
            article_id=article_id,
            parent=parent,
            path=f"{parent.path if parent is not None else ''}{comment_id:0{PATH_PART}x}",  # Sorts it below its parent.
            content=content,
            writer_id=writer_id,
            created_at=time,
        )
        thread.grow(time)  # Count the comment, and raise the version.
        thread.save()
        publish(events.created(comment, thread), time=time)
    return comment


def comment_of_retry(
    *, article_id: int, parent_id: int | None, content: str, writer_id: int, request_key: str | None
) -> Comment | None:
    """Return the comment that `comment_create` has saved for the same arguments, or None if this request is not a retry."""
    return find_earlier(request_key, caller_id=writer_id, given=_payload(article_id, parent_id, content), find=_find_undeleted)


def _payload(article_id: int, parent_id: int | None, content: str) -> tuple[object, ...]:
    """Return the values in which a retry must equal its first request."""
    return article_id, parent_id, content


def comment_update(
    *,
    comment_id: int,
    content: str,
    by: Caller,
    version: int | None = None,
    reason: str = "",
    if_match: str | None = None,
    request_key: str | None = None,
) -> Comment:
    """Replace the text of a comment. An unchanged text and a repeated `request_key` (the Idempotency-Key) are ignored.

    `version` or the ETag in `if_match` says what the caller was editing. If staff change somebody else's comment, `reason` goes
    into the moderation log. Raises NotFound, PermissionDenied if the caller is neither its author nor staff, and VersionChanged
    or PreconditionFailed if the caller was editing another version.
    """
    decision = log.draft("edit", log.COMMENT, comment_id, staff_id=by.id, reason=reason)
    with unit_of_work():
        thread, comment = comment_for_update(comment_id)
        if comment.writer_id != by.id and not by.is_staff:
            raise PermissionDenied("only its author and staff may change a comment")
        is_first_request = claim_edit(request_key, caller_id=by.id, object_id=comment_id, given=(content,))
        if is_first_request and comment.content != content:
            etags.require_match(if_match, comment)
            if version is not None and comment.version != version:
                raise VersionChanged(comment)
            comment.content, comment.modified_at, comment.version = content, now(), comment.version + 1
            comment.edited_by_staff = comment.writer_id != by.id
            comment.save(update_fields=["content", "modified_at", "version", "edited_by_staff"])
            thread.change()
            thread.save()
            publish(events.updated(comment, thread), time=comment.modified_at)
            if comment.edited_by_staff:
                decision.article_id = comment.article_id
                decision_record(decision)
    return comment


def comment_delete(*, comment_id: int, by: Caller, reason: str = "", if_match: str | None = None) -> None:
    """Delete a comment, as its author or as staff.

    Raises NotFound if it is gone, PermissionDenied for anybody else, and PreconditionFailed if `if_match` has the ETag of another
    version.
    """
    decision = log.draft("delete", log.COMMENT, comment_id, staff_id=by.id, reason=reason)
    with unit_of_work():
        thread, comment = comment_for_update(comment_id)
        if comment.writer_id != by.id and not by.is_staff:
            raise PermissionDenied("only its author and staff may delete a comment")
        etags.require_match(if_match, comment)
        erase(comment, thread)
        if comment.writer_id != by.id:
            decision.article_id = comment.article_id
            decision_record(decision)


def thread_close(*, article_id: int, writer_id: int | None = None) -> bool:
    """Refuse new comments, so that the article can be deleted. Returns False instead if anybody but `writer_id` has commented.

    A concurrent comment needs the same lock, so it is either found here or refused. Hidden comments count. The thread opens again
    after CLOSED_FOR, in case the deletion has failed.
    """
    with unit_of_work():
        thread = thread_for_update(article_id)
        comments = Comment.objects.filter(article_id=article_id, deleted=False)
        if (comments if writer_id is None else comments.exclude(writer_id=writer_id)).exists():
            return False
        thread.closed_at = now()
        thread.save(update_fields=["closed_at"])
    return True


# The functions below are steps of a transaction. The caller has opened a `unit_of_work`.


def decision_record(decision: Decision) -> None:
    """Save an entry of the moderation log and publish it, in the transaction that carries the decision out."""
    decision.save(force_insert=True)
    publish(events.decided(decision), time=decision.created_at)


def erase(comment: Comment, thread: Thread) -> None:
    """Delete a comment. Its row stays without text while it has replies. The caller holds the lock of `thread_for_update`."""
    if comment.hidden_reason:
        thread.change()  # A hidden comment is not counted, so only the version is raised.
    else:
        uncount(comment, thread)
    thread.save()
    event = events.deleted(comment, thread)
    comment.deleted, comment.hidden_reason = True, ""
    for name in COMMENT_TEXTS:
        setattr(comment, name, "")
    comment.save(update_fields=["deleted", "hidden_reason", *COMMENT_TEXTS])
    _remove_placeholders(comment)
    publish(event, time=now())


def uncount(comment: Comment, thread: Thread) -> None:
    """Take a comment that is being deleted or hidden out of the thread's count and last activity. The caller saves `thread`."""
    thread.shrink()
    remaining = Comment.objects.filter(article_id=comment.article_id, deleted=False, hidden_reason="").exclude(id=comment.id)
    thread.last_comment_at = remaining.order_by("-created_at").values_list("created_at", flat=True).first()


def _find_undeleted(comment_id: int) -> Comment | None:
    return Comment.objects.filter(id=comment_id, deleted=False).first()


def comment_for_update(comment_id: int) -> tuple[Thread, Comment]:
    """Lock a comment's thread until the transaction ends, and return both. Raises NotFound if the comment is deleted."""
    thread = thread_for_update(comment_get(comment_id).article_id)
    # Read again, because another transaction may have deleted the comment before the lock was acquired.
    comment = _find_undeleted(comment_id)
    if comment is None:
        raise NotFound(f"comment not found: {comment_id}")
    return thread, comment


def thread_for_update(article_id: int) -> Thread:
    thread, _ = Thread.objects.select_for_update().get_or_create(article_id=article_id)
    return thread


def _parent(article_id: int, parent_id: int) -> Comment:
    parent = Comment.objects.filter(id=parent_id, article_id=article_id).first()
    if parent is None:
        raise FieldConflict("parent_id", f"article {article_id} has no comment {parent_id}", "does_not_exist")
    if parent.deleted:
        raise FieldConflict("parent_id", f"comment {parent_id} was deleted and cannot be answered", "deleted")
    if parent.hidden_reason:
        raise FieldConflict("parent_id", f"comment {parent_id} was hidden by staff and cannot be answered", "hidden")
    if parent.depth >= DEPTH_MAX:
        raise FieldConflict("parent_id", f"comment {parent_id} is {DEPTH_MAX} deep already; answer one above it", "too_deep")
    return parent


def _remove_placeholders(comment: Comment) -> None:
    """Delete the row of a deleted comment that has no replies, and then likewise those of its deleted ancestors."""
    current: Comment | None = comment
    while current is not None and current.deleted and not current.children.exists():
        parent = current.parent
        if is_imported(current.id):
            Tombstone(current.id).save()
        current.delete()
        current = parent
