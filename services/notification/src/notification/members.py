"""Keeps this service's copy of each account, a `Member`, and erases what belongs to a deleted one."""

from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import NamedTuple

from board_events import user
from board_rules import mentions
from board_rules.name_history import hash_name
from django.db.models import Q

from notification import badges, caching
from notification.models import (
    COMMENT,
    NAME_MAX,
    Block,
    BlockChange,
    Broadcast,
    Follow,
    Kind,
    Member,
    Mention,
    Mute,
    Notification,
    PastName,
    Staff,
    Text,
)
from notification.notifying import Notifier
from notification.texts import resolve_members


class _Period(NamedTuple):  # The values of a `PastName`.
    name_hash: str
    since: datetime
    until: datetime


def store_member(
    notifier: Notifier,
    member_id: int,
    account_name: str,
    joined_at: datetime,
    version: int,
    *,
    renamed_at: datetime | None = None,
    past_names: list[user.PastName] | None = None,
) -> None:
    name = mentions.fold(account_name)[:NAME_MAX]  # Normalized like the words of mentions.
    member = Member(member_id, name, joined_at, version, renamed_at)
    stored_member = notifier.find_member(member_id)
    if stored_member is not None and stored_member.version > member.version:
        return
    notifier.save_member(member)
    if new_periods := _store_past_names(member, stored_member, past_names):
        _resolve_again(notifier, _mentions_of(new_periods, stored_member))
    if stored_member is not None and (stored_member.name, stored_member.joined_at) == (name, joined_at):
        return
    # Notifications of what happened before the account was created count as read.
    if Notification.objects.filter(recipient_id=member.id, at__lt=joined_at).update(is_seen=True, is_read=True):
        badges.mark_changed(member.id)
    _resolve_again(notifier, Mention.objects.filter(at__gte=member.named_at, word__startswith=name))


def _store_past_names(member: Member, stored_member: Member | None, past_names: list[user.PastName] | None) -> set[_Period]:
    """Store the member's history, and return the periods that are new."""
    if member.renamed_at is None and (stored_member is None or stored_member.renamed_at is None):
        return set()
    rows = PastName.objects.filter(member_id=member.id)
    stored = {_Period(row.name_hash, row.since, row.until) for row in rows}
    if past_names is None:
        periods = _infer_periods(member, stored_member, stored)
    else:
        periods = {
            _Period(past["name_hash"], datetime.fromisoformat(past["since"]), datetime.fromisoformat(past["until"]))
            for past in past_names
        }
    if periods != stored:
        rows.delete()
        PastName.objects.bulk_create(PastName(member_id=member.id, **period._asdict()) for period in periods)
    return periods - stored


def _infer_periods(member: Member, stored_member: Member | None, stored: set[_Period]) -> set[_Period]:
    """Return the history for an event of release 1.2.0, which has none: the stored name ends where the new one begins."""
    if member.renamed_at is None:  # A restored backup has undone the change of name.
        return set()
    if stored_member is None or stored_member.named_at is None or stored_member.named_at >= member.renamed_at:
        return stored
    return stored | {_Period(hash_name(stored_member.name), stored_member.named_at, member.renamed_at)}


def _mentions_of(periods: set[_Period], stored_member: Member | None) -> Iterator[Mention]:
    """Yield the mentions whose meaning these new periods may change. SQL cannot find them, because the names are hashed."""
    hashes = {period.name_hash for period in periods}
    # After an ordinary change of name, only the period's end is news, so few mentions are read.
    known_since = stored_member.named_at if stored_member is not None else None
    start = min(period.until if period.since == known_since else period.since for period in periods)
    for mention in Mention.objects.filter(at__gte=start).iterator():
        if any(hash_name(name) in hashes for name in mentions.names_in(mention.word)):
            yield mention


def _resolve_again(notifier: Notifier, mention_rows: Iterable[Mention]) -> None:
    """Correct the mentions that were consumed before an account's event."""
    for mention in list(mention_rows):  # The reading must end before the table is written.
        former_id = mention.member_id
        resolve_members([mention])
        if mention.member_id != former_id:
            mention.save()
            notifier.sync_notifications(mention.text)


def remove_member(notifier: Notifier, member_id: int, version: int) -> None:
    stored_member = notifier.find_member(member_id)
    if stored_member is None or stored_member.version <= version:
        notifier.save_member(Member(member_id, name="", joined_at=None, version=version))
        if stored_member is None or not stored_member.has_left:
            erase_member(member_id)


def erase_member(member_id: int) -> None:
    """Erase the notifications, settings and excerpts of a deleted account. The deletions of its texts may arrive much later."""
    notifications = Notification.objects.filter(Q(recipient_id=member_id) | Q(actor_id=member_id))
    badges.mark_recipients_changed(notifications)
    notifications.delete()
    Follow.objects.filter(member_id=member_id).delete()
    Broadcast.objects.filter(actor_id=member_id).exclude(kind=Kind.NOTICE).delete()
    # A notice (a post that staff announce to all) must still reach everybody, so only its sender is erased. No member has id 0.
    Broadcast.objects.filter(actor_id=member_id).update(actor_id=0)
    Staff.objects.filter(id=member_id).delete()
    Mute.objects.filter(member_id=member_id).delete()
    BlockChange.objects.filter(Q(member_id=member_id) | Q(blocked_id=member_id)).delete()
    Block.objects.filter(Q(member_id=member_id) | Q(blocked_id=member_id)).delete()
    PastName.objects.filter(member_id=member_id).delete()
    Mention.objects.filter(text__writer_id=member_id).delete()
    texts = Text.objects.filter(writer_id=member_id)
    texts.update(excerpt="")
    texts.filter(key__startswith=COMMENT).update(is_shown=False)
    caching.revise(Notification.objects.filter(cause__in=texts.values("key")))  # A text that was handed over has another actor.
