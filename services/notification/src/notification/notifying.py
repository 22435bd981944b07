"""Decides who is notified of a text (an article or a comment), a mention or a moderation decision, and creates the rows.

Invariant: a member has at most one notification for each cause, and a seen or read one never becomes unread again. So the methods
are idempotent, and the event handlers call them again whenever a late event adds information. A cause is the key of the text or
decision, such as `comment:17`. A badge is a member's unseen count. `where` runs a raw SQL condition.
"""

import threading
from datetime import datetime, timedelta

from board_rules.mentions import MENTIONS_MAX
from django.db import connection
from django.utils import timezone
from servicekit.db.plain_sql import rows
from servicekit.ids import is_imported, made_at

from notification import badges, caching, fan_out, locking, model_sql
from notification.models import (
    ARTICLE,
    BOARD,
    RETENTION,
    Beginning,
    Broadcast,
    Decision,
    Kind,
    Member,
    Mention,
    Notification,
    Priority,
    Text,
    key_of,
    where,
)

RECIPIENTS_MAX = 22  # The most members that one text notifies, over all of its edits.
# The id of a text encodes its creation time. If the two differ by more than ID_TOLERANCE (which allows for waiting for a lock),
# and the text is older than RECENT, it was imported from another site.
ID_TOLERANCE = timedelta(minutes=1)
RECENT = timedelta(minutes=10)
FOLLOWER_KINDS = (Kind.THREAD.value, Kind.POST.value)
_NOTIFYING_MENTIONS = "text_id = %s AND word <> '' AND NOT is_by_staff ORDER BY id"
_HAS_MUTED = "SELECT 1 FROM mute WHERE member_id = %s AND article_id = %s AND since <= %s"
_HAS_UNFOLLOWED = "SELECT 1 FROM follow WHERE member_id = %s AND subject = %s AND NOT is_following AND since <= %s"


class _Shared(threading.local):
    """The thread's last notifier, and the `atomic` block that it was made in. A context variable would end with its handler."""

    block: object = None
    notifier: "Notifier | None" = None


_shared = _Shared()


def make_notifier() -> "Notifier":
    """Return the notifier for an event. Call this in the event's transaction, which must hold the locks of `locking`.

    The events of a batch share a notifier, and so the members that it has read. It is valid only in its own `atomic` block:
    after that, a rollback or another worker may have changed them.
    """
    if not connection.in_atomic_block:
        return _new_notifier()
    block = connection.atomic_blocks[-1]
    if _shared.notifier is None or _shared.block is not block:
        _shared.notifier, _shared.block = _new_notifier(), block
    return _shared.notifier


def _new_notifier() -> "Notifier":
    (beginning,) = where(Beginning, "TRUE")
    return Notifier(beginning.at)


