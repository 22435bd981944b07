"""Hands the web service the changes of blocks that releases up to 1.4.0 accepted at this service's own port.

Web owns the blocks. A stored change outlasts any list that web sends before it has collected the change.
"""

from servicekit.db.sqlite_lock import write_lock

from notification.models import BlockChange

BATCH_SIZE = 500  # No more were stored for one member, so one batch has all changes of a member.


def applied_to(member_id: int, blocked_ids: set[int]) -> set[int]:
    """Return web's list with the changes that web does not have yet."""
    changes = next_batch(member_id)
    added = {change.blocked_id for change in changes if change.is_blocked}
    removed = {change.blocked_id for change in changes if not change.is_blocked}
    return (blocked_ids | added) - removed


def next_batch(member_id: int | None = None) -> list[BlockChange]:
    """Return changes of one member, or of all. Lifted blocks come first, because they make room in a full list."""
    changes = BlockChange.objects.all() if member_id is None else BlockChange.objects.filter(member_id=member_id)
    return list(changes.order_by("member_id", "is_blocked", "id")[:BATCH_SIZE])


def acknowledge(change_ids: list[int]) -> None:
    with write_lock():
        BlockChange.objects.filter(id__in=change_ids).delete()
