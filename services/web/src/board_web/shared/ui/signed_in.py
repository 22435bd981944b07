"""Decorators for views that require a member or staff. A guest is asked to log in, without losing a submitted form."""

from collections.abc import Callable
from functools import wraps
from typing import Concatenate, ParamSpec
from urllib.parse import urlencode

from django.conf import settings
from django.contrib.auth import login
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.translation import gettext as _

from board_web.accounts import limits, second_factor, services
from board_web.accounts.models import User
from board_web.shared.ui.errors import resend_page, staff_only
from board_web.shared.ui.forms import WRONG_CODE, LogInForm

P = ParamSpec("P")
PREFIX = "login"  # The prefix of the log-in fields that are added to a guest's submitted form.


def user_of(request: HttpRequest) -> User | None:
    """Return the logged-in user, or None for a guest."""
    return request.user if isinstance(request.user, User) else None


def enter(request: HttpRequest, form: LogInForm) -> User | None:
    """Log in with the form's credentials and return the user. On failure, add an error to the form and return None."""
    if not form.is_valid():
        return None
    try:
        user = services.log_in(**form.cleaned_data, address=request.META["REMOTE_ADDR"])
    except services.Suspended as error:
        form.add_suspension(error)
    except services.Waiting:
        form.add_error(None, _("Your account is waiting for approval. You can log in once staff have approved it."))
    except services.WrongPassword:
        form.add_error(None, _("The name or password is incorrect."))
    except second_factor.WrongCode:
        form.add_error("code", WRONG_CODE if form.cleaned_data["code"] else _("Enter your password again, together with a code."))
    except limits.TooMany as error:
        form.add_too_many(error)
    else:
        login(request, user)
        return user
    return None


def ask_to_log_in(request: HttpRequest) -> HttpResponse | None:
    """Return the response that asks a guest to log in. None for a member, who may have logged in with this very form."""
    if user_of(request) is not None:
        return None
    if request.method != "POST":
        return HttpResponseRedirect(f"{settings.LOGIN_URL}?{urlencode({'next': request.get_full_path()})}")
    form = LogInForm(request.POST if f"{PREFIX}-name" in request.POST else None, prefix=PREFIX)
    if form.is_bound and enter(request, form) is not None:
        return None
    return resend_page(request, _("You have been logged out."), form)


def signed_in(
    view: Callable[Concatenate[HttpRequest, User, P], HttpResponse],
) -> Callable[Concatenate[HttpRequest, P], HttpResponse]:
    """Require a log-in, and pass the user to the view. A guest's submitted form comes back with log-in fields."""

    @wraps(view)
    def guarded(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        if (response := ask_to_log_in(request)) is not None:
            return response
        user = user_of(request)
        assert user is not None
        return view(request, user, *args, **kwargs)

    return guarded


def for_staff(
    view: Callable[Concatenate[HttpRequest, User, P], HttpResponse],
) -> Callable[Concatenate[HttpRequest, P], HttpResponse]:
    """Like `signed_in`, but members who are not staff get a 403 page."""

    @wraps(view)
    def guarded(request: HttpRequest, user: User, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        return view(request, user, *args, **kwargs) if user.is_staff else staff_only(request)

    return signed_in(guarded)
