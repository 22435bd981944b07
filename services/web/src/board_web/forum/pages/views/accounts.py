"""Views for signing up, logging in and out and changing the password, and the handler for CSRF failures."""

import logging
import re
from contextlib import suppress
from http import HTTPStatus

from board_rules.reading.policy import MEMBERS
from django.conf import settings
from django.contrib.auth import login, logout, update_session_auth_hash
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods
from servicekit.rest.problems import BadInput, Unavailable

from board_web.accounts import admission, limits, listed_names, services
from board_web.accounts.models import Delivery, User
from board_web.forum.mail import subscriptions
from board_web.forum.pages.forms import PasswordForm, SignUpForm
from board_web.shared.clients import board, reader
from board_web.shared.clients.http import Refused
from board_web.shared.ui.errors import not_accepted, resend_page
from board_web.shared.ui.forms import LogInForm, explain
from board_web.shared.ui.own_writes import OwnWrites
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.senders import Sender, sender_of
from board_web.shared.ui.signed_in import PREFIX, enter, signed_in, user_of

log = logging.getLogger(__name__)
LIKE = re.compile(r"/a/([0-9]{1,19})/like")  # The `next` path of a guest who clicked the like button.
# Why a guest is asked to log in, by the pattern of the `next` path.
REASONS = {
    LIKE: gettext_lazy("Log in to like posts."),
    re.compile(r"/b/[^/?]+/new"): gettext_lazy("Log in to write a post."),
    re.compile(r"/c/[0-9]+/reply|/a/.*#composer"): gettext_lazy("Log in to write a comment."),
}
# After a CSRF failure these forms are shown again rather than resubmitted, because a password must be retyped.
PASSWORD_FORMS = {
    "pages:sign-up": ("pages/sign_up.html", SignUpForm),
    "pages:set-up": ("pages/set_up.html", SignUpForm),
    "pages:log-in": ("pages/log_in.html", LogInForm),
    "pages:change-password": ("pages/password.html", PasswordForm),
}


def safe_next(request: HttpRequest) -> str:
    """Return the `next` parameter if it is a URL of this site, and otherwise the home page."""
    address = request.POST.get("next") or request.GET.get("next") or reverse("pages:home")
    is_ours = url_has_allowed_host_and_scheme(address, {request.get_host()}, require_https=request.is_secure())
    return address if is_ours else reverse("pages:home")


def _redirect_to_next(request: HttpRequest, user: User) -> HttpResponse:
    """Redirect to `next` after a log-in. If the visitor had clicked a like button, apply that like first."""
    address = safe_next(request)
    if article := LIKE.fullmatch(address):
        with suppress(Refused, Unavailable):
            OwnWrites(request.session).liked(board.like(user, int(article[1]), liked=True))  # The session shows it at once.
    return see_other(address)


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
def sign_up(request: HttpRequest) -> HttpResponse:
    if user_of(request) is not None:
        return see_other(safe_next(request))
    invitation = request.POST.get("invitation") or request.GET.get("invitation", "")
    try:
        valid = admission.admit(invitation)  # Checks that sign-up is open, or that the invitation is valid.
        person = {"name": listed_names.account_name(valid.note), "email": valid.email} if valid and valid.delivery else {}
        form = SignUpForm(request.POST or None, initial={"invitation": invitation, **person})
        return _sign_up(request, form, valid.email if valid and valid.delivery in (Delivery.SENDING, Delivery.SENT) else "")
    except admission.NotAdmitted as error:
        # A visitor who only followed the menu's link has tried nothing, so that is not a 403.
        status = HTTPStatus.FORBIDDEN if invitation or request.method == "POST" else HTTPStatus.OK
        return render(request, "pages/not_admitted.html", {"code": error.code, "next": safe_next(request)}, status=status)


