"""Views for mail: choosing its frequency, confirming the address, unsubscribing, and setting the server.

The links in mails need no log-in. A GET changes nothing, because mail programs open links to scan them.
"""

import re
from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from django.views.decorators.cache import never_cache
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.forum.mail import pacing, smtp, subscriptions
from board_web.forum.mail.budget_form import BudgetForm
from board_web.forum.mail.forms import SubscriptionForm
from board_web.forum.mail.models import Frequency, Subscription
from board_web.forum.mail.server_form import ServerForm
from board_web.shared.ui.notices import notice
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff, signed_in


def page(request: HttpRequest) -> dict[str, object]:
    """The context processor for all pages. Only a template that uses `lacks_address` calls it, and so makes its query."""
    user, is_on = request.user, smtp.is_configured()
    return {"sends_mail": is_on, "lacks_address": lambda: is_on and user.is_authenticated and subscriptions.lacks_address(user)}


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def choose(request: HttpRequest, user: User) -> HttpResponse:
    """The form for the frequency and language of mail. Saving it sends a confirmation link if the address is unconfirmed."""
    current = subscriptions.subscription_of(user) or Subscription(frequency=Frequency.NEVER, language=get_language())
    form = SubscriptionForm(request.POST or None, initial=vars(current))
    if form.is_valid():
        try:  # "No, thanks" on the home page asks for no link.
            subscription = subscriptions.choose(user, **form.cleaned_data)
            is_sent = subscriptions.ask_to_confirm(subscription, is_requested="home" not in request.GET)
        except limits.TooMany as error:
            form.add_too_many(error)
        else:
            return see_other("/" if "home" in request.GET else f"{request.path}?{'sent' if is_sent else 'saved'}=1")
    has_imports = User._base_manager.filter(author__isnull=False).exists()  # Of any address, since anybody can enter any.
    return form_page(request, "mail/mail.html", form, is_confirmed=current.is_confirmed, has_imports=has_imports)


@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
def confirm(request: HttpRequest) -> HttpResponse:
    person = subscriptions.owner_of_confirmation(_key(request))
    if person is None:
        return _ended(request)
    if request.method != "POST":
        return render(request, "mail/confirm.html", {"person": person})
    subscriptions.confirm(person)
    return _result(request, _("Your e-mail address is confirmed."))


@csrf_exempt
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
def unsubscribe(request: HttpRequest) -> HttpResponse:
    """One-click unsubscribe (RFC 8058): the mail provider posts here without cookies, and must not be redirected."""
    subscription = Subscription.objects.filter(unsubscribe_key=_key(request)).first()
    if subscription is None:
        return _ended(request)
    if request.method != "POST":
        return render(request, "mail/unsubscribe.html")
    subscriptions.choose(subscription.user, frequency=Frequency.NEVER, language=subscription.language)
    return _result(request, _("You get no more notifications by e-mail."))


@sensitive_post_parameters("password", "password_of_server")
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def change(request: HttpRequest, user: User) -> HttpResponse:
    """Let staff set, test or turn off the SMTP server. The form is also a section of the page with all settings."""
    if "daily_budget" in request.POST:
        return _change_budget(request, user)
    form = ServerForm(request.POST if request.method == "POST" else None, user)
    if form.apply(user, request.META["REMOTE_ADDR"]):  # Sends a test message and stores the server, or turns mail off.
        return see_other(f"{request.path}?{'off' if form.turns_off else 'sent'}=1")
    return form_page(request, "mail/mail_server.html", form, server_form=form, budget_form=BudgetForm())


def _change_budget(request: HttpRequest, user: User) -> HttpResponse:
    form = BudgetForm(request.POST)
    if form.is_valid():
        pacing.set_daily_budget(form.cleaned_data["daily_budget"])
        return see_other(f"{request.path}?budget=1#budget")
    return form_page(request, "mail/mail_server.html", form, server_form=ServerForm(None, user), budget_form=form)


def _key(request: HttpRequest) -> str:
    """Return the link's key, without a full stop or bracket that a mail program may have included."""
    return re.sub(r"[^A-Za-z0-9_.-]", "", request.GET.get("key", "")).strip(".")


def _ended(request: HttpRequest) -> HttpResponse:
    return _result(request, _("This link is no longer valid."), HTTPStatus.GONE)


def _result(request: HttpRequest, title: str, status: int = HTTPStatus.OK) -> HttpResponse:
    text = _("You can choose in your settings whether and how often you get e-mail.")
    return notice(request, title, text, (reverse("personal:mail"), _("Notifications by e-mail")), status)
