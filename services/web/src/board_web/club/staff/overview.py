"""The front page of the staff area: what needs attention, the set-up checklist, the oldest reports, and the invitation form."""

from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.views.decorators.http import require_http_methods

from board_web.accounts import admission
from board_web.accounts.models import User
from board_web.base.site.current import current
from board_web.base.site.models import Step
from board_web.club.staff import checklist, system
from board_web.club.staff.health_findings import State
from board_web.forum.moderation import reports
from board_web.forum.moderation.views.staff import cards_of
from board_web.forum.pages.views.admission import InvitationForm
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

CASES = 2  # How many reported posts or comments are shown. A case is all open reports about one of them.
WAIT_SECONDS = 0.8  # How long a service that hangs can delay the page.


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    """Show the page. A POST hides or shows the checklist for all staff, or ticks off its step "boards" without changing them."""
    if request.method == "POST":
        action = request.POST.get("action")
        if action == "keep_boards":
            current.mark_saved(Step.BOARDS)
        elif action in ("hide", "show"):
            current.change(hides_checklist=action == "hide")
        return see_other(reverse("staff:overview"))
    site = current.load()  # The site's settings, fresh from the database.
    steps = [] if site.hides_checklist else checklist.items(site, user)
    context = {
        "problems": [row for row in system.checks(WAIT_SECONDS) if row[1].state == State.NEEDS_ATTENTION],
        "steps": steps,
        "done": sum(step.is_done for step in steps),
        "next_step": next((step for step in steps if not step.is_done), None),
        "entries": cards_of(reports.cases(skip=0, limit=CASES), user),
        "count": reports.count_cases(),
        "is_closed": admission.mode() == admission.CLOSED,  # Whether sign-up is closed.
    }
    return form_page(request, "staff/overview.html", InvitationForm(), **context)
