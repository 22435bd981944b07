"""Middleware that enforces the access rule that each route declares in its urls.py (docs/private.md).

It rejects routes without a rule, and sends guests of a members-only site to the log-in page. Access to individual posts is
checked by the services, which get the token of the *reader*: the user who sent the request, kept in a context variable
(`clients.reader`). The reader's *scope* says which boards they may read.
"""

from collections.abc import Callable
from typing import Any

from board_rules.reading.routes import Rule, View, refusal, rule_of
from django.contrib.auth.signals import user_logged_in
from django.core.exceptions import ImproperlyConfigured
from django.db import Error
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse
from rest_framework.exceptions import AuthenticationFailed, NotAuthenticated
from rest_framework.request import Request
from servicekit.rest import problems
from servicekit.rest.identity import Caller, TokenAuthentication
from servicekit.runtime.outages import is_permanent

from board_web.accounts.models import User
from board_web.shared.clients import reader
from board_web.shared.ui import errors
from board_web.shared.ui.signed_in import ask_to_log_in, user_of


def accepts_tokens(view: View) -> View:
    """Mark a view outside the REST API that programs may read with a token in place of a session."""
    view.accepts_tokens = True  # type: ignore[attr-defined]
    return view


def reader_of(request: HttpRequest) -> User | None:
    """Return who sent the request, by token where the route accepts one. A suspended member is a guest, which is None."""
    view = request.resolver_match and request.resolver_match.func
    if not (request.path.startswith(errors.API) or getattr(view, "accepts_tokens", False)):
        return user_of(request)
    try:
        credentials = TokenAuthentication().authenticate(Request(request))
    except AuthenticationFailed:
        credentials = None
    caller = credentials[0] if credentials else None  # Without a valid token, the session decides.
    if caller is None and getattr(getattr(view, "cls", None), "ignores_session", False):
        return None
    user = _account_of(request, caller) if caller else user_of(request)
    return user if user is not None and user.is_active else None


def _account_of(request: HttpRequest, caller: Caller) -> User | None:
    """Return the account of the request's token, unless the token is revoked."""
    if not hasattr(request, "token_account"):  # While any board is private, both the middleware and the view ask.
        request.token_account = User.objects.by_id(caller.id)  # type: ignore[attr-defined]
    user: User | None = request.token_account  # type: ignore[attr-defined]
    # Revoking tokens raises the account's `token_generation`. This also catches a revocation that the Valkey cache lacks.
    return user if user is not None and user.token_generation <= caller.generation else None


@receiver(user_logged_in)
def _forget_the_guest(**arguments: Any) -> None:
    """Reset the cached reader after a log-in, because a guest can log in and submit a form in the same request."""
    if (current := reader.current.get()) is not None:
        current.forget()


class ReadingMiddleware:
    """Sets the request's reader, and checks the route's rule."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        token = reader.current.set(reader.Reader(lambda: reader_of(request)))
        try:
            return self._get_response(request)
        finally:
            reader.current.reset(token)

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *arguments: Any) -> HttpResponse | None:
        rule = rule_of(view)
        if rule is None:
            raise ImproperlyConfigured(f"{request.path} has no reading rule; wrap its view in `declare` in urls.py")
        if rule == Rule.OPEN:  # Open to everybody, even on a members-only site.
            return None
        is_api = request.path.startswith(errors.API)
        try:
            # Cache the scope now, which reads the session: the threads that later call other services must not use the database.
            reader.scope()
            # Views of the user's OWN data and for STAFF check the log-in themselves. The others require access to the site.
            if rule in (Rule.OWN, Rule.STAFF) or reader.require_scope().may_enter:
                return None
        except (problems.Unavailable, Error) as error:
            if is_permanent(error):
                raise
            return refusal(request, error) if is_api else errors.unavailable(request)
        if is_api:
            return refusal(request, NotAuthenticated("only members may read this site; send a member's token"))
        return ask_to_log_in(request)
