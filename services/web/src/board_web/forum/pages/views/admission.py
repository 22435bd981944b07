"""The staff page for creating and revoking invitations. `admission` stores them, and the mode that says who may sign up."""

from typing import Any

from django import forms
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse
from django.urls import reverse_lazy
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _
from django.views.decorators.cache import cache_control
from django.views.decorators.http import require_http_methods, require_POST
from servicekit.outbox.publishing import now
from servicekit.rest.fields import parse_id
from servicekit.rest.problems import BadInput

from board_web.accounts import admission
from board_web.accounts.models import NOTE_MAX, Delivery, User
from board_web.base.deployment import absolute
from board_web.base.site.current import current
from board_web.base.site.models import Step
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

PAGE = reverse_lazy("pages:admission")
PAGE_SIZE = 100
MODES = {
    admission.OPEN: _("Open: everybody can sign up"),
    admission.BY_INVITATION: _("By invitation: only with a link from staff"),
    admission.CLOSED: _("Closed: nobody can sign up"),
}


class InvitationForm(Form):
    note = forms.CharField(
        label=_("Note"),
        required=False,
        max_length=NOTE_MAX,
        help_text=_(
            "Optional, such as whom it is for. Staff see it beside each account, and it is in that member's data download."
        ),
        widget=forms.TextInput({"autocomplete": "off", "dir": "auto"}),
    )
    days = forms.IntegerField(
        label=_("Valid for (days)"), min_value=1, max_value=admission.DAYS_MAX, initial=admission.DAYS_DEFAULT
    )
    uses = forms.IntegerField(label=_("Number of people"), min_value=1, max_value=admission.USES_MAX, initial=1, required=False)

    def clean_uses(self) -> int:
        return int(self.cleaned_data["uses"] or 1)


def _page(request: HttpRequest, form: InvitationForm, **context: Any) -> HttpResponse:
    invitations = admission.unused().select_related("created_by").order_by("delivery", "-id")  # Failed mails come early.
    page = Paginator(invitations, PAGE_SIZE).get_page(request.POST.get("page") or request.GET.get("page"))
    mode = admission.mode()
    context |= {"mode_name": MODES[mode], "invitations": page, "is_closed": mode == admission.CLOSED}
    return form_page(request, "pages/admission.html", form, **context)


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    """List the invitations. A POST sets the sign-up mode; only scripts send it, as the settings page has its own form."""
    if request.POST.get("mode") in MODES:
        admission.set_approval("approval" in request.POST)
        admission.set_mode(request.POST["mode"])
        current.mark_saved(Step.ACCESS)  # Ticks this step of the site's set-up checklist.
        return see_other(f"{PAGE}?saved=1")
    return _page(request, InvitationForm())


@cache_control(no_store=True)
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def invite(request: HttpRequest, user: User) -> HttpResponse:
    """Create an invitation. Its link is shown in this response, because a redirect would require storing it."""
    if request.method != "POST":
        return see_other(PAGE)
    if "link" in request.POST or "mail" in request.POST:
        return _again(request)
    form = InvitationForm(request.POST)
    if not form.is_valid():
        return _page(request, form)
    try:
        path = admission.invite(by=user, **form.cleaned_data)
    except BadInput:
        form.add_error(None, gettext("There are too many unused invitations. Revoke some first."))
        return _page(request, form)
    current.mark_saved(Step.INVITED)
    return _page(request, InvitationForm(), link=absolute(request, path), uses=form.cleaned_data["uses"])


def _again(request: HttpRequest) -> HttpResponse:
    """Show a new link for the personal invitation whose id is in `link`, or queue the mail of the one in `mail` again."""
    wants_link = "link" in request.POST
    invitation_id = parse_id(request.POST["link" if wants_link else "mail"])
    personal = admission.unused().exclude(delivery="")
    chosen = personal.filter(id=invitation_id or 0)
    has_no_address = chosen.filter(email="").exists()
    delivery = Delivery.LINK if wants_link or has_no_address else Delivery.WAITING
    # There is no path if the invitation has been used or revoked meanwhile.
    path = admission.replace_code(chosen, delivery, expires_at=now() + admission.PERSONAL_LIFETIME, due_at=None)
    if path and delivery == Delivery.LINK:
        return _page(request, InvitationForm(), link=absolute(request, path))
    return see_other(f"{_saved_address(request)}#unused")


@require_POST
@for_staff
def revoke(request: HttpRequest, user: User, invitation_id: int) -> HttpResponse:
    admission.revoke(invitation_id)
    return see_other(_saved_address(request))


def _saved_address(request: HttpRequest) -> str:
    """Return the address of the list's page on which a button was pressed."""
    number = parse_id(request.POST.get("page"))
    return f"{PAGE}?saved=1&page={number}" if number else f"{PAGE}?saved=1"
