"""The write operations of the notification service: marking, following, muting, blocking and announcing. All are idempotent."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import datetime

from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.db.models import Min, Q
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.idling import wake_after_commit
from servicekit.rest.problems import FieldConflict

from notification import badges, block_changes, caching, fan_out, locking, selectors
from notification.models import ARTICLE, BOARD, COMMENT, Block, Broadcast, Follow, Kind, Member, Mute, Notification, Text, key_of

MUTES_MAX = 1000
FOLLOWS_MAX = 5000
BLOCKS_MAX = 200  # The same limit as in the web service.


@contextmanager
def _changing(member_id: int) -> Iterator[None]:
    """Run the block in a transaction, then publish the member's unseen count. Raises PermissionDenied for a deleted account."""
    with write_lock(), transaction.atomic():
        # The token of a deleted account stays valid for a moment, and nothing would ever remove the rows that it creates.
        if Member.objects.filter(id=member_id, name="").exists():  # A deleted account has an empty name.
            raise PermissionDenied("this account was deleted")
        yield
    badges.try_to_publish_count(member_id)


def mark(member_id: int, *, up_to: int | None, as_read: bool, only: Q = selectors.EVERYTHING) -> None:
    """Mark visible notifications as seen (listed) or read (opened). Those with an id above `up_to` came later, and stay new."""
    with _changing(member_id):
        flag = "is_read" if as_read else "is_seen"
        rows = selectors.shown().filter(only, recipient_id=member_id, **{flag: False})
        rows = rows if up_to is None else rows.filter(id__lte=up_to)
        rows.update(**{"is_seen": True, flag: True})  # What is read is also seen.


def read(member_id: int, notification_id: int, only: Q = selectors.EVERYTHING) -> selectors.Entry:
    """Mark a notification and earlier ones of its kind and article as read. Returns that group as it was. May raise NotFound."""
    with _changing(member_id):
        notification = selectors.notification_get(member_id, notification_id, only)
        entry = selectors.entry_of(notification)
        if not notification.is_read:
            selectors.folded_with(notification).update(is_seen=True, is_read=True)
    return entry


def read_thread(member_id: int, article_id: int, comment_ids: Collection[int] | None) -> bool:
    """Mark the notifications of a post and these comments (None: all) as read, and return whether any was unread.

    Staff decisions are not on its page, and stay.
    """
    article_key = key_of(ARTICLE, article_id)
    rows = Notification.objects.filter(recipient_id=member_id, article=article_key, is_read=False).exclude(kind=Kind.DECISION)
    if comment_ids is not None:
        rows = rows.filter(text__in=[article_key, *(key_of(COMMENT, comment_id) for comment_id in comment_ids)])
    if not rows.exists():
        return False
    with _changing(member_id):
        rows.update(is_seen=True, is_read=True)
    return True


