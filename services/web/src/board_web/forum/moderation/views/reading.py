"""The staff's forms for who may read the site (stored by the article service) and who may sign up."""

from typing import Any

from board_rules.reading.policy import EVERYBODY, MEMBERS
from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods, require_POST
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.accounts import admission
from board_web.accounts.models import User
from board_web.base.site.current import current
from board_web.base.site.models import Step
from board_web.forum.moderation.forms import OptionsField
from board_web.forum.moderation.views.boards import AUDIENCE_NAMES
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

READERS = {
    EVERYBODY: (AUDIENCE_NAMES[EVERYBODY], _("Guests and search engines too.")),
    MEMBERS: (AUDIENCE_NAMES[MEMBERS], _("Guests see only the name, the logo, the tagline and the rules.")),
}
JOINERS = {
    admission.OPEN: (_("Anybody"), _("Sign-up is open.")),
    admission.BY_INVITATION: (_("By invitation"), _("People need a link from staff.")),
    admission.CLOSED: (_("Nobody"), _("Sign-up is closed.")),
}
RADIOS = ("reading", "mode")


class ReadingForm(Form):
    reading = OptionsField(_("Who can read the site"), READERS)


class AccessForm(ReadingForm):
    """A field that a POST leaves out keeps its stored value. Browsers leave out the disabled ones."""

    mode = OptionsField(_("Who can sign up"), JOINERS)
    approval = forms.BooleanField(label=_("New members wait until staff approve them"), required=False)

    def __init__(self, sent: dict[str, Any] | None = None) -> None:
        try:
            policy = board.site_reading()  # `site` is EVERYBODY or MEMBERS.
        except Unavailable:
            policy = {"site": None, "site_is_fixed": False}  # The article service is down, so who may read is unknown.
        stored_values = {"reading": policy["site"], "mode": admission.mode(), "approval": admission.needs_approval()}
        shown_values = {f"initial-{name}": stored_values[name] for name in RADIOS}
        super().__init__(None if sent is None else stored_values | shown_values | sent, initial=stored_values)
        # A radio button that is sent as the page showed it is no choice, even if the stored value has changed since.
        for name in RADIOS:
            self.fields[name].show_hidden_initial = True
        self.shown = {key: self.data.get(key, value) or "" for key, value in shown_values.items()}
        self.fields["reading"].required = policy["site"] is not None  # During an outage, the other fields can still be saved.
        self.variable = f"BOARD_SIGN_UP={settings.SIGN_UP}" if settings.SIGN_UP else ""  # The template names this setting.
        # Maps each field that cannot be changed to the environment variable that fixes it.
        self.fixed = {"reading": f"BOARD_READING={MEMBERS}"} if policy["site_is_fixed"] else {}
        # BOARD_SIGN_UP locks the mode, with two exceptions: `manage.py signup` has stored a different mode, or the site had
        # accounts before the settings page existed (`is_upgraded`).
        if stored_values["mode"] == settings.SIGN_UP and not current.site.is_upgraded:
            self.fixed["mode"] = self.variable

    def clean(self) -> None:
        for name in self.fixed.keys() & self.changed_data:
            self.add_error(name, _("This cannot be changed here."))
            self.data = {**self.data, name: self.initial[name]}  # Show the stored value again.


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User) -> HttpResponse:
    form = AccessForm(request.POST.dict() if request.method == "POST" else None)
    if form.is_valid():
        try:
            if "reading" in form.changed_data:
                board.site_reading_change(user, form.cleaned_data["reading"])
        except (Refused, Unavailable) as error:
            form.add_refusal(error)
        else:
            with unit_of_work():
                admission.set_approval(form.cleaned_data["approval"])
                _save_mode(form)
            current.mark_saved(Step.ACCESS)  # Ticks this step of the site's set-up checklist.
            return see_other(reverse("staff:settings", query={"saved": "access"}, fragment="access"))
    return form_page(request, "moderation/reading.html", form)


def _save_mode(form: AccessForm) -> None:
    is_closing = "reading" in form.changed_data and form.cleaned_data["reading"] == MEMBERS
    if "mode" in form.changed_data:
        admission.set_mode(form.cleaned_data["mode"])
    elif is_closing or form.initial["mode"] == admission.BY_INVITATION:  # Opening the site must not reopen sign-up.
        admission.end_open_sign_up()


@require_POST
@for_staff
def answer(request: HttpRequest, user: User) -> HttpResponse:
    """Take the answer to the question of an upgraded board, whether strangers may join and read. Only the first one counts."""
    audience = request.POST.get("audience")
    if audience not in READERS or not admission.has_open_question():
        return see_other(reverse("staff:settings", query={"at": "access"}, fragment="access"))
    if audience == EVERYBODY:  # The site stays as it is, also if only members read it.
        admission.set_mode(admission.OPEN)
        current.mark_saved(Step.ACCESS)
        return see_other(reverse("staff:overview"))
    return save_audience(request, user, MEMBERS, next_url=reverse("staff:settings", query={"saved": "access"}, fragment="access"))


def save_audience(request: HttpRequest, user: User, audience: str, *, next_url: str) -> HttpResponse:
    """Make the site an open forum or one for invited members, and redirect. If that fails, show the settings with an error."""
    try:
        board.site_reading_change(user, audience)
    except (Refused, Unavailable):
        form = AccessForm({})
        form.add_error(None, _("This choice could not be saved. Please save it again in a moment."))
        return form_page(request, "moderation/reading.html", form)
    if audience == EVERYBODY:
        admission.open_with_the_site()
    else:
        admission.set_mode(admission.BY_INVITATION)
    current.mark_saved(Step.ACCESS)
    return see_other(next_url)
