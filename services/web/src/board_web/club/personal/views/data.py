"""Views for changing the e-mail address, downloading one's data, and deleting an account."""

from contextlib import suppress
from http import HTTPStatus

from django.contrib.auth import logout
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext as _
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.rest.problems import NotFound, Unavailable

from board_web.accounts import limits, services, standing
from board_web.accounts.models import User
from board_web.accounts.selectors import user_by_name
from board_web.club.importing import counts
from board_web.club.personal import export, leaving
from board_web.club.personal.forms import DeleteForForm, EmailForm
from board_web.forum.mail import smtp, subscriptions
from board_web.forum.mail.forms import offer
from board_web.forum.moderation.views.accounts import no_account
from board_web.shared.ui.forms import ConfirmForm
from board_web.shared.ui.notices import notice
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff, signed_in


@sensitive_post_parameters("password", "email")
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def change_email(request: HttpRequest, user: User) -> HttpResponse:
    """Change the e-mail address after checking the password. An empty field removes it."""
    form = EmailForm(request.POST or None, initial={"email": user.email})
    if smtp.is_configured() and not user.email and subscriptions.subscription_of(user) is None:
        form.fields["frequency"] = offer()
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        services.email_change(user, form.cleaned_data["email"])
        if frequency := form.cleaned_data.get("frequency"):
            subscriptions.choose(user, frequency=frequency, is_limited=True)
        try:
            if subscriptions.address_changed(user):  # True if a confirmation mail is on its way to the new address.
                return see_other(reverse("personal:mail", query={"sent": 1}))
        except limits.TooMany:
            # Too many confirmation mails were sent. The mail settings page says that the address is still unconfirmed.
            return see_other(reverse("personal:mail"))
        return see_other(_account_settings())
    return form_page(request, "personal/email.html", form)


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def download(request: HttpRequest, user: User) -> HttpResponse:
    """On POST, respond with a file of all the user's data, which is collected from the other services during the request."""
    if request.method != "POST":
        return see_other(_account_settings())
    try:
        return export.download(user)  # type: ignore[return-value]  # `signed_in` only passes it on
    except Unavailable:
        text = _("A part of the board is not responding, so the file would be incomplete. Please try again in a moment.")
        return _no_download(request, text, HTTPStatus.SERVICE_UNAVAILABLE)
    except limits.TooMany as error:
        return too_many_downloads(request, error)


def too_many_downloads(request: HttpRequest, error: limits.TooMany) -> HttpResponse:
    response = _no_download(request, _("You have asked too often. Please try again in an hour."), HTTPStatus.TOO_MANY_REQUESTS)
    response["Retry-After"] = str(error.seconds)
    return response


def _no_download(request: HttpRequest, text: str, status: int) -> HttpResponse:
    return notice(request, _("Your data cannot be downloaded right now."), text, (_account_settings(), _("Settings")), status)


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def delete(request: HttpRequest, user: User) -> HttpResponse:
    """Explain the consequences, ask for the password, and delete the user's own account."""
    form = ConfirmForm(request.POST or None)
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        try:
            with suppress(NotFound):  # After a double click, the account is already gone.
                leaving.account_delete(user, by=user)
        except standing.LastStaff:
            form.add_error(None, _("You are the last member of staff. Make somebody else staff first."))
        else:
            logout(request)
            return see_other(reverse("personal:deleted"))
    return form_page(request, "personal/delete.html", form, person=user, is_own=True, imported=counts.of_account(user))


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def delete_for(request: HttpRequest, user: User, name: str) -> HttpResponse:
    """Let staff delete the account of a user who cannot log in, such as a suspended member who asks for it."""
    person = user_by_name(name)
    if person is None:
        return no_account(request, name)
    if person.is_staff:
        text = _("Staff delete their own accounts in the settings. To do it for them, take their staff status away first.")
        return notice(request, _("This account belongs to staff."), text, (_account_settings(), _("Settings")), 403)
    form = DeleteForForm(request.POST or None)
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        try:
            with suppress(NotFound):
                leaving.account_delete(person, by=user, reason=form.cleaned_data["reason"])
        except Unavailable:
            form.add_error(None, _("The account's imported texts could not be returned to the archive. Try again later."))
        else:
            return see_other(reverse("personal:deleted"))
    return form_page(request, "personal/delete.html", form, person=person, is_own=False, imported=counts.of_account(person))


@require_safe
def deleted(request: HttpRequest) -> HttpResponse:
    text = _("Its posts, comments and likes are being removed now.")
    return notice(request, _("The account has been deleted."), text, (reverse("pages:home"), _("See new posts")))


def _account_settings() -> str:
    return reverse("pages:settings", fragment="account")
