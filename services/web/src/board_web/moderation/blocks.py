"""Whom a member has blocked. A block changes what that member sees and nothing else; the other person is not told."""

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
    """Doing it twice changes nothing. Raises TooManyBlocks if the member has blocked too many people."""
    # The lock lets requests of one member count one after the other.
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    if Block.objects.filter(user=user).exclude(blocked=person).count() >= BLOCKS_MAX:
        raise TooManyBlocks
    Block.objects.get_or_create(user=user, blocked=person, defaults={"created_at": timezone.now()})


def unblock(user: User, person: User) -> None:
    Block.objects.filter(user=user, blocked=person).delete()


def people_blocked_by(user: User) -> list[User]:
    """The last one first."""
    return [one.blocked for one in Block.objects.filter(user=user).select_related("blocked").order_by("-id")]


def ids_blocked_by(user: User | None) -> frozenset[str]:
    """As the other services write a `writer_id`. One query, and none for a guest."""
    if user is None:
        return frozenset()
    return frozenset(str(blocked_id) for (blocked_id,) in rows("SELECT blocked_id FROM block WHERE user_id = %s", user.id))
