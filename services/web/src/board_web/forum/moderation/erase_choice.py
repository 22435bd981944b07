"""The checkbox with which staff erase the copies of reported texts together with a decision (_erase_choice.html)."""

from typing import Any

from django.db.models import Q
from django.http import HttpRequest

from board_web.accounts.models import User
from board_web.forum.moderation import erasing, reports
from board_web.forum.moderation.models import Kind, Reason, Report

# The deletion of somebody else's texts has a field of its own, because its page also has a button that only hides.
WITH_DECISION, WITH_DELETION = "erase", "erase_deleted"


def context(request: HttpRequest, condition: Q, field: str, *, is_deletion: bool) -> dict[str, Any]:
    """Return the checkbox for the reports that match. It is preselected for a deletion, and for personal information."""
    reasons = set(Report.objects.filter(condition, text__isnull=False).values_list("reason", flat=True).distinct())
    is_preselected = is_deletion or Reason.PRIVACY in reasons
    return {"has_copies": bool(reasons), "field": field, "is_checked": _is_checked(request, field, default=is_preselected)}


def carry_out(request: HttpRequest, user: User, kind: Kind, subject_id: int, *, up_to: int | None = None) -> None:
    """After a decision, erase the copies of its post or comment if staff have ticked the checkbox."""
    if user.is_staff and _is_checked(request, WITH_DECISION, default=False):
        erasing.erase(reports.about(kind, subject_id, up_to=up_to))


def erases_deleted(request: HttpRequest) -> bool:
    """A form without the checkbox erases too, because the first report may have arrived after it was shown."""
    return _is_checked(request, WITH_DELETION, default=True)


def _is_checked(request: HttpRequest, field: str, *, default: bool) -> bool:
    return request.POST[field] != "0" if field in request.POST else default
