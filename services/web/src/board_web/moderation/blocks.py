"""Lets a member block other users. A block only changes what that member sees, and the other user is not notified."""

from django.db import transaction
from django.utils import timezone
from servicekit.db.plain_sql import rows

from board_web.accounts.models import User
from board_web.moderation.models import Block

BLOCKS_MAX = 200


class TooManyBlocks(Exception):
    """The member has blocked BLOCKS_MAX people."""


@transaction.atomic
def block(user: User, person: User) -> None:
    """Block a person, idempotently. Raises TooManyBlocks at the limit."""
    # The row lock serializes this member's requests, so that they cannot exceed the limit.
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    if Block.objects.filter(user=user).exclude(blocked=person).count() >= BLOCKS_MAX:
        raise TooManyBlocks
    Block.objects.get_or_create(user=user, blocked=person, defaults={"created_at": timezone.now()})


def unblock(user: User, person: User) -> None:
    Block.objects.filter(user=user, blocked=person).delete()


def people_blocked_by(user: User) -> list[User]:
    return [row.blocked for row in Block.objects.filter(user=user).select_related("blocked").order_by("-id")]


def ids_blocked_by(user: User | None) -> frozenset[str]:
    """Return the blocked users' ids as strings, for comparing with `writer_id`. A guest costs no query."""
    if user is None:
        return frozenset()
    return frozenset(str(blocked_id) for (blocked_id,) in rows("SELECT blocked_id FROM block WHERE user_id = %s", user.id))
