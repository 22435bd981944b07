"""Views for a forgotten password: requesting a reset link, creating one as staff, and using it."""

from http import HTTPStatus

from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts import limits, resetting, second_factor
from board_web.accounts.models import User
from board_web.accounts.selectors import user_by_name
from board_web.club.personal.forms import ForgotForm, ResetForm
from board_web.forum.mail import reset_mail, smtp
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.forms import WRONG_CODE
from board_web.shared.ui.notices import notice
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff, user_of

KEY = "reset_key"  # The session entry that holds the key of the opened reset link.


@require_http_methods(["GET", "HEAD", "POST"])
def forgot(request: HttpRequest) -> HttpResponse:
    """Accept a request for a reset link. The response is the same whether or not the account exists."""
    form = ForgotForm(request.POST or None)
    if form.is_bound and smtp.load() is not None and form.is_valid():  # Without a mail server, no link can be sent.
        try:
            limits.count_reset_request(request.META["REMOTE_ADDR"])
        except limits.TooMany as error:
            form.add_too_many(error)
        else:
            reset_mail.sender.add(reset_mail.Wish(form.cleaned_data["name_or_email"], get_language()))  # Enqueues the mail.
            return see_other(reverse("personal:forgot-sent"))
    return form_page(request, "personal/forgot.html", form, here=reverse("pages:home"))


@require_safe
def sent(request: HttpRequest) -> HttpResponse:
    text = _(
        "If this account exists and has an e-mail address, a link is on its way. "
        "If nothing arrives within a few minutes, look in your spam folder, or ask the staff for a link."
    )
    return notice(request, _("Check your e-mail."), text, (reverse("pages:log-in"), _("Log in")))


@sensitive_post_parameters("new_password", "code")
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
def reset(request: HttpRequest) -> HttpResponse:
    """Set a new password. Opening the link does not use it up, because mail programs open links to scan them.

    As in Django's PasswordResetConfirmView, the key moves to the session, so that it appears in no Referer header or link.
    """
    try:
        if "key" in request.GET:
            # Mail and chat programs may take a full stop or a bracket for a part of the link.
            key = request.GET["key"].strip(" .,)>")
            resetting.owner_of(key)  # Raises LinkEnded if the key is used, expired or invalid.
            # Django flushes an invalid session when it first loads its user, so do that before storing the key.
            user_of(request)
            request.session[KEY] = key
            return see_other(resetting.PATH)
        return _choose_password(request, request.session.get(KEY, ""))
    except resetting.LinkEnded:
        return see_other(reverse("personal:reset-ended"))


def _choose_password(request: HttpRequest, key: str) -> HttpResponse:
    """Process the form. Raises LinkEnded if the link is no longer valid."""
    person, form = resetting.owner_of(key), ResetForm(request.POST or None)
    if form.is_valid():
        try:
            resetting.password_reset(key, **form.cleaned_data)
        except ValidationError as error:
            form.add_error("new_password", error)
        except second_factor.WrongCode:
            form.add_error("code", WRONG_CODE)
        except limits.TooMany as error:
            form.add_too_many(error)
        else:
            request.session.pop(KEY, None)
            return see_other(reverse("personal:reset-done"))
    return form_page(request, "personal/reset.html", form, person=person, here=reverse("pages:home"))


@require_safe
def done(request: HttpRequest) -> HttpResponse:
    text = _("You have been logged out everywhere. Log in with your new password.")
    return notice(request, _("Your password has been changed."), text, (reverse("pages:log-in"), _("Log in")))


@require_safe
def ended(request: HttpRequest) -> HttpResponse:
    text = _("A link works once, for 24 hours. If yours is new, check that you copied all of it.")
    return notice(
        request, _("This link is no longer valid."), text, (reverse("personal:forgot"), _("Get a new link")), HTTPStatus.GONE
    )


@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def hand_out(request: HttpRequest, user: User, name: str) -> HttpResponse:
    """Let staff create a reset link for a member, after confirmation. The link is shown only in this response."""
    person = user_by_name(name)
    if person is None:
        return nobody(request)  # The 404 page for an unknown user.
    is_refused = person.is_staff or second_factor.of(person) is not None
    link = resetting.link_hand_out(person, by=user) if request.method == "POST" and not is_refused else None
    status = HTTPStatus.FORBIDDEN if is_refused else HTTPStatus.OK
    return render(request, "personal/hand_out.html", {"person": person, "link": link}, status=status)
