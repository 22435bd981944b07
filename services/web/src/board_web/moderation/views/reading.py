"""The page on which staff choose who may read the site. The article service stores the choice."""

from board_rules.reading.policy import SITE_AUDIENCES
from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods
from servicekit.rest.problems import Unavailable

from board_web.accounts import admission
from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused
from board_web.moderation.views.boards import AUDIENCE_NAMES
from board_web.ui.forms import Form
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import for_staff


class ReadingForm(Form):
    reading = forms.ChoiceField(label=_("Who can read the site"), choices=[(one, AUDIENCE_NAMES[one]) for one in SITE_AUDIENCES])


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User) -> HttpResponse:
    policy = board.site_reading()
    form = ReadingForm(request.POST or None, initial={"reading": policy["site"]})
    if form.is_valid():
        try:
            board.site_reading_change(user, form.cleaned_data["reading"])
        except (Refused, Unavailable) as error:
            form.add_refusal(error)
        else:
            return see_other(reverse("moderation:reading", query={"saved": 1}))
    anybody_joins = admission.mode() == admission.OPEN and not admission.needs_approval()
    return form_page(request, "moderation/reading.html", form, is_fixed=policy["site_is_fixed"], anybody_joins=anybody_joins)
