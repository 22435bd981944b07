"""Counts, times and traces requests by their route. Paths are never used: they are unbounded, and may hold a name or a token."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from http import HTTPMethod, HTTPStatus
from typing import TYPE_CHECKING

from django.core.exceptions import MiddlewareNotUsed
from django.http import HttpRequest, HttpResponse

from servicekit.telemetry import metrics, tracing

if TYPE_CHECKING:
    from opentelemetry.trace import Span

_PROBES = frozenset({"/livez", "/readyz"})
NO_ROUTE = "unmatched"


def known_method(method: str | None) -> str:
    return method if method is not None and method in HTTPMethod.__members__ else "_OTHER"


def count_request(method: str | None, status: int, route: str = NO_ROUTE) -> None:
    """Count a response. A server calls this itself when it refuses a request before Django has seen it."""
    metrics.count("board_http_requests_total", known_method(method), route, str(status))


def server_span(request: HttpRequest) -> "AbstractContextManager[Span | None]":
    """Run a block in the request's span, which continues the caller's trace."""
    method = known_method(request.method)
    return tracing.span(method, "SERVER", {"http.request.method": method}, request.META.get("HTTP_TRACEPARENT"))


def record(request: HttpRequest, route: str, status: int, started: float, span: "Span | None") -> None:
    """Add a response to the metrics, and to the request's span. `started` is a value of `time.monotonic`."""
    method = known_method(request.method)
    if span is not None and tracing.tracer is not None:
        span.update_name(f"{method} {route}")
        span.set_attributes({"http.route": route, "http.response.status_code": status})
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            tracing.tracer.fail(span, str(status))
    count_request(method, status, route)
    metrics.observe("board_http_request_duration_seconds", method, route, seconds=time.monotonic() - started)


class TelemetryMiddleware:
    """Must come first, so that it sees the responses of all other middleware. It leaves out health checks."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        if metrics.recorder is None and tracing.tracer is None:
            raise MiddlewareNotUsed
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if request.path in _PROBES:
            return self._get_response(request)
        started = time.monotonic()
        with server_span(request) as span:
            response = self._get_response(request)
            route = f"/{request.resolver_match.route}" if request.resolver_match is not None else NO_ROUTE
            record(request, route, response.status_code, started, span)
        return response