class Notifier:
    """Creates the notifications of one batch. Causes before `began_at`, when the database was created, count as already read."""

    def __init__(self, began_at: datetime) -> None:
        self._began_at, self._now = began_at, timezone.now()
        self._members: dict[int, Member | None] = {}

    def find_member(self, member_id: int) -> Member | None:
        """Return the member, cached. Returns None for a writer without an account, or if the account's event has not arrived."""
        if member_id not in self._members:
            self._members[member_id] = next(iter(where(Member, "id = %s", member_id)), None)
        return self._members[member_id]

    def save_member(self, member: Member) -> None:
        member.save()
        self._members[member.id] = member

    def has_left(self, member_id: int | None) -> bool:  # Whether the member's account is deleted.
        member = self.find_member(member_id) if member_id is not None else None
        return member is not None and member.has_left

    def sync_notifications(self, text: Text, *, is_new: bool = False, may_have_mentions: bool = True) -> None:
        """Create, update or withdraw the text's notifications to match its recipients. With `is_new`, none can exist yet."""
        if text.writer_id is None or is_imported(text.subject_id) or self.has_left(text.writer_id):
            return
        mentions = where(Mention, _NOTIFYING_MENTIONS, text.key) if may_have_mentions else []
        recipients = self._recipients(text, mentions)
        # Followers' rows are left out here, because `fan_out` creates them and no edit withdraws them.
        stored_rows = [] if is_new else where(Notification, "cause = %s AND kind NOT IN (%s, %s)", text.key, *FOLLOWER_KINDS)
        if not is_new and (new_ids := recipients.keys() - {row.recipient_id for row in stored_rows}):
            # A member who was already notified as a follower keeps that row, which gets the more specific kind.
            stored_rows += Notification.objects.filter(cause=text.key, recipient_id__in=new_ids)
        for row in stored_rows:
            is_withdrawn = row.recipient_id not in recipients  # An edit has removed the mention.
            kind, _ = recipients.pop(row.recipient_id, (row.kind, None))  # Those who remain get new rows in the next loop.
            if (kind, is_withdrawn) != (row.kind, row.is_withdrawn):
                row.kind, row.is_withdrawn = kind, is_withdrawn
                row.save(update_fields=["kind", "is_withdrawn"])
                caching.revise(Notification.objects.filter(id=row.id))
                badges.mark_changed(row.recipient_id)
        for recipient_id, (kind, at) in list(recipients.items())[: max(0, RECIPIENTS_MAX - len(stored_rows))]:
            notification = Notification(recipient_id=recipient_id, cause=text.key, kind=kind, at=at, actor_id=text.writer_id)
            is_copied = at == text.created_at and self._is_imported(text.subject_id, at)  # A mention added later is not.
            self._create(notification, text, is_copied=is_copied)

    def _recipients(self, text: Text, mentions: list[Mention]) -> dict[int, tuple[Kind, datetime]]:
        """Map each recipient's id to a kind and a time. For one recipient, REPLY beats MENTION, which beats COMMENT."""
        assert text.created_at is not None, "it comes with the writer"
        mention_times: dict[int, datetime] = {}
        for mention in mentions:
            if mention.member_id is not None and mention.member_id != text.writer_id and len(mention_times) < MENTIONS_MAX:
                mention_times.setdefault(mention.member_id, mention.at)
        article_key = key_of(ARTICLE, text.article_id)
        writers = dict(rows('SELECT "key", writer_id FROM "text" WHERE "key" IN (%s, %s)', article_key, text.parent))
        recipients: dict[int, tuple[Kind, datetime]] = {}
        if author_id := writers.get(article_key):
            recipients[author_id] = Kind.COMMENT, text.created_at
        recipients |= {member_id: (Kind.MENTION, at) for member_id, at in mention_times.items()}
        if parent_writer_id := writers.get(text.parent):
            recipients[parent_writer_id] = Kind.REPLY, text.created_at
        return {member_id: reason for member_id, reason in recipients.items() if member_id != text.writer_id}

    def notify_followers(self, text: Text, board_id: str) -> None:
        """Start the fan-out to followers, unless the text is old or imported. Call this once, when the text becomes known."""
        at, writer_id = text.created_at, text.writer_id
        assert at is not None and writer_id is not None
        if at < max(self._began_at, self._now - RETENTION) or self._is_imported(text.subject_id, at) or self.has_left(writer_id):
            return
        kind, subject = (
            (Kind.THREAD, key_of(ARTICLE, text.article_id)) if text.is_comment else (Kind.POST, key_of(BOARD, board_id))
        )
        fan_out.start_broadcast(
            Broadcast(cause=text.key, kind=kind, subject=subject, article_id=text.article_id, actor_id=writer_id, at=at)
        )

    def notify_of_move(self, article: Text, at: datetime) -> None:
        """Notify the followers of an article's new board, and release the mails withheld from members who could not read it."""
        assert article.created_at is not None and article.writer_id is not None and article.board_id is not None
        if at < max(self._began_at, self._now - RETENTION):
            return
        withheld_mails = Notification.objects.filter(article=article, mail_priority=Priority.WITHHELD, is_read=False)
        caching.revise(withheld_mails)
        # The time is reset, because the web service does not mail notifications that are days old.
        withheld_mails.update(mail_priority=Priority.PERSONAL, at=at)
        # Skip an article older than RETENTION: its notifications are deleted, so a follower could be notified twice.
        is_new = article.created_at >= self._now - RETENTION and not is_imported(article.article_id)
        if is_new and not self.has_left(article.writer_id):
            fields = {"subject": key_of(BOARD, article.board_id), "article_id": article.article_id, "actor_id": article.writer_id}
            fan_out.start_broadcast(Broadcast(cause=article.key, kind=Kind.POST, at=at, **fields))

    def sync_dependents(self, text: Text) -> bool:
        """Handle the comments, replies and decisions that arrived before this text's writer was known. Return whether any did."""
        assert text.writer_id is not None
        values: tuple[object, ...]
        if text.is_comment:
            condition, values = "parent = %s", (text.key,)
        else:
            condition, values = 'article_id = %s AND "key" <> %s', (text.article_id, text.key)
        # Nearly always nothing has arrived early, which one statement can tell.
        early = f'SELECT 1 FROM "text" WHERE {condition} UNION ALL SELECT 1 FROM decision WHERE subject = %s'  # noqa: S608 - literals
        if not rows(early, *values, text.key):
            return False
        dependents = where(Text, condition, *values)
        for dependent in sorted(dependents, key=lambda dependent: dependent.created_at or self._now):
            self.sync_notifications(dependent)
        for decision in where(Decision, "subject = %s", text.key):
            self.notify_of_decision(decision, text.writer_id, text)
            decision.delete()
        return True

    def notify_of_decision(self, decision: Decision, writer_id: int, text: Text | None) -> None:
        """Notify the writer, unless the decision is their own. One from before the text became theirs counts as read."""
        stored = Notification.objects.filter(cause=decision.key)
        if writer_id == decision.staff_id:
            # A row of release 1.2.0 does not say who decided, so it may have come to them with an imported text.
            badges.mark_recipients_changed(stored)
            stored.delete()
        elif not stored.exists():
            details = {"cause": decision.key, "at": decision.at, "action": decision.action, "reason": decision.reason}
            notification = Notification(recipient_id=writer_id, kind=Kind.DECISION, staff_id=decision.staff_id, **details)
            is_inherited = text is not None and text.handed_over_at is not None and decision.at < text.handed_over_at
            self._create(notification, text, is_copied=is_inherited)

    def _create(self, notification: Notification, text: Text | None, *, is_copied: bool = False) -> None:
        if notification.at < self._now - RETENTION or self.has_left(notification.recipient_id):
            return
        member = self.find_member(notification.recipient_id)
        # What was imported, or happened before this database or the recipient's account existed, is created as already read.
        joined_at = member.joined_at if member is not None else None
        is_history = is_copied or notification.at < max(self._began_at, joined_at or self._began_at)
        if text is not None:
            notification.text_id, notification.article_id = text.key, key_of(ARTICLE, text.article_id)
        if text is not None and notification.kind != Kind.DECISION and not is_history:
            notification.is_muted = _is_muted(notification, text.article_id)
        notification.is_seen = notification.is_read = is_history or notification.is_muted
        notification.mail_priority = None if notification.is_read else Priority.PERSONAL
        locking.lock_recipients([notification.recipient_id])
        model_sql.insert(notification)
        if not notification.is_seen:
            badges.mark_changed(notification.recipient_id)

    def _is_imported(self, text_id: int, created_at: datetime) -> bool:
        """Tell by the id if a text was imported. Its age cannot tell, because events also wait while this service is down."""
        return is_imported(text_id) or (abs(made_at(text_id) - created_at) > ID_TOLERANCE and created_at < self._now - RECENT)


def _is_muted(notification: Notification, article_id: int) -> bool:
    at = connection.ops.adapt_datetimefield_value(notification.at)
    query, values = _HAS_MUTED, [notification.recipient_id, article_id, at]
    if notification.kind == Kind.COMMENT:  # An author who unfollows their own article gets only replies and mentions.
        query += f" UNION ALL {_HAS_UNFOLLOWED}"
        values += [notification.recipient_id, key_of(ARTICLE, article_id), at]
    return bool(rows(query, *values))
