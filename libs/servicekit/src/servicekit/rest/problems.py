"""Turns every error of a REST API into a problem+json response (RFC 9457), with a title, status, code and any invalid fields.

Titles and problems are English sentences for people who read logs; programs and translations use the codes.
"""

import logging
import math
from itertools import islice
from typing import Any

from django.conf import settings
from django.core.exceptions import DisallowedHost, PermissionDenied, RequestDataTooBig, SuspiciousOperation, TooManyFieldsSent
from django.http import Http404, HttpRequest, JsonResponse
from rest_framework import exceptions, status
from rest_framework.request import Request
from rest_framework.response import Response

from servicekit.db.pooled import PoolExhausted
from servicekit.runtime.outages import is_database_outage

log = logging.getLogger(__name__)
CONTENT_TYPE = "application/problem+json"
RETRY_AFTER_SECONDS = 1
OVERLOADED = "the server is overloaded and has not handled the request, please try again"
IDEMPOTENCY_HEADER = "Idempotency-Key"
ERRORS_MAX = 20  # A response lists this many invalid fields at most.
TEXT_MAX = 500  # The length limit of a message, which may quote the request.


class Unavailable(Exception):
    """A dependency of this service does not answer; the caller may retry."""


class NotFound(Exception):
    """The requested object does not exist; the text names it."""


class BadInput(Exception):
    """A field of the request violates the OpenAPI document. `answer` is the response's status, code and title."""

    answer: tuple[int, str, str] = status.HTTP_400_BAD_REQUEST, "invalid", "the request is not valid"

    def __init__(self, field: str, problem: str, code: str = "invalid") -> None:
        super().__init__(f"{field}: {problem}")
        self.field = field
        self.problem = problem
        self.code = code


class FieldConflict(BadInput):
    """A field is valid by the document, but conflicts with existing data: a name is taken, or a referenced object is missing."""

    answer = status.HTTP_409_CONFLICT, "conflict", "the request conflicts with existing data"


class FieldForbidden(BadInput):
    """A field is valid by the document, but a rule forbids its value."""

    answer = status.HTTP_403_FORBIDDEN, "permission_denied", "the request is not allowed"


class Conflict(Exception):
    """The request was valid for a state that has changed since. `members` become extra fields of the response."""

    def __init__(self, title: str, **members: Any) -> None:
        super().__init__(title)
        self.members = members


# The status and code for each exception whose own message becomes the response's title.
_REFUSALS: dict[type[Exception], tuple[int, str]] = {
    NotFound: (status.HTTP_404_NOT_FOUND, "not_found"),
    Http404: (status.HTTP_404_NOT_FOUND, "not_found"),
    PermissionDenied: (status.HTTP_403_FORBIDDEN, "permission_denied"),
    Conflict: (status.HTTP_409_CONFLICT, "conflict"),
    RequestDataTooBig: (status.HTTP_413_REQUEST_ENTITY_TOO_LARGE, "too_large"),
    SuspiciousOperation: (status.HTTP_400_BAD_REQUEST, "invalid"),
}


def handle(error: Exception, context: dict[str, Any]) -> Response | None:
    """DRF's exception handler."""
    errors = _input_errors(error)
    if errors is not None:
        errors = [{name: _short(text) for name, text in field_error.items()} for field_error in errors]
        return _problem(*getattr(error, "answer", BadInput.answer), errors=errors)
    refusal = next((_REFUSALS[kind] for kind in type(error).__mro__ if kind in _REFUSALS), None)
    if refusal is not None:
        return _problem(*refusal, what_is_allowed(error) or str(error) or refusal[1], **getattr(error, "members", {}))
    if isinstance(error, Unavailable) or is_database_outage(error):
        log.warning("answered 503: %s", error)
        return _unavailable(context["request"], error)
    if isinstance(error, exceptions.APIException):
        return _from_framework(error)
    if settings.DEBUG and wants_debug_page(context["request"]):
        return None  # Django then logs the error, and shows its debug page.
    log.exception("answered 500")
    return _problem(status.HTTP_500_INTERNAL_SERVER_ERROR, "error", "something went wrong here; the log has the correlation id")


def wants_debug_page(request: HttpRequest | Request) -> bool:
    """Return whether a browser has opened the address. Programs get the same responses in debug mode as without it."""
    return "text/html" in request.headers.get("Accept", "")


