"""Keeps responses out of other people's caches, and lets a view allow the board's gateway to cache one (ADR 0203).

Only the gateway learns when a post is deleted or becomes private. Its directives are in headers of their own, as in RFC 9213,
which it removes. Browsers and proxies follow `Cache-Control` alone.
"""

from collections.abc import Callable
from typing import TypeVar

from django.http import HttpRequest, HttpResponseBase

# No shared cache may store such a response, and a browser must revalidate its copy. Without any Cache-Control, a cache chooses a
# lifetime by itself (RFC 9111, 4.2.2), also for redirects and errors.
DEFAULT_CACHE_CONTROL = "private, no-cache"
# Web and the services may be of different releases during a rolling upgrade, so the names of these headers must stay.
CONTROL, GROUPS, LEASE = "Gateway-Cache-Control", "Gateway-Cache-Groups", "Gateway-Cache-Epoch"
SHARED, PERSONAL = "shared", "personal"  # The values of CONTROL.
ResponseT = TypeVar("ResponseT", bound=HttpResponseBase)


class CacheControlMiddleware:
    """Gives the default Cache-Control to every response whose view has set none. It must precede all that can respond."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        response = self._get_response(request)
        response.setdefault("Cache-Control", DEFAULT_CACHE_CONTROL)
        return response


def cacheable(response: ResponseT, *groups: str, is_personal: bool, lease: str | None = None) -> ResponseT:
    """Let the gateway reuse a 200 response for one second, or until one of the groups changes. Return the response.

    `servicekit.runtime.change_feed` names the groups. A response is shared within its caller's audience: guests, members or
    staff. It must be `is_personal` if any other caller of that audience would get something else, including a refusal.

    `lease` is for a response whose groups cannot miss a change, like those of a projection. It names everything else that the
    response depends on. Such a response is reused for up to a minute, as long as its lease holds. Each response of the service
    that names the same lease renews it for a second.
    """
    response[CONTROL] = PERSONAL if is_personal else SHARED
    response[GROUPS] = " ".join(groups)
    if lease is not None:
        response[LEASE] = lease
    return response
