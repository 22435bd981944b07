"""The queue of notifications that the web service has yet to collect and send by mail.

The web service tries each only once. So if the recipient may not read the post's board, the mail is set to WITHHELD, until a
move of the post to another board releases it. `mail_priority` is None for a notification that has left the queue.
"""

from django.db import transaction
from django.db.models import F, Q
from servicekit.db.sqlite_lock import write_lock

from notification import fan_out, locking
from notification.models import ARTICLE, INDEPENDENT_KINDS, Notification, Priority, Staff, key_of


def next_batch(size: int) -> tuple[list[Notification], bool]:
    """Return a batch, personal mails first, and whether more may wait. Raises Unavailable if the reading policy is unknown."""
    # A comment's event may arrive before that of its post, whose title the mail needs.
    is_complete = Q(article=None) | Q(article__version__isnull=False)
    queued = Notification.objects.filter(is_complete, mail_priority__isnull=False, mail_priority__gt=Priority.WITHHELD)
    found = list(
        queued.annotate(post=F("article__article_id"), version=F("article__version")).order_by("mail_priority", "id")[:size]
    )
    staff = set(Staff.objects.values_list("id", flat=True)) if found else set()
    # Staff may read every board, and a moderation decision reveals nothing of the post, so those need no check.
    to_check = [row for row in found if row.post and row.kind not in INDEPENDENT_KINDS and row.recipient_id not in staff]
    readable = fan_out.readable_by_members({row.post for row in to_check}) if to_check else set()
    closed = [row for row in to_check if row.post not in readable]
    for post, version in {(row.post, row.version) for row in closed}:
        with write_lock(), transaction.atomic():
            locking.lock_article(key_of(ARTICLE, post))
            # If the post has moved since the check, nothing would release the mails. Its version then differs: they stay queued.
            unchanged = Notification.objects.filter(
                id__in=[row.id for row in closed if row.post == post], article__version=version
            )
            unchanged.update(mail_priority=Priority.WITHHELD)
    closed_ids = {row.id for row in closed}
    return [row for row in found if row.id not in closed_ids], len(found) == size