def _now() -> datetime:  # Cut to milliseconds, so that it can be compared with the times of events.
    now = timezone.now()
    return now.replace(microsecond=now.microsecond // 1000 * 1000)


def follow_set(member_id: int, kind: str, subject_id: int, *, is_following: bool) -> None:
    """Follow an ARTICLE or a BOARD from now on, or stop. Following ends a mute. Raises FieldConflict beyond FOLLOWS_MAX."""
    subject, follows = key_of(kind, subject_id), Follow.objects.filter(member_id=member_id)
    with _changing(member_id):
        since = _now()
        if is_following and kind == ARTICLE:
            # A writer follows already, and must not lose a comment whose notifications are still being sent.
            since = _automatically_following_since(member_id, subject_id) or since
            Mute.objects.filter(member_id=member_id, article_id=subject_id).delete()
        follows.filter(subject=subject, is_following=not is_following).delete()  # Remove the opposite choice.
        # Members automatically follow the threads in which they have written. Only unfollowing such a thread needs a row.
        if not is_following and (kind == BOARD or not selectors.has_written_in(member_id, subject_id)):
            return
        if is_following and follows.filter(is_following=True).exclude(subject=subject).count() >= FOLLOWS_MAX:
            message = f"at most {FOLLOWS_MAX} threads and boards can be followed; unfollow some first"
            raise FieldConflict("subject_id", message, "too_many_follows")
        Follow.objects.get_or_create(
            member_id=member_id, subject=subject, defaults={"is_following": is_following, "since": since}
        )


def _automatically_following_since(member_id: int, article_id: int) -> datetime | None:
    """Return when the member first wrote in a thread, or None if they have not, or have unfollowed or muted it."""
    has_chosen = Follow.objects.filter(member_id=member_id, subject=key_of(ARTICLE, article_id)).exists()
    if has_chosen or Mute.objects.filter(member_id=member_id, article_id=article_id).exists():
        return None
    texts = Text.objects.filter(article_id=article_id, writer_id=member_id)
    first_at: datetime | None = texts.aggregate(first_at=Min("created_at"))["first_at"]
    return first_at


def has_reached_all(article_id: int) -> bool:
    """Whether a post was announced, and no member has gained access since. Raises Unavailable if access cannot be checked."""
    notices = Broadcast.objects.filter(cause=key_of(Kind.NOTICE, article_id))
    return selectors.is_announced(article_id) and not any(fan_out.has_unnotified_readers(notice, _now()) for notice in notices)


def announce_notice(staff_id: int, article_id: int) -> None:
    """Start the broadcast of a post to all members who may read it. Each is notified only once.

    Raises FieldConflict if the post is unknown, hidden or deleted, and Unavailable if the reading policy is unknown.
    """
    cause = key_of(Kind.NOTICE, article_id)  # The unique key of this announcement (a notice).
    is_done = has_reached_all(article_id)
    with _changing(staff_id):
        locking.lock_article(key_of(ARTICLE, article_id))
        if not Text.objects.filter(key=key_of(ARTICLE, article_id), is_shown=True).exists():
            message = "this post is hidden or deleted, or its event has not arrived yet; if it is new, try again in a moment"
            raise FieldConflict("article_id", message, "article_not_shown")
        fields = {"kind": Kind.NOTICE, "article_id": article_id, "actor_id": staff_id, "at": _now()}
        # A background thread works off the Broadcast row. `after_id=0` restarts an earlier one, for members who were missed.
        if not is_done and not Broadcast.objects.filter(cause=cause).update(after_id=0, at=fields["at"]):
            Broadcast.objects.create(cause=cause, **fields)
        wake_after_commit()


def mute_set(member_id: int, article_id: int, *, is_muted: bool) -> None:
    """Mute or unmute what is written below an article from now on. Raises FieldConflict beyond MUTES_MAX."""
    with _changing(member_id):
        mutes = Mute.objects.filter(member_id=member_id)
        if not is_muted:
            mutes.filter(article_id=article_id).delete()
        elif mutes.exclude(article_id=article_id).count() >= MUTES_MAX:
            raise FieldConflict("article_id", f"at most {MUTES_MAX} articles can be muted; unmute some first", "too_many_mutes")
        else:
            Mute.objects.get_or_create(member_id=member_id, article_id=article_id, defaults={"since": _now()})


def blocks_set(member_id: int, blocked_ids: Collection[int]) -> None:
    """Replace the member's list of blocked users. The notifications from somebody who is unblocked come back as already read."""
    with _changing(member_id):
        blocked_ids = block_changes.applied_to(member_id, set(blocked_ids))
        lifted_blocks = Block.objects.filter(member_id=member_id).exclude(blocked_id__in=blocked_ids)
        hidden_rows = Notification.objects.filter(recipient_id=member_id, actor_id__in=lifted_blocks.values("blocked_id"))
        hidden_rows.update(is_seen=True, is_read=True)
        lifted_blocks.delete()
        blocks = [Block(member_id=member_id, blocked_id=blocked_id) for blocked_id in blocked_ids]
        Block.objects.bulk_create(blocks, ignore_conflicts=True)
        caching.revise(Notification.objects.filter(recipient_id=member_id))
