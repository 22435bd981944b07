"""Tells staff of reports. Reports are private and in no event, so services/web sends the open ones, and who is staff."""

from collections.abc import Collection
from datetime import datetime

from django.db import transaction
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock

from notification import badges, locking
from notification.models import KEEP, Kind, Member, Notification, Priority, Staff, key_of


def synchronize(staff_ids: Collection[int], open_reports: Collection[tuple[int, datetime]]) -> None:
    """Give all staff a notification of each open report (its id and time), and mark those of other reports as read."""
    # The time is part of the cause, because a restored database uses ids again.
    causes = {key_of(Kind.REPORT, f"{key}-{at.timestamp():.0f}"): at for key, at in open_reports if at > timezone.now() - KEEP}
    with write_lock(), transaction.atomic():
        locking.lock_everything()
        former = set(Staff.objects.values_list("id", flat=True))
        staff = set(staff_ids).difference(Member.objects.filter(id__in=staff_ids, name="").values_list("id", flat=True))
        Staff.objects.filter(id__in=former - staff).delete()
        Staff.objects.bulk_create(Staff(id=one) for one in staff - former)
        reports = Notification.objects.filter(recipient_id__in=staff, kind=Kind.REPORT)
        reports.filter(is_read=False).exclude(cause__in=causes).update(is_seen=True, is_read=True)
        known = set(reports.filter(cause__in=causes).values_list("recipient_id", "cause"))
        Notification.objects.bulk_create(
            Notification(recipient_id=one, cause=cause, kind=Kind.REPORT, at=causes[cause], mail_priority=Priority.PERSONAL)
            for cause in sorted(causes, key=causes.__getitem__)
            for one in staff
            if (one, cause) not in known
        )
    for member_id in former | staff:
        badges.try_to_announce(member_id)
