"""The page that creates the first staff account, reached by the one-time link that `./board up` prints."""

import os
from http import HTTPStatus

from board_rules.reading.policy import EVERYBODY, MEMBERS
from django.conf import settings
from django.contrib.auth import login
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods
from servicekit.rest.problems import BadInput

from board_web.accounts import admission, services, set_up
from board_web.base.deployment import board_command
from board_web.base.site.current import current
from board_web.forum.mail import subscriptions
from board_web.forum.moderation.forms import OptionsField
from board_web.forum.moderation.views import reading
from board_web.forum.pages.forms import SignUpForm
from board_web.shared.ui.forms import ZoneField, explain
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import user_of

SESSION_KEY = "set_up"
AUDIENCES = {
    MEMBERS: (_("Invited members"), _("Only members read, and people join by invitation.")),
    EVERYBODY: (_("Everybody"), _("An open forum: guests and search engines read, and anybody can sign up.")),
}


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
def show(request: HttpRequest) -> HttpResponse:
    if "key" in request.GET:
        # Redirect at once, so that the secret URL appears in no Referer header or link. The session stores only its hash.
        if set_up.is_valid(digest := set_up.digest_of(request.GET["key"].strip())):
            request.session[SESSION_KEY] = digest
        return see_other(reverse("pages:set-up"))
    if (user := user_of(request)) is not None and user.is_staff:
        return see_other(reverse("staff:overview"))
    try:
        return _create_account(request, request.session.get(SESSION_KEY, ""))
    except set_up.InvalidLink:
        context = {"has_staff": set_up.has_staff(), "command": board_command("setup-link")}
        return render(request, "pages/set_up_invalid.html", context, status=HTTPStatus.FORBIDDEN)


def _create_account(request: HttpRequest, digest: str) -> HttpResponse:
    """Process the form. Raises set_up.InvalidLink if the link is not valid, or somebody else has just used it."""
    if not set_up.is_valid(digest):
        raise set_up.InvalidLink
    form = SignUpForm({"audience": MEMBERS} | request.POST.dict() if request.POST else None, initial={"audience": MEMBERS})
    form.fields["zone"] = ZoneField()
    if _asks_for_audience():
        form.fields["audience"] = OptionsField(_("Who is this board for?"), AUDIENCES)
    if form.is_valid():
        typed = form.cleaned_data
        try:
            user = services.account_create(
                name=typed["name"], password=typed["password"], email=typed.get("email", ""), is_staff=True, set_up_digest=digest
            )
        except BadInput as error:
            form.add_error(error.field, explain(error.code, error.problem))
        except ValidationError as error:
            form.add_error("password", error)
        else:
            current.change(zone=typed["zone"] or current.site.zone)
            subscriptions.take_offer(user, typed.get("frequency", ""))
            del request.session[SESSION_KEY]
            login(request, user, backend=settings.AUTHENTICATION_BACKENDS[0])
            if "audience" in typed:
                return reading.save_audience(request, user, typed["audience"], next_url=reverse("staff:overview"))
            return see_other(reverse("staff:overview"))
    return form_page(request, "pages/set_up.html", form)


def _asks_for_audience() -> bool:
    """A public board asks, unless its operator has chosen by a variable or a command."""
    is_decided = admission.stored().is_chosen or os.environ.get("BOARD_READING")
    return bool(settings.PUBLIC_URL) and not is_decided
