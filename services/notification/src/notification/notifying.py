"""Who is told of what: the notifications that follow from the known texts, mentions and decisions.

Invariant: a member has at most one notification of a cause, and nothing here makes a seen or read one unread again. So every
method can be called again whenever something more is known.
"""

from datetime import datetime, timedelta

from board_rules.mentions import MENTIONS_MAX
from django.db import connection
from django.utils import timezone
from servicekit.db.plain_sql import rows
from servicekit.ids import made_at

from notification import badges, fan_out
from notification.models import (
    ARTICLE,
    BOARD,
    RETENTION,
    Beginning,
    Broadcast,
    Decision,
    Follow,
    Kind,
    Member,
    Mention,
    Mute,
    Notification,
    Priority,
    Text,
    key_of,
    where,
)

# Over all edits of a text, at most this many are told of it.
RECIPIENTS_MAX = 22
# What is written on this board has its time in its id, give or take the wait for a lock.
ID_TOLERANCE = timedelta(minutes=1)
RECENT = timedelta(minutes=10)
FOLLOWER_KINDS = (Kind.THREAD.value, Kind.POST.value)


def make_notifier() -> "Notifier":
    """Call it in the event's transaction, which must hold the locks of `locking`."""
    # A worker of release 0.10 or earlier knows no other lock than this row, which it takes exclusively.
    (beginning,) = where(Beginning, "TRUE FOR SHARE" if connection.features.has_select_for_update else "TRUE")
    return Notifier(beginning.at)


