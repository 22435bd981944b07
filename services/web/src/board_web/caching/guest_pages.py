"""Lets web's own views put their responses to guests into the cache (ADR 0203).

Visitors with a session or a token get responses of their own: those have their marks and their latest writes, and web checks
their account in its database.
"""

from collections.abc import Callable
from functools import wraps
from typing import Any, TypeVar

from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.utils.translation import get_language
from servicekit.rest.caching import cacheable
from servicekit.rest.serving.asgi import Scope, environ_of
from servicekit.runtime import change_feed

from board_web.clients import board, reader
from board_web.counting.reading import readers
from board_web.site.current import current
from board_web.ui.context import choices_of
from board_web.ui.origin import origin_of

VIEW_OF = "Gateway-Cache-View-Of"  # A directive with the id of the post whose view each hit counts.
LIST_GROUPS = (change_feed.of_projection("read_view"), change_feed.of_projection("popular"), change_feed.of_publisher("article"))
View = Callable[..., HttpResponse]
ResponseT = TypeVar("ResponseT", bound=HttpResponseBase)


def is_guest(request: HttpRequest) -> bool:
    return settings.SESSION_COOKIE_NAME not in request.COOKIES and "HTTP_AUTHORIZATION" not in request.META


def share_with_guests(request: HttpRequest, response: ResponseT, *groups: str, view_of: int | None = None) -> ResponseT:
    """Make a guest's response cacheable. It must depend only on the URL, the language and the display preferences.

    `view_of` is the id of a post, of which each hit counts a view.
    """
    if not is_guest(request):
        return response
    if view_of is not None:
        response[VIEW_OF] = str(view_of)
    return cacheable(response, *groups, is_personal=False)


def cached_for_guests(view: View) -> View:
    """Decorate a view that lists posts, so that guests share its response until any post changes."""

    @wraps(view)
    def show(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        return share_with_guests(request, view(request, *args, **kwargs), *LIST_GROUPS)

    return show


def count_view(scope: Scope, article_id: int) -> None:
    """Count a hit on a post's page as its view would. This does not block."""
    request = HttpRequest()
    request.META = environ_of(scope, b"")
    request.user = AnonymousUser()
    readers.reads(request, article_id)


def cache_key(request: HttpRequest) -> tuple[Any, ...]:
    """Return a key that is equal for guests who get the same page, as long as the posts on it stay the same."""
    address = origin_of(request) + request.get_full_path()
    revisions = current.revision, board.boards.revision, reader.scope().cache_key  # Site settings, boards, permissions.
    return address, get_language(), revisions, *choices_of(request).items()  # The choices are preference cookies.