def _sign_up(request: HttpRequest, form: SignUpForm, mailed_to: str) -> HttpResponse:
    """Process the sign-up form. Raises admission.NotAdmitted if somebody else has just used up the invitation."""
    if form.is_valid():
        frequency = form.cleaned_data.pop("frequency", "")
        try:
            user = services.sign_up(
                **form.cleaned_data, address=request.META["REMOTE_ADDR"], first_is_staff=settings.FIRST_IS_STAFF
            )
        except admission.NotAdmitted:
            raise
        except BadInput as error:
            form.add_error(error.field, explain(error.code, error.problem))
        except ValidationError as error:
            form.add_error("password", error)
        except limits.TooMany as error:
            form.add_too_many(error)
        else:
            if mailed_to and user.email.lower() == mailed_to.lower():  # Only the reader of that mailbox had the link.
                subscriptions.confirm(user)
            subscriptions.take_offer(user, frequency)
            if user.is_waiting:  # Staff have to approve the account first.
                return render(request, "pages/waiting.html", status=HTTPStatus.ACCEPTED)
            login(request, user, backend=settings.AUTHENTICATION_BACKENDS[0])
            return _redirect_to_next(request, user)
    return form_page(request, "pages/sign_up.html", form, next=safe_next(request))


@sensitive_post_parameters("password", "code")
@require_http_methods(["GET", "HEAD", "POST"])
def log_in(request: HttpRequest) -> HttpResponse:
    if user_of(request) is not None:
        return see_other(safe_next(request))
    form = LogInForm(request.POST or None)
    user = enter(request, form) if form.is_bound else None  # `enter` logs in, or adds an error to the form.
    if user is not None:
        return _redirect_to_next(request, user)
    address = safe_next(request)
    reason = next((text for wanted, text in REASONS.items() if wanted.fullmatch(address)), None)
    if reader.scope().policy.site == MEMBERS:
        reason = gettext_lazy("Only members can read this site.")
    return form_page(request, "pages/log_in.html", form, next=address, reason=reason)


@require_http_methods(["GET", "HEAD", "POST"])
def log_out(request: HttpRequest) -> HttpResponse:
    if request.method == "POST":
        logout(request)
    return see_other(reverse("pages:home"))


@sensitive_post_parameters("password", "new_password")
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def change_password(request: HttpRequest, user: User) -> HttpResponse:
    """Change the password, which ends the user's sessions in other browsers."""
    form = PasswordForm(request.POST or None)
    if form.is_valid():
        try:
            services.password_change(user, **form.cleaned_data, address=request.META["REMOTE_ADDR"])
        except services.WrongPassword:
            form.add_error("password", _("The current password is incorrect."))
            try:
                services.check_password_rules(form.cleaned_data["new_password"], user)
            except ValidationError as error:
                form.add_error("new_password", error)
        except ValidationError as error:
            form.add_error("new_password", error)
        except limits.TooMany as error:
            form.add_too_many(error)
        else:
            update_session_auth_hash(request, user)
            return see_other(reverse("pages:settings", query={"password": "changed"}))
    return form_page(request, "pages/password.html", form)


def csrf_failure(request: HttpRequest, reason: str = "") -> HttpResponse:
    """Django's CSRF_FAILURE_VIEW. A stale form of this site is offered again, and one from another site is rejected."""
    if request.headers.get("Origin") == f"https://{request.get_host()}" and not request.is_secure():
        log.warning("a form came over HTTPS, but not to this process: name the proxy in between in BOARD_PROXY")
    view_name = request.resolver_match.view_name if request.resolver_match else ""
    # Only this site's own forms are offered again, and only those with a password or a typed text (`content`).
    if sender_of(request) != Sender.THIS_BOARD or not (view_name in PASSWORD_FORMS or "content" in request.POST):
        return not_accepted(request)
    if view_name not in PASSWORD_FORMS:
        # If all cookies are gone, so is the session, and the page needs log-in fields.
        return resend_page(request, _("This page has expired."), LogInForm(prefix=PREFIX) if user_of(request) is None else None)
    template, kind = PASSWORD_FORMS[view_name]
    form = kind(request.POST)
    form.add_error(
        None, _("This page has expired. Please try again. If it happens again, allow cookies for this site in your browser.")
    )
    return form_page(request, template, form, next=safe_next(request))
