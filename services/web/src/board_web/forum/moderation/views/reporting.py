"""The page on which a member reports a post or a comment."""

from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils.translation import gettext as _
from django.views.decorators.http import require_http_methods

from board_web.accounts.limits import TooMany
from board_web.accounts.models import User
from board_web.forum.moderation import reports, shown, subjects
from board_web.forum.moderation.forms import ReportForm
from board_web.forum.moderation.models import Kind
from board_web.shared.clients.http import Refused
from board_web.shared.ui import people
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import signed_in


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def report(request: HttpRequest, user: User, kind: Kind, subject_id: int) -> HttpResponse:
    """Show and process the form for reporting a post or comment (the subject), or confirm that this member has sent it."""
    back = subjects.address_of(kind, subject_id)
    # The form carries the text as the member saw it, signed by `shown`, so that the author cannot edit it away meanwhile.
    signed_text = request.POST.get(shown.FIELD, "")
    if subject := shown.read(signed_text, user, kind, subject_id):
        # Take only the name and avatar from the result: for a deleted account, `add_names` also blanks the text.
        with_author = dict(subject)
        people.add_names([with_author])
        subject |= {key: with_author[key] for key in ("writer", "has_page", "picture_hash")}
    else:  # The form is new, or its signature is invalid or expired: fetch the current text.
        try:
            subject = subjects.read_for_report(kind, subject_id, user)
        except Refused:
            if request.method == "POST" or not reports.has_reported(user, kind, subject_id):
                raise
            return render(request, "moderation/reported.html")  # The text is gone, but this member's report is still open.
        signed_text = shown.sign(subject, user, kind, subject_id)
    context = {"subject": subject, "back": back, "shown": signed_text}
    form = ReportForm(request.POST if request.method == "POST" else None)
    if not reports.may_report(user, subject):
        return render(request, "moderation/reported.html", context | {"is_mine": True})
    if form.is_valid():
        try:
            reports.report(user, kind, subject_id, writer_id=int(subject["writer_id"]), subject=subject, **form.cleaned_data)
        except TooMany as error:
            text = _("You can send %(count)d reports in 24 hours. Please try again later.")
            form.add_error(None, text % {"count": reports.PER_WINDOW})
            response = render(request, "moderation/report.html", context | {"form": form}, status=HTTPStatus.TOO_MANY_REQUESTS)
            response["Retry-After"] = str(error.seconds)
            return response
        return see_other(f"{request.path}?sent=1")
    # A text that has changed can be reported again. Right after sending, the page confirms the report in any case.
    if reports.has_reported(user, kind, subject_id, None if "sent" in request.GET else subject):
        return render(request, "moderation/reported.html", context)
    return form_page(request, "moderation/report.html", form, **context)
