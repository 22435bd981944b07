"""What every response of the pages has in common, and what happens when another service refuses or is down."""

import gzip
import io
import secrets
from collections.abc import Callable
from typing import cast

from django.db import InterfaceError, OperationalError
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.middleware.gzip import GZipMiddleware, re_accepts_gzip
from django.utils.cache import patch_vary_headers
from django.utils.translation import override
from servicekit.rest.headers import FORMS
from servicekit.rest.problems import Unavailable

from board_web.clients.http import Refused
from board_web.markup.picture_addresses import FILE_PREFIX
from board_web.ui import errors

FAST_GZIP_BYTES, FAST_GZIP_LEVEL = 64 << 10, 3
# The icons are data URLs in the stylesheet.
POLICY = (
    "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'"
)


class TextGZipMiddleware(GZipMiddleware):
    """Pictures and most attachments are compressed already, and a download needs its length to show progress."""

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        is_upload = response.get("Content-Type", "").startswith("image/") or request.path.startswith(FILE_PREFIX)
        if is_upload:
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
    """The content security policy, and errors as pages."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if request.path.startswith(errors.API):
            # Programs go by codes, and people who read their logs by one language.
            with override("en"):
                return self._get_response(request)
        has_body = request.method == "POST" and request.META.get("CONTENT_LENGTH", "") not in ("", "0")
        response = errors.no_form(request) if has_body and request.content_type not in FORMS else self._get_response(request)
        response["Content-Security-Policy"] = POLICY
        # A page cached by the browser is asked for again; when nothing has changed the response is short.
        response.headers.setdefault("Cache-Control", "private, no-cache")
        return response

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        """Of views; the REST API answers its errors itself."""
        if isinstance(exception, Refused):
            return errors.refused(request, exception)
        if isinstance(exception, Unavailable | OperationalError | InterfaceError):
            return errors.unavailable(request)
        return None
