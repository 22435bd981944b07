"""Notifies staff of open abuse reports and of accounts that await approval. No event has these, so the web service sends them."""

from collections.abc import Collection
from datetime import datetime

from django.db import transaction
from django.utils import timezone
from servicekit.db.sqlite_lock import write_lock

from notification import badges, locking
from notification.models import OF_STAFF, RETENTION, Kind, Member, Notification, Priority, Staff, key_of


def synchronize(
    staff_ids: Collection[int], open_reports: Collection[tuple[int, datetime]], applicants: Collection[tuple[int, datetime]] = ()
) -> None:
    """Store the staff, notify them of each open report and applicant (id and time), and mark those no longer listed as read."""
    # A cause is the unique key of what a notification reports. It includes the time, because a restored database reuses ids.
    causes = {
        key_of(kind, f"{entry_id}-{at.timestamp():.0f}"): (at, kind)
        for kind, entries in ((Kind.REPORT, open_reports), (Kind.APPLICANT, applicants))
        for entry_id, at in entries
        if at > timezone.now() - RETENTION
    }
    with write_lock(), transaction.atomic():
        locking.lock_everything()
        former_staff = set(Staff.objects.values_list("id", flat=True))
        # Leave out deleted accounts, which have an empty name.
        staff = set(staff_ids).difference(Member.objects.filter(id__in=staff_ids, name="").values_list("id", flat=True))
        Staff.objects.filter(id__in=former_staff - staff).delete()
        Staff.objects.bulk_create(Staff(id=staff_id) for staff_id in staff - former_staff)
        reports = Notification.objects.filter(recipient_id__in=staff, kind__in=OF_STAFF)
        reports.filter(is_read=False).exclude(cause__in=causes).update(is_seen=True, is_read=True)
        existing_pairs = set(reports.filter(cause__in=causes).values_list("recipient_id", "cause"))
        Notification.objects.bulk_create(
            Notification(recipient_id=staff_id, cause=cause, kind=kind, at=at, mail_priority=Priority.PERSONAL)
            for cause, (at, kind) in sorted(causes.items(), key=lambda entry: entry[1])
            for staff_id in staff
            if (staff_id, cause) not in existing_pairs
        )
    for member_id in former_staff | staff:
        badges.try_to_publish_count(member_id)  # Update the count of unseen notifications that the member's pages show.
