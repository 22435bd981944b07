"""What members do with their notifications. Doing anything twice changes nothing."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock
from servicekit.rest.problems import FieldConflict

from notification import badges, selectors
from notification.models import Block, Member, Mute, Notification

MUTES_MAX = 1000
# As services/web has it.
BLOCKS_MAX = 200


@contextmanager
def _changing(member_id: int) -> Iterator[None]:
    """One transaction; the member's badge follows before the response is sent."""
    with write_lock(), transaction.atomic():
        # Their token is valid for a moment longer, and nothing would remove these rows again.
        if Member.objects.filter(id=member_id, name="").exists():
            raise PermissionDenied("this account was deleted")
        yield
    badges.try_to_announce(member_id)


def mark(member_id: int, *, up_to: int | None, as_read: bool) -> None:
    """All that are shown become seen, or read. `up_to`: the highest id that the member knows of; later ones stay new."""
    with _changing(member_id):
        found = selectors.shown().filter(recipient_id=member_id, **{"is_read" if as_read else "is_seen": False})
        found = found if up_to is None else found.filter(id__lte=up_to)
        found.update(is_seen=True, **({"is_read": True} if as_read else {}))


def read(member_id: int, notification_id: int) -> selectors.Entry:
    """This one and those that are folded with it. Returns their line as it was. Raises NotFound if it is gone."""
    with _changing(member_id):
        one = selectors.notification_get(member_id, notification_id)
        entry = selectors.entry_of(one)
        if not one.is_read:
            selectors.folded_with(one).update(is_seen=True, is_read=True)
    return entry


def mute_set(member_id: int, article_id: int, *, is_muted: bool) -> None:
    """It applies to what is written from now on. FieldConflict when the member has MUTES_MAX."""
    with _changing(member_id):
        mine = Mute.objects.filter(member_id=member_id)
        if not is_muted:
            mine.filter(article_id=article_id).delete()
        elif mine.exclude(article_id=article_id).count() >= MUTES_MAX:
            raise FieldConflict("article_id", f"at most {MUTES_MAX} articles can be muted; unmute some first", "too_many_mutes")
        else:
            now = timezone.now()
            # To the millisecond, as the times of events.
            since = now.replace(microsecond=now.microsecond // 1000 * 1000)
            Mute.objects.get_or_create(member_id=member_id, article_id=article_id, defaults={"since": since})


def blocks_set(member_id: int, blocked_ids: Collection[int]) -> None:
    """Make these the people whom the member has blocked. What somebody wrote while blocked causes no notification later."""
    with _changing(member_id):
        ended = Block.objects.filter(member_id=member_id).exclude(blocked_id__in=blocked_ids)
        theirs = Notification.objects.filter(recipient_id=member_id, actor_id__in=ended.values("blocked_id"))
        theirs.update(is_seen=True, is_read=True)
        ended.delete()
        Block.objects.bulk_create([Block(member_id=member_id, blocked_id=one) for one in blocked_ids], ignore_conflicts=True)
