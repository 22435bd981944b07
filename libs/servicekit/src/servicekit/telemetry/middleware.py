"""Counts, times and traces requests by their route. Paths are never used: they are unbounded, and may hold a name or a token."""

import time
from collections.abc import Callable
from http import HTTPMethod, HTTPStatus

from django.core.exceptions import MiddlewareNotUsed
from django.http import HttpRequest, HttpResponse

from servicekit.telemetry import metrics, tracing

_PROBES = frozenset({"/livez", "/readyz"})
NO_ROUTE = "unmatched"


def _known(method: str | None) -> str:
    return method if method is not None and method in HTTPMethod.__members__ else "_OTHER"


def count_request(method: str | None, status: int, route: str = NO_ROUTE) -> None:
    """Count a response. A server calls this itself when it refuses a request before Django has seen it."""
    metrics.count("board_http_requests_total", _known(method), route, str(status))


class TelemetryMiddleware:
    """Must come first, so that it sees the responses of all other middleware. It leaves out health checks."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        if metrics.recorder is None and tracing.tracer is None:
            raise MiddlewareNotUsed
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if request.path in _PROBES:
            return self._get_response(request)
        method, started = _known(request.method), time.monotonic()
        with tracing.span(method, "SERVER", {"http.request.method": method}, request.META.get("HTTP_TRACEPARENT")) as span:
            response = self._get_response(request)
            route = f"/{request.resolver_match.route}" if request.resolver_match is not None else NO_ROUTE
            if span is not None and tracing.tracer is not None:
                span.update_name(f"{method} {route}")
                span.set_attributes({"http.route": route, "http.response.status_code": response.status_code})
                if response.status_code >= HTTPStatus.INTERNAL_SERVER_ERROR:
                    tracing.tracer.fail(span, str(response.status_code))
        count_request(method, response.status_code, route)
        metrics.observe("board_http_request_duration_seconds", method, route, seconds=time.monotonic() - started)
        return response