class Notifier:
    """The effects of one event. `began_at`: see `Beginning`."""

    def __init__(self, began_at: datetime) -> None:
        self._began_at, self._now = began_at, timezone.now()
        self._members: dict[int, Member | None] = {}

    def find_member(self, member_id: int) -> Member | None:
        """None for a writer without an account, and while its event is on the way."""
        if member_id not in self._members:
            self._members[member_id] = next(iter(where(Member, "id = %s", member_id)), None)
        return self._members[member_id]

    def save_member(self, member: Member) -> None:
        member.save()
        self._members[member.id] = member

    def has_left(self, member_id: int | None) -> bool:
        member = self.find_member(member_id) if member_id is not None else None
        return member is not None and member.has_left

    def sync_notifications(self, text: Text, *, is_new: bool = False) -> None:
        """Make the notifications of a text those that it calls for. `is_new`: it cannot have any yet."""
        if text.writer_id is None or self.has_left(text.writer_id):
            return
        wanted = self._recipients(text)
        stored = [] if is_new else where(Notification, "cause = %s AND kind NOT IN (%s, %s)", text.key, *FOLLOWER_KINDS)
        if not is_new and (added := wanted.keys() - {row.recipient_id for row in stored}):
            # Whoever was notified as a follower keeps that row, with the closer reason.
            stored += Notification.objects.filter(cause=text.key, recipient_id__in=added)
        for row in stored:
            kind = wanted.pop(row.recipient_id, (None,))[0]
            if (kind or row.kind, kind is None) != (row.kind, row.is_withdrawn):
                row.kind, row.is_withdrawn = kind or row.kind, kind is None
                row.save(update_fields=["kind", "is_withdrawn"])
                badges.mark_changed(row.recipient_id)
        for recipient_id, (kind, at) in list(wanted.items())[: max(0, RECIPIENTS_MAX - len(stored))]:
            notification = Notification(recipient_id=recipient_id, cause=text.key, kind=kind, at=at, actor_id=text.writer_id)
            self._create(notification, text, is_imported=at == text.created_at and self._is_imported(text.subject_id, at))

    def _recipients(self, text: Text) -> dict[int, tuple[Kind, datetime]]:
        """By recipient. Who has several reasons is told of one: a reply before a mention, and that before a comment."""
        assert text.created_at is not None, "it comes with the writer"
        mentioned: dict[int, datetime] = {}
        for mention in where(Mention, "text_id = %s ORDER BY id", text.key):
            if mention.member_id is not None and mention.member_id != text.writer_id and len(mentioned) < MENTIONS_MAX:
                mentioned.setdefault(mention.member_id, mention.at)
        article = key_of(ARTICLE, text.article_id)
        writers = dict(rows('SELECT "key", writer_id FROM "text" WHERE "key" IN (%s, %s)', article, text.parent))
        wanted: dict[int, tuple[Kind, datetime]] = {}
        if author_id := writers.get(article):
            wanted[author_id] = Kind.COMMENT, text.created_at
        wanted |= {member_id: (Kind.MENTION, at) for member_id, at in mentioned.items()}
        if parent_writer_id := writers.get(text.parent):
            wanted[parent_writer_id] = Kind.REPLY, text.created_at
        return {member_id: reason for member_id, reason in wanted.items() if member_id != text.writer_id}

    def notify_followers(self, text: Text, board_id: str) -> None:
        """Call it once, when a text becomes known. Followers are not told of history."""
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
        """Tell those whom an article has not reached yet: the followers of its new board, and those who could not read it."""
        assert article.created_at is not None and article.writer_id is not None and article.board_id is not None
        if at < max(self._began_at, self._now - RETENTION):
            return
        withheld = Notification.objects.filter(article=article, mail_priority=Priority.WITHHELD, is_read=False)
        # For these recipients it happens now, and web mails nothing that is days old.
        withheld.update(mail_priority=Priority.PERSONAL, at=at)
        # The notifications of an older post have been removed, so nobody could say who has been told of it.
        if article.created_at >= self._now - RETENTION and not self.has_left(article.writer_id):
            fields = {"subject": key_of(BOARD, article.board_id), "article_id": article.article_id, "actor_id": article.writer_id}
            fan_out.start_broadcast(Broadcast(cause=article.key, kind=Kind.POST, at=at, **fields))

    def sync_dependents(self, text: Text) -> None:
        """Now that the writer of a text is known: the comments and decisions that came before it."""
        assert text.writer_id is not None
        dependents = where(Text, "parent = %s", text.key) if text.is_comment else where(Text, "article_id = %s", text.article_id)
        for dependent in sorted(dependents, key=lambda dependent: dependent.created_at or self._now):
            if dependent.key != text.key:
                self.sync_notifications(dependent)
        for decision in where(Decision, "subject = %s", text.key):
            self.notify_of_decision(decision, text.writer_id, text)
            decision.delete()

    def notify_of_decision(self, decision: Decision, writer_id: int, text: Text | None) -> None:
        if writer_id != decision.staff_id and not Notification.objects.filter(cause=decision.key).exists():
            details = {"cause": decision.key, "at": decision.at, "action": decision.action, "reason": decision.reason}
            self._create(Notification(recipient_id=writer_id, kind=Kind.DECISION, **details), text)

    def _create(self, notification: Notification, text: Text | None, *, is_imported: bool = False) -> None:
        if notification.at < self._now - RETENTION or self.has_left(notification.recipient_id):
            return
        member = self.find_member(notification.recipient_id)
        is_history = is_imported or notification.at < max(self._began_at, (member and member.joined_at) or self._began_at)
        if text is not None:
            notification.text_id, notification.article_id = text.key, key_of(ARTICLE, text.article_id)
        if text is not None and notification.kind != Kind.DECISION and not is_history:
            mutes = where(Mute, "member_id = %s AND article_id = %s", notification.recipient_id, text.article_id)
            notification.is_muted = any(mute.since <= notification.at for mute in mutes)
            if notification.kind == Kind.COMMENT:
                follows = where(Follow, "subject = %s AND member_id = %s", notification.article_id, notification.recipient_id)
                notification.is_muted |= any(not follow.is_following and follow.since <= notification.at for follow in follows)
        notification.is_seen = notification.is_read = is_history or notification.is_muted
        notification.mail_priority = None if notification.is_read else Priority.PERSONAL
        notification.save(force_insert=True)
        if not notification.is_seen:
            badges.mark_changed(notification.recipient_id)

    def _is_imported(self, text_id: int, created_at: datetime) -> bool:
        """No event says so. Its age alone would not do: what waited while this service was stopped is old as well."""
        return abs(made_at(text_id) - created_at) > ID_TOLERANCE and created_at < self._now - RECENT
