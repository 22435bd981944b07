"""The correlation id of a request, which comes from the caller or is generated, and appears in every log line and event."""

import logging
import re
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from django.http import HttpRequest, HttpResponse

log = logging.getLogger(__name__)
HEADER = "X-Correlation-Id"
_META_KEY = "HTTP_X_CORRELATION_ID"  # The header in `request.META`. The first use of `request.headers` would copy all headers.
# Allowed ids; any other is replaced, so that callers cannot write into our logs.
_VALID_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")
_READ_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})  # Requests that change nothing are many; they are logged at DEBUG level.
_PARAMETER = re.compile(r"<(?:\w+:)?(\w+)>")  # A parameter in a Django route, such as <id:article_id>.
_current: ContextVar[str | None] = ContextVar("correlation_id", default=None)


def current_id() -> str | None:
    """Return the id of the request or event that is being handled, or None if there is none."""
    return _current.get()


def require_id() -> str:
    """Return the id of the request or event that is being handled, or a new id if there is none."""
    return _current.get() or str(uuid.uuid4())


def valid_or_new_id(given: str) -> str:
    """Return the id that a caller has sent, or a new one if that is empty or not allowed."""
    return given if _VALID_ID.fullmatch(given) else str(uuid.uuid4())


@contextmanager
def correlated(correlation_id: str) -> Iterator[None]:
    token = _current.set(correlation_id)
    try:
        yield
    finally:
        _current.reset(token)


def logged_path(request: HttpRequest) -> str:
    """Return the request's path for the log. Only numeric parameters are filled in, since others may be names or secrets."""
    match = request.resolver_match
    if match is None:
        return "/<unknown>"
    ids = {name: str(value) for name, value in match.kwargs.items() if isinstance(value, int)}
    return "/" + _PARAMETER.sub(lambda found: ids.get(found[1], f"<{found[1]}>"), match.route)


class CorrelationMiddleware:
    """Takes the id from the request, or generates one, and returns it in the response; logs request and status."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        correlation_id = valid_or_new_id(request.META.get(_META_KEY, ""))
        started = time.monotonic()
        with correlated(correlation_id):
            response = self._get_response(request)
            level = logging.DEBUG if request.method in _READ_METHODS else logging.INFO
            if log.isEnabledFor(level):
                path, took_ms = logged_path(request), (time.monotonic() - started) * 1000
                log.log(level, "%s %s answered %d in %.1f ms", request.method, path, response.status_code, took_ms)
        response[HEADER] = correlation_id
        return response
