"""Lists as guests see them, kept while nothing changes: a thousand readers of one list cost little more than one.

Those who have a session see what they wrote themselves, and get a list of their own each time.
"""

import time
from collections.abc import Callable
from functools import wraps
from typing import Any

from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.utils.cache import patch_vary_headers
from django.utils.translation import get_language

from board_web.clients import board
from board_web.live.update_counter import heard
from board_web.site.current import current
from board_web.ui.context import choices_of
from board_web.ui.origin import origin_of

# For what changes without news: names, views, popular articles, and by how much a list is behind.
KEPT_SECONDS = 1.0
LISTS_MAX = 100
View = Callable[..., HttpResponse]


class KeptLists:
    """Those that were made since the latest news."""

    def __init__(self) -> None:
        self._news: int | None = None
        # What was asked for -> until when it is kept, and the page.
        self._lists: dict[Any, tuple[float, bytes]] = {}

    def find(self, key: Any, news: int) -> bytes | None:
        until, page = self._lists.get(key, (0.0, None))
        return page if news == self._news and time.monotonic() < until else None

    def keep(self, key: Any, news: int, page: bytes) -> None:
        if news != self._news or len(self._lists) >= LISTS_MAX:
            self._news, self._lists = news, {}
        self._lists[key] = time.monotonic() + KEPT_SECONDS, page


_kept = KeptLists()


def look_of(request: HttpRequest) -> tuple[Any, ...]:
    """Equal for guests who get the same page, as long as what it is about stays the same."""
    address = origin_of(request) + request.get_full_path()
    return address, get_language(), current.revision, board.boards.revision, *choices_of(request).items()


def kept_for_guests(view: View) -> View:
    """For a view with a list that depends on nothing but the address and the visitor's choices."""

    @wraps(view)
    def show(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        news = heard.mark
        if news is None or settings.SESSION_COOKIE_NAME in request.COOKIES:
            return view(request, *args, **kwargs)
        key = look_of(request)
        page = _kept.find(key, news)
        if page is None:
            made = view(request, *args, **kwargs)
            if made.status_code == 200:
                _kept.keep(key, news, made.content)
            return made
        response = HttpResponse(page)
        patch_vary_headers(response, ["Cookie"])
        return response

    return show
