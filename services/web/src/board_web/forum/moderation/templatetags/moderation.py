"""Template tags for the staff area: the current sidebar entry, the number of open reports, applicants, and erasing."""

from typing import Any

from django import template
from django.http import HttpRequest

from board_web.accounts import selectors
from board_web.accounts.models import User
from board_web.forum.moderation import erase_choice, reports
from board_web.forum.moderation.erase_choice import WITH_DECISION, WITH_DELETION

APPLICANTS = 5
# The entry of the sidebar that a view belongs to.
PLACES = {
    "staff:overview": "overview",
    **dict.fromkeys(("moderation:queue", "moderation:closed", "moderation:copy"), "reports"),
    **dict.fromkeys(("moderation:article", "moderation:comment"), "reports"),
    **dict.fromkeys(("moderation:accounts", "moderation:account", "personal:reset-link"), "members"),
    **dict.fromkeys(("staff:authors", "staff:author"), "members"),
    **dict.fromkeys(("pages:admission", "pages:invite", "staff:member-list"), "invitations"),
    "moderation:log": "log",
    "moderation:site": "look",
    "moderation:reading": "access",
    **dict.fromkeys(("moderation:boards", "moderation:board"), "boards"),
    "personal:mail-server": "mail",
    "staff:system": "system",
}

register = template.Library()
register.simple_tag(reports.count_cases)


@register.simple_tag
def staff_place(request: HttpRequest) -> str:
    """Return the sidebar entry to highlight. On the settings page, the query string names the section."""
    view = request.resolver_match.view_name if request.resolver_match else ""
    if view == "staff:settings":  # `at` or `saved` names the section; "look" is the first, about the site's appearance.
        return request.GET.get("at") or request.GET.get("saved") or "look"
    return PLACES.get(view, "")


@register.inclusion_tag("moderation/_applicants.html")
def applicants() -> dict[str, Any]:
    """Render the accounts that have waited longest for approval."""
    found = list(User.objects.filter(is_waiting=True).order_by("id")[: APPLICANTS + 1])
    # One query fills the cache for all avatars.
    selectors.people_of(applicant.id for applicant in found)
    return {"applicants": found[:APPLICANTS], "has_more": len(found) > APPLICANTS}


@register.inclusion_tag("moderation/_erase_choice.html")
def erase_with_decision(request: HttpRequest, kind: str, subject_id: int | str) -> dict[str, Any]:
    return erase_choice.context(request, reports.about(kind, int(subject_id)), WITH_DECISION, is_deletion=False)


@register.inclusion_tag("moderation/_erase_choice.html")
def erase_with_deletion(request: HttpRequest, kind: str, subject_id: int | str, *, is_mine: bool) -> dict[str, Any]:
    if is_mine:  # The comments on one's own post stay.
        return erase_choice.context(request, reports.about(kind, int(subject_id)), WITH_DECISION, is_deletion=True)
    return erase_choice.context(request, reports.deleted_with(kind, int(subject_id)), WITH_DELETION, is_deletion=True)


@register.inclusion_tag("moderation/_erase_choice.html")
def erase_with_removal(request: HttpRequest, writer_id: int) -> dict[str, Any]:
    choice = erase_choice.context(request, reports.removed_with(writer_id), WITH_DELETION, is_deletion=True)
    return choice | {"is_removal": True}
