"""Keeps the changes of blocks that programs send to this service's own port, until the web service has collected them.

Web owns the blocks. A change applies to the copy here at once, and outlasts any list that web
sends before it has collected the change.
"""

from board_rules.valkey_names import BLOCK_CHANGES_CHANNEL
from django.db import transaction
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.waking import publish_wakeup
from servicekit.rest.problems import Unavailable

from notification import selectors
from notification.models import BlockChange

PENDING_MAX = 500  # For one member. It is also the size of a batch, so one batch has all changes of a member.


def record(member_id: int, blocked_ids: set[int]) -> None:
    """Record how a program's list differs from the copy. Call it in a transaction. Raises Unavailable beyond PENDING_MAX."""
    changed_ids = blocked_ids ^ selectors.blocked_by(member_id)
    pending = BlockChange.objects.filter(member_id=member_id)
    # A new row has a new id, so the acknowledgement of an earlier change does not remove it.
    pending.filter(blocked_id__in=changed_ids).delete()
    if pending.count() + len(changed_ids) > PENDING_MAX:
        raise Unavailable("the web service has not collected this member's earlier changes of blocks")
    BlockChange.objects.bulk_create(
        BlockChange(member_id=member_id, blocked_id=user_id, is_blocked=user_id in blocked_ids) for user_id in changed_ids
    )
    transaction.on_commit(lambda: publish_wakeup(BLOCK_CHANGES_CHANNEL))


def applied_to(member_id: int, blocked_ids: set[int]) -> set[int]:
    """Return web's list with the changes that web does not have yet."""
    changes = next_batch(member_id)
    added = {change.blocked_id for change in changes if change.is_blocked}
    removed = {change.blocked_id for change in changes if not change.is_blocked}
    return (blocked_ids | added) - removed


def next_batch(member_id: int | None = None) -> list[BlockChange]:
    """Return changes of one member, or of all. Lifted blocks come first, because they make room in a full list."""
    changes = BlockChange.objects.all() if member_id is None else BlockChange.objects.filter(member_id=member_id)
    return list(changes.order_by("member_id", "is_blocked", "id")[:PENDING_MAX])


def acknowledge(change_ids: list[int]) -> None:
    with write_lock():
        BlockChange.objects.filter(id__in=change_ids).delete()
