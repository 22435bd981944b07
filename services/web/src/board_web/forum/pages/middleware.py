"""Middleware for the HTML pages: compression, security headers, and error pages for failures of other services."""

import copy
import gzip
import io
import secrets
from collections.abc import Callable
from http import HTTPStatus
from typing import cast

from django.conf import settings
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.middleware.gzip import GZipMiddleware, re_accepts_gzip
from django.middleware.http import ConditionalGetMiddleware
from django.utils.cache import patch_vary_headers
from django.utils.translation import override
from servicekit.rest.headers import FORMS
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import is_database_outage

from board_web.shared.clients.http import Refused
from board_web.shared.markup.picture_addresses import FILE_PREFIX
from board_web.shared.ui import errors
from board_web.shared.ui.content_security import POLICY
from board_web.shared.ui.signed_in import ask_to_log_in

FAST_GZIP_BYTES, FAST_GZIP_LEVEL = 64 << 10, 3  # Responses above this size get this compression level.
DEBUG_PAGE_MARK = b'<meta name="robots" content="NONE,NOARCHIVE">'  # Django's debug pages have it, and ours do not.


class TextGZipMiddleware(GZipMiddleware):
    """Compresses responses except files, which are mostly compressed already and need their length to show progress."""

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        is_compressed = response.get("Content-Type", "").startswith(("image/", "application/zip"))
        if is_compressed or request.path.startswith(FILE_PREFIX):
            return response
        is_long = isinstance(response, HttpResponse) and int(response.get("Content-Length", "0")) > FAST_GZIP_BYTES
        if is_long and "Content-Encoding" not in response and re_accepts_gzip.search(request.headers.get("Accept-Encoding", "")):
            return self._compress_fast(cast("HttpResponse", response))
        return super().process_response(request, response)

    def _compress_fast(self, response: HttpResponse) -> HttpResponse:
        """Django's compression level is fixed. On a long page a lower one takes a third of the time, for a tenth more bytes."""
        # As in Django, a file name of random length hides the exact size from a BREACH attack.
        name, compressed = "a" * secrets.randbelow(self.max_random_bytes), io.BytesIO()
        with gzip.GzipFile(name, "wb", FAST_GZIP_LEVEL, compressed, mtime=0) as file:
            file.write(response.content)
        response.content = compressed.getvalue()
        response["Content-Encoding"], response["Content-Length"] = "gzip", len(response.content)
        if response.get("ETag", "").startswith('"'):
            response["ETag"] = f"W/{response['ETag']}"
        patch_vary_headers(response, ["Accept-Encoding"])
        return response


class PagesMiddleware:
    """Sets the content security policy, and turns errors of other services and of the database into error pages.

    It also gives HEAD the same ETag and the same 304 as GET.
    """

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._conditional_get = ConditionalGetMiddleware(get_response)

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        response = self._respond(request)
        if request.method != "HEAD":
            return response
        # Django's middleware skips HEAD, because it expects the body to be gone. Here only the server drops the body.
        as_get = copy.copy(request)
        as_get.method = "GET"
        return self._conditional_get.process_response(as_get, response)

    def _respond(self, request: HttpRequest) -> HttpResponse:
        if request.path.startswith(errors.API):
            # The REST API always responds in English: programs use the codes, and logs are easier to read in one language.
            with override("en"):
                return self._get_response(request)
        has_body = request.method == "POST" and request.META.get("CONTENT_LENGTH", "") not in ("", "0")
        response = errors.no_form(request) if has_body and request.content_type not in FORMS else self._get_response(request)
        if not _is_debug_page(response):  # It has inline styles and scripts.
            response["Content-Security-Policy"] = POLICY
        return response

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        """Render an error page for a view's exception. The REST API handles its own errors."""
        if isinstance(exception, Refused):
            # A service can learn before this process that the site is now for members.
            log_in = ask_to_log_in(request) if exception.status == HTTPStatus.UNAUTHORIZED else None
            return log_in or errors.refused(request, exception)
        if isinstance(exception, Unavailable) or is_database_outage(exception):
            return errors.unavailable(request)
        return None


def _is_debug_page(response: HttpResponse) -> bool:
    if not settings.DEBUG or response.streaming:
        return False
    return response.status_code >= HTTPStatus.BAD_REQUEST and DEBUG_PAGE_MARK in response.content
