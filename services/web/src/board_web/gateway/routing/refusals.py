"""The problem responses that the gateway gives in place of a service."""

import json
import logging
from http import HTTPStatus

from django.core.exceptions import RequestDataTooBig
from django.http import HttpRequest
from servicekit import correlation
from servicekit.rest import problems

from board_web.base.services_off import ServiceOff
from board_web.gateway.routing.connection import Response

log = logging.getLogger(__name__)


def not_published(service_name: str) -> Response:
    title = f"this path is not published; routes in services/{service_name}/pyproject.toml lists those that are"
    return problem(HTTPStatus.NOT_FOUND, "not_found", title)


def service_off(service_name: str) -> Response:
    refusal = ServiceOff(service_name)
    return problem(refusal.status_code, refusal.default_code, str(refusal))


def too_large() -> Response:
    title = problems.what_is_allowed(RequestDataTooBig()) or ""
    return problem(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "too_large", title)


def busy() -> Response:
    return problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", problems.OVERLOADED, may_retry=True)


def no_response(request: HttpRequest, status: HTTPStatus, cause: str) -> Response:
    """The service may have handled the request, so a POST is safe to repeat only with an idempotency key."""
    log.warning("answered %d: %s", status, cause)
    if request.method == "POST" and problems.IDEMPOTENCY_HEADER not in request.headers:
        advice = f"without {problems.IDEMPOTENCY_HEADER}, check whether the request took effect before you send it again"
        return problem(status, "unavailable", f"{cause}; {advice}")
    return problem(status, "unavailable", f"{cause}; try again later", may_retry=True)


def problem(status: HTTPStatus, code: str, title: str, *, may_retry: bool = False) -> Response:
    body = json.dumps(problems.as_json(status, code, title)).encode()
    headers = [
        ("content-type", problems.CONTENT_TYPE),
        ("content-length", str(len(body))),
        ("cache-control", "no-store"),
        ("connection", "close"),  # The request's body may be unread, and a refused client must not keep a connection.
        (correlation.HEADER.lower(), correlation.require_id()),
    ]
    if may_retry:
        headers.append(("retry-after", str(problems.RETRY_AFTER_SECONDS)))
    return Response(status.value, headers, body)
