"""Enforces the reading policy (who may read which board) on REST routes. A route without a rule in urls.py is refused.

A service opts in by adding `ReadingMiddleware` to its settings. The setting READING_SCOPE may name the function that returns an
audience's `Scope` (what everybody, members or staff may read); by default that comes from the process's cached policy (`lease`).
Users send a token. Other services send the "service key", a shared secret in Valkey, which lets them read what staff may.
"""

import time
from collections.abc import Callable
from enum import Enum
from typing import Any, TypeVar

from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.db import Error
from django.http import HttpRequest, HttpResponseBase, JsonResponse
from django.utils.module_loading import import_string
from drf_spectacular.views import SpectacularAPIView
from rest_framework import status
from rest_framework.exceptions import APIException, NotAuthenticated
from rest_framework.request import Request
from servicekit.rest import problems, revocations, service_key
from servicekit.rest.identity import KEYWORD, TokenAuthentication
from servicekit.runtime import health
from servicekit.runtime.outages import is_permanent

from board_rules.reading.policy import STAFF, Scope, audience_of

View = TypeVar("View", bound=Callable[..., Any])
_SCOPE = "board_rules.reading.scope"  # The key under which `request.META` caches the request's scope.
_READS = ("GET", "HEAD", "OPTIONS")
# A younger token needs no revocation check: the web service signs its pages' tokens just after it has read the account.
NEW_TOKEN_SECONDS = 120


class Rule(Enum):
    """Who may use a route."""

    OPEN = "Everybody, because it has nothing that members wrote."
    SITE = "Whoever may read the site."
    POSTS = "Whoever may read the site. The view shows only what the request's scope may read."
    OWN = "The view demands a login, and serves the caller's own data."
    STAFF = "The view demands staff."


def declare(rule: Rule, view: View) -> View:
    """Mark a view with the rule that says who may use it, and return it. `ReadingMiddleware` refuses a view without a rule."""
    view.reading_rule = rule  # type: ignore[attr-defined]
    return view


def rule_of(view: Callable[..., Any]) -> Rule | None:
    """Return the rule of a view, or None if it has none. The routes that servicekit adds to every service are open."""
    if view in (health.livez, health.readyz) or getattr(view, "cls", None) is SpectacularAPIView:
        return Rule.OPEN
    return getattr(view, "reading_rule", None)


def scope_of(request: HttpRequest | Request) -> Scope:
    """Return what the sender may read. Raises Unavailable if the policy is unknown, and AuthenticationFailed for a bad token."""
    if _SCOPE not in request.META:
        request.META[_SCOPE] = _find_scope(request)
    scope: Scope = request.META[_SCOPE]
    return scope


def may_read_post(request: Request, article_id: int) -> bool:
    return bool(scope_of(request).readable([article_id]))


def _has_service_key(request: HttpRequest | Request) -> bool:
    key = request.META.get(service_key.META_NAME)
    return bool(key and service_key.is_valid(key))


def _find_scope(request: Any) -> Scope:
    scope_for: Callable[[str], Scope] = import_string(getattr(settings, "READING_SCOPE", "board_rules.reading.lease.scope"))
    caller, _ = TokenAuthentication().authenticate(request) or (None, None)
    key = request.META.get(service_key.META_NAME)
    if _has_service_key(request):
        return scope_for(STAFF)
    scope = scope_for(audience_of(caller))
    # A wrong service key is an error: a service that silently got a guest's view would take private posts for deleted ones.
    if key is not None and not scope.sees_all:
        # The command line tools send an empty key to learn whether they need one, so that gets a 401 and not a 503.
        if not key:
            raise NotAuthenticated("this board has private posts; send the service key, which is in Valkey")
        raise problems.Unavailable("the service key is not the one in Valkey")
    return scope


def _refuse_doubtful_token(request: Any) -> None:
    """While the list of revoked tokens cannot be read, raise Unavailable unless the token is new or nothing is private."""
    if not revocations.known.is_in_doubt:
        return
    caller, _ = TokenAuthentication().authenticate(request) or (None, None)
    if caller is not None and time.time() - caller.issued_at > NEW_TOKEN_SECONDS and not scope_of(request).policy.is_public:
        raise problems.Unavailable("Valkey does not say which tokens are revoked; try again later, or with a new token")


def credentials_of(request: HttpRequest | Request) -> str | None:
    """Return the credentials to forward to another service for this sender. The HTTP client replaces AS_SERVICE by the key."""
    authorization: str | None = request.META.get("HTTP_AUTHORIZATION")
    if authorization and authorization.lower().startswith(KEYWORD.lower()):
        # Forward both if both were sent: the key gives access to private posts, and the token to the user's own hidden posts.
        return f"{service_key.AS_SERVICE} {authorization}" if _has_service_key(request) else authorization
    return service_key.AS_SERVICE if scope_of(request).audience == STAFF else None


class ReadingMiddleware:
    """Refuses undeclared routes, and guests of a members-only site."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        return self._get_response(request)

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *arguments: Any) -> HttpResponseBase | None:
        rule = rule_of(view)
        if rule is None:
            return refusal(request, PermissionDenied("this route has no reading rule; wrap its view in `declare` in urls.py"))
        try:
            _refuse_doubtful_token(request)
            # Other methods need a token, which DRF checks.
            if rule in (Rule.SITE, Rule.POSTS) and request.method in _READS and not scope_of(request).may_enter:
                return refusal(request, NotAuthenticated("only members may read this site; send a member's token"))
        except (APIException, problems.Unavailable, Error) as error:
            if is_permanent(error):
                raise
            return refusal(request, error)
        return None


def refusal(request: HttpRequest, error: Exception) -> JsonResponse:
    """Build the response that DRF would send if a view had raised this error."""
    problem = problems.handle(error, {"request": request})
    assert problem is not None
    response = JsonResponse(problem.data, status=problem.status_code, content_type=problems.CONTENT_TYPE)
    if problem.has_header("Retry-After"):
        response["Retry-After"] = problem["Retry-After"]
    if problem.status_code == status.HTTP_401_UNAUTHORIZED:
        response["WWW-Authenticate"] = KEYWORD
    return response
