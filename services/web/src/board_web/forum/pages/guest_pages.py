"""Lets web's own views put their responses to guests into the cache (ADR 0203).

Visitors with a session or a token get responses of their own: those have their marks and their latest writes, and web checks
their account in its database.
"""

from collections.abc import Callable, Hashable
from functools import wraps
from typing import Any

from cachetools import TTLCache
from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest, HttpResponse, parse_cookie
from django.utils.translation import get_language_from_request
from servicekit.rest.caching import ResponseT, cacheable
from servicekit.runtime import change_feed
from servicekit.serving.asgi import Scope, environ_of

from board_web.accounts.selectors import forget_names
from board_web.base import cache_invalidation
from board_web.forum.counting.reading import readers
from board_web.gateway.caching.feed_follower import follower
from board_web.gateway.caching.responses import ON_HIT
from board_web.shared.ui.context import choices_of

LIST_GROUPS = (change_feed.of_projection("read_view"), change_feed.of_projection("popular"), change_feed.of_publisher("article"))
View = Callable[..., HttpResponse]
COOKIE_BYTES_MAX = 4096
# A reader counts once in ten minutes anyway. Skipping their repeated hits here spares the queue of views and Valkey.
RECENT_VIEWS_MAX, RECENT_VIEW_SECONDS = 4096, 60.0
_VIEWER_HEADERS = (b"user-agent", b"sec-fetch-dest", b"sec-purpose")  # They decide whose view it is, and whether it counts.
_recent_views = TTLCache[int, None](RECENT_VIEWS_MAX, RECENT_VIEW_SECONDS)  # By a hash of the post and the reader.


def preferences_of(cookie: bytes, accept_language: bytes) -> Hashable | None:
    """Return a guest's language and display choices for the cache's key, or None if the visitor may have a session."""
    if not cookie and not accept_language:
        return ()
    if len(cookie) > COOKIE_BYTES_MAX:
        return None
    request = HttpRequest()
    request.COOKIES = parse_cookie(cookie.decode(errors="replace"))
    request.META["HTTP_ACCEPT_LANGUAGE"] = accept_language.decode("latin-1")
    if settings.SESSION_COOKIE_NAME in request.COOKIES:
        return None
    return get_language_from_request(request), frozenset(choices_of(request).items())


def share_with_guests(request: HttpRequest, response: ResponseT, *groups: str, view_of: int | None = None) -> ResponseT:
    """Make a guest's response cacheable. It must depend only on the URL, the language and the display preferences.

    `view_of` is the id of a post, of which each hit counts a view.
    """
    if settings.SESSION_COOKIE_NAME in request.COOKIES or "HTTP_AUTHORIZATION" in request.META:
        return response
    if view_of is not None:
        response[ON_HIT] = str(view_of)  # `server.layers` makes `count_view` the cache's callback.
    return cacheable(response, *groups, cache_invalidation.GROUP, is_personal=False)


def cached_for_guests(view: View) -> View:
    """Decorate a view that lists posts, so that guests share its response until any post changes."""

    @wraps(view)
    def show(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        return share_with_guests(request, view(request, *args, **kwargs), *LIST_GROUPS)

    return show


def count_view(scope: Scope, article_id: bytes) -> None:
    """Count a hit on a post's page as its view would. Call it in the event loop, which it does not block."""
    address, _ = scope["client"] or ("", 0)
    view = hash((article_id, address, *[header for header in scope["headers"] if header[0] in _VIEWER_HEADERS]))
    if view in _recent_views or not article_id.isdigit():
        return
    _recent_views[view] = None
    request = HttpRequest()
    request.META = environ_of(scope, b"")
    request.user = AnonymousUser()
    readers.reads(request, int(article_id))


def follow_names() -> None:
    """Clear this process's cache of names when another process changes a person, so that no new entry has the old name."""
    follower.watch(cache_invalidation.GROUP, forget_names)
