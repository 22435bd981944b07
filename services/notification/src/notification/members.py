"""Keeps this service's copy of each account, a `Member`, and erases what belongs to a deleted one."""

from datetime import datetime

from board_rules import mentions
from django.db.models import Q

from notification import badges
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
    Staff,
    Text,
)
from notification.notifying import Notifier
from notification.texts import resolve_members


def store_member(
    notifier: Notifier,
    member_id: int,
    account_name: str,
    joined_at: datetime,
    version: int,
    *,
    renamed_at: datetime | None = None,
) -> None:
    name = mentions.fold(account_name)[:NAME_MAX]  # Normalized like the words of mentions.
    member = Member(member_id, name, joined_at, version, renamed_at)
    stored_member = notifier.find_member(member_id)
    if stored_member is not None and stored_member.version > member.version:
        return
    if stored_member is not None and stored_member.name == name:  # A change of case does not affect mentions.
        member.renamed_at = stored_member.renamed_at
    notifier.save_member(member)
    if stored_member is not None and (stored_member.name, stored_member.joined_at) == (name, joined_at):
        return
    # Notifications of what happened before the account was created count as read.
    if Notification.objects.filter(recipient_id=member.id, at__lt=joined_at).update(is_seen=True, is_read=True):
        badges.mark_changed(member.id)
    # Resolve the mentions of this name that were consumed before the account's event.
    for mention in resolve_members(list(Mention.objects.filter(at__gte=joined_at, word__startswith=name))):
        if mention.member_id == member.id:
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
    Mention.objects.filter(text__writer_id=member_id).delete()
    texts = Text.objects.filter(writer_id=member_id)
    texts.update(excerpt="")
    texts.filter(key__startswith=COMMENT).update(is_shown=False)
