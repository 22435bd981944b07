"""Lets pages of other origins call the public REST API (CORS), with tokens and never with cookies (ADR 0161).

django-cors-headers implements the protocol. This module decides which paths and which origins it applies to.
"""

import logging
import os
import re
import time
from collections.abc import Callable
from http import HTTPStatus
from urllib.parse import SplitResult

from corsheaders import middleware
from django.conf import settings
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.urls import is_valid_path
from django.utils.cache import patch_vary_headers

from servicekit.config import board_mode, cors_origins
from servicekit.rest.problems import Unavailable

log = logging.getLogger(__name__)
MODE_CACHED_SECONDS = 5.0
MODE_TIMEOUT_SECONDS = 2.0


class CorsMiddleware(middleware.CorsMiddleware):
    """Allows the named origins, and on a learner's local board also loopback origins. Internal routes allow none."""

    async_capable = False

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        super().__init__(get_response)
        self._api_paths = re.compile(settings.CORS_URLS_REGEX)

    def is_enabled(self, request: HttpRequest) -> bool:
        path = request.path_info
        return "HTTP_ORIGIN" in request.META and self._api_paths.match(path) is not None and not self.is_internal(path)

    def origin_found_in_white_lists(self, origin: str, url: SplitResult) -> bool:
        if super().origin_found_in_white_lists(origin, url):
            return True
        return bool(settings.CORS_ALLOWS_LOOPBACK and cors_origins.LOOPBACK.fullmatch(origin)) and not self.is_club()

    def add_response_headers(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        if self._api_paths.match(request.path_info) is None:
            return response
        # A response to a request without an origin needs this too, or a browser could use it from its cache for one with.
        patch_vary_headers(response, ["origin"])
        if is_error_page(response.status_code, response.get("Content-Type", "")):
            return response
        return super().add_response_headers(request, response)

    def is_internal(self, path: str) -> bool:
        """Return whether the path leads to a route that the service does not publish."""
        from servicekit.rest import public_routes  # noqa: PLC0415 - most boards never get a request from another origin

        return not public_routes.is_public(path) and bool(is_valid_path(path))

    def is_club(self) -> bool:
        """Return whether staff have made the board a club's. BOARD_MODE overrides their choice."""
        return board_mode.read() != board_mode.LEARNER and _stored_mode.is_club()

    @classmethod
    def headers_for(cls, method: str, path: str, origin: str | None) -> list[tuple[str, str]]:
        """Return the CORS headers for a response that a server sends without Django."""
        if origin is None or not hasattr(settings, "CORS_ALLOWS_LOOPBACK"):  # A project may have settings of its own.
            return []
        request = HttpRequest()
        request.method = method
        request.path_info = path
        request.META["HTTP_ORIGIN"] = origin
        response = HttpResponse()
        del response["Content-Type"]
        cls(lambda _: response).add_response_headers(request, response)
        return list(response.items())


def is_error_page(status: int, content_type: str) -> bool:
    """Return whether a response may be Django's debug page, which no other origin may read.

    That is any error in HTML. In debug mode it is also one in plain text, which Django sends to clients that do not accept HTML.
    """
    page_types = ("text/html", "text/plain") if settings.DEBUG else ("text/html",)
    return status >= HTTPStatus.BAD_REQUEST and content_type.startswith(page_types)


class _StoredMode:
    """A cache of the mode that staff have chosen, which only the web service stores. It stays valid while that is down."""

    def __init__(self) -> None:
        self._is_club = True  # Nothing is allowed on a guess.
        self._cached_until = 0.0

    def is_club(self) -> bool:
        if time.monotonic() >= self._cached_until:
            self._refresh()
            self._cached_until = time.monotonic() + MODE_CACHED_SECONDS
        return self._is_club

    def _refresh(self) -> None:
        from servicekit.rest.neighbours import Neighbours  # noqa: PLC0415 - not every service needs an HTTP client

        try:
            site = Neighbours(1, MODE_TIMEOUT_SECONDS).get(f"{os.environ.get('WEB_URL', '')}/v1/site")
        except Unavailable as error:
            log.warning("web does not say whether loopback origins are allowed: %s", error)
            return
        self._is_club = site is None or site.get("is_club", True)


_stored_mode = _StoredMode()