def what_is_allowed(error: Exception) -> str | None:
    """Return a message with the limit that a request has exceeded, since Django's own message only names a setting."""
    if isinstance(error, RequestDataTooBig):
        return f"the body of a request may have {settings.DATA_UPLOAD_MAX_MEMORY_SIZE} bytes"
    if isinstance(error, TooManyFieldsSent):
        return f"a request may have {settings.DATA_UPLOAD_MAX_NUMBER_FIELDS} parameters"
    return None


def _unavailable(request: Request, error: Exception) -> Response:
    """Return 503. A POST may have taken effect already, so it is safe to retry only with an idempotency key."""
    is_safe = request.method != "POST" or IDEMPOTENCY_HEADER in request.headers
    caution = f"not available right now; without {IDEMPOTENCY_HEADER}, check whether it took effect before you send it again"
    title = "not available right now, please try again" if is_safe else caution
    response = _problem(status.HTTP_503_SERVICE_UNAVAILABLE, "unavailable", title)
    if is_safe or isinstance(error, PoolExhausted):
        response["Retry-After"] = str(RETRY_AFTER_SECONDS)
    return response


def _from_framework(error: exceptions.APIException) -> Response:
    """Convert DRF's own errors: a wrong method or content type, a missing or invalid token, or too many requests."""
    hint = " Send Content-Type: application/json." if isinstance(error, exceptions.UnsupportedMediaType) else ""
    response = _problem(error.status_code, str(error.get_codes()), f"{error.detail}{hint}")
    if (scheme := getattr(error, "auth_header", None)) is not None:
        response["WWW-Authenticate"] = scheme
    if (seconds := getattr(error, "wait", None)) is not None:
        response["Retry-After"] = str(math.ceil(seconds))
    return response


def _input_errors(error: Exception) -> list[dict[str, str]] | None:
    """Return the invalid fields with their problems, or None if the error is not about the input."""
    if isinstance(error, exceptions.ValidationError):
        return list(islice(_errors("", error.detail), ERRORS_MAX))
    if isinstance(error, BadInput):
        return [{"field": error.field, "problem": error.problem, "code": error.code}]
    if isinstance(error, exceptions.ParseError):
        return [{"field": "body", "problem": str(error.detail), "code": "parse_error"}]
    if isinstance(error, RecursionError):
        return [{"field": "body", "problem": "nested too deeply", "code": "parse_error"}]
    return None


def _short(text: str) -> str:
    """Cut the middle out of a long message. That is where it quotes the request, between the words that explain it."""
    return text if len(text) <= TEXT_MAX else f"{text[: TEXT_MAX // 2]}…{text[-TEXT_MAX // 2 :]}"


def as_json(number: int, code: str, title: str) -> dict[str, Any]:
    """Return the members that every problem has."""
    return {"type": "about:blank", "title": _short(title), "status": number, "code": code}


def _problem(number: int, code: str, title: str, **members: Any) -> Response:
    return Response(as_json(number, code, title) | members, status=number, content_type=CONTENT_TYPE)


def _errors(prefix: str, detail: Any) -> Any:
    """Yield every leaf of DRF's nested errors, with the path to its field."""
    if isinstance(detail, dict):
        for name, inner in detail.items():
            path = [part for part in (prefix, str(name)) if part and part != "non_field_errors"]
            yield from _errors(".".join(path), inner)
    elif isinstance(detail, list):
        for inner in detail:
            yield from _errors(prefix, inner)
    else:
        yield {"field": prefix or "body", "problem": str(detail), "code": detail.code}


def _plain(number: int, code: str, title: str) -> JsonResponse:
    return JsonResponse(as_json(number, code, title), status=number, content_type=CONTENT_TYPE)


def bad_request(request: HttpRequest, exception: Exception) -> JsonResponse:
    """Django's handler400: bad requests that never reach a view."""
    if isinstance(exception, DisallowedHost):
        return _plain(400, "invalid", "the Host header's name is not allowed; set BOARD_PUBLIC_URL, or add it to ALLOWED_HOSTS")
    return _plain(400, "invalid", "the request is not valid")


def not_found(request: HttpRequest, exception: Exception) -> JsonResponse:
    """Django's handler404: no route has this path. The title must not read as if an object were missing."""
    from servicekit.rest import public_routes  # noqa: PLC0415 - only a wrong path needs it

    suggestion = public_routes.suggest(request.path)
    advice = f"did you mean {suggestion}?" if suggestion else "the OpenAPI document lists the routes"
    return _plain(404, "not_found", f"there is no route {request.path}; {advice}")


def server_error(request: HttpRequest) -> JsonResponse:
    """Django's handler500."""
    return _plain(500, "error", "something went wrong here; the log has the correlation id")
