"""Lets a member block other users. A block only changes what that member sees, and the other user is not notified."""

from collections.abc import Collection

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone
from servicekit.db.plain_sql import rows

from board_web.accounts.models import User
from board_web.forum.moderation.models import Block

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


def blockable_by(user: User) -> QuerySet[User]:
    """Return the other members. Only staff may know of accounts that are waiting for approval."""
    others = User.objects.exclude(id=user.id)
    return others if user.is_staff else others.filter(is_waiting=False)


@transaction.atomic
def replace(user: User, person_ids: Collection[int]) -> None:
    """Block exactly those of these people who are `blockable_by` the user. Raises TooManyBlocks beyond the limit."""
    if len(person_ids) > BLOCKS_MAX:
        raise TooManyBlocks
    User.objects.select_for_update(no_key=True).filter(id=user.id).first()
    Block.objects.filter(user=user).exclude(blocked_id__in=person_ids).delete()
    people = blockable_by(user).filter(id__in=person_ids)
    new_blocks = [Block(user=user, blocked=person, created_at=timezone.now()) for person in people]
    Block.objects.bulk_create(new_blocks, ignore_conflicts=True)


def unblock(user: User, person: User | int) -> None:
    Block.objects.filter(user=user, blocked=person).delete()


def people_blocked_by(user: User) -> list[User]:
    return [row.blocked for row in Block.objects.filter(user=user).select_related("blocked").order_by("-id")]


def ids_blocked_by(user: User | None) -> frozenset[str]:
    """Return the blocked users' ids as strings, for comparing with `writer_id`. A guest costs no query."""
    if user is None:
        return frozenset()
    return frozenset(str(blocked_id) for (blocked_id,) in rows("SELECT blocked_id FROM block WHERE user_id = %s", user.id))
