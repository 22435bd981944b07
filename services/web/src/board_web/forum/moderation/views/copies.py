"""Staff pages that show and erase the saved copy of a reported text, and list the recently closed reports."""

from django.db.models import Q
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts import former_names
from board_web.accounts.models import User
from board_web.accounts.selectors import people_of
from board_web.forum.moderation import erasing, reports, subjects
from board_web.forum.moderation.models import Report, ReportedText
from board_web.forum.moderation.views.staff import CASES, page_number
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import for_staff


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User, text_id: int) -> HttpResponse:
    """Show a copy. A POST erases it, and those in all closed reports about the same post or comment."""
    if request.method == "POST":
        if report := Report.objects.filter(text_id=text_id).first():  # There is none if the form is sent twice.
            erasing.erase(Q(text_id=text_id) | (reports.about(report.kind, report.subject_id) & Q(is_open=False)))
        return see_other(reverse("moderation:closed", query={"erased": 1}))
    text = get_object_or_404(ReportedText, id=text_id, is_erased=False)
    return render(request, "moderation/copy.html", {"text": text})


@require_safe
@for_staff
def show_closed(request: HttpRequest, user: User) -> HttpResponse:
    """List the recently closed reports, or with `?about=NAME` those about one user's texts."""
    number, name = page_number(request), request.GET.get("about", "")
    closed = reports.recently_closed().select_related("text", "reporter", "writer")
    if name:
        if (person := former_names.owner_of(name)) is None:
            raise Http404
        closed = closed.filter(writer=person)
    found = list(closed[(number - 1) * CASES : number * CASES + 1])  # CASES is the page size; one more shows if a page follows.
    # One query fills the cache for all avatars.
    people_of(report.writer_id for report in found if report.writer_id)
    entries = [{"report": report, "address": subjects.address_of(report.kind, report.subject_id)} for report in found[:CASES]]
    context = {"entries": entries, "about": name, "next": number + 1 if len(found) > CASES else None}
    return render(request, "moderation/closed.html", context)
