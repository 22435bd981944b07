"""Evaluates the conditions of every write (RFC 9110, 13), so that no view can ignore one by omission (ADR 0189).

The middleware reads the target with a GET of its own, with the caller's rights, and refuses the write if a condition is false.
That is not atomic. So a view that guards against lost updates declares `etags.IF_MATCH`, and evaluates that header itself under
its row's lock. A write without conditions costs nothing here.
"""

import io
import re
from collections.abc import Callable
from datetime import datetime
from http import HTTPStatus

from django.core.handlers.wsgi import WSGIRequest
from django.http import HttpRequest, HttpResponseBase, JsonResponse
from django.urls import Resolver404, resolve
from django.utils.http import parse_http_date_safe
from rest_framework.permissions import SAFE_METHODS

from servicekit.rest import etags, known_names, problems

_IF_MATCH, _IF_NONE_MATCH, _IF_UNMODIFIED_SINCE = "HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_UNMODIFIED_SINCE"
_CONDITIONS = frozenset({_IF_MATCH, _IF_NONE_MATCH, _IF_UNMODIFIED_SINCE})
_NOT_FOR_READING = ("HTTP_IF_", "HTTP_PREFER", "HTTP_TRANSFER_ENCODING", "CONTENT_")
_OBJECT_PATH = re.compile("/v1/[^/]+/[^/]+(?=/)")  # The start of /v1/articles/7/hidden, up to the id.
_ABSENT = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
_UNREADABLE = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS)


class ConditionsMiddleware:
    """Put it before the middleware that decides who may read, and before any that adds ETags."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if request.method in SAFE_METHODS or _CONDITIONS.isdisjoint(request.META):
            return self._get_response(request)
        conditions = _conditions_left_by_view(request)
        refusal = self._evaluate(request, conditions) if conditions else None
        return refusal if refusal is not None else self._get_response(request)

    def _evaluate(self, request: HttpRequest, conditions: dict[str, str]) -> HttpResponseBase | None:
        """Return the refusal, or None if all conditions hold."""
        current = self._read_target(request)
        if current.status_code in _ABSENT:
            return None if conditions.keys() == {_IF_NONE_MATCH} else current
        if current.status_code in _UNREADABLE or current.status_code >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return current
        etag = _etag_of(current)
        refusal = _evaluate_etags(conditions, etag)
        if refusal is None and _IF_UNMODIFIED_SINCE in conditions:
            refusal = _evaluate_date(conditions[_IF_UNMODIFIED_SINCE], current)
            if etag:  # The view then also refuses an edit that is committed between this reading and its lock.
                request.META[_IF_MATCH] = etags.ImpliedMatch(etag)
        return refusal

    def _read_target(self, request: HttpRequest) -> HttpResponseBase:
        """Read the request's own path. If that has no ETag, a route below an object takes the conditions of the object."""
        own = self._read(request, request.path_info, request.META.get("QUERY_STRING", ""))
        object_path = _OBJECT_PATH.match(request.path_info)
        lacks_etag = own.status_code in (HTTPStatus.OK, HTTPStatus.METHOD_NOT_ALLOWED) and not _etag_of(own)
        if lacks_etag and object_path is not None and _view_at(object_path[0]) is not None:
            return self._read(request, object_path[0], "")
        return own

    def _read(self, request: HttpRequest, path: str, query: str) -> HttpResponseBase:
        environ = {key: value for key, value in request.META.items() if not key.startswith(_NOT_FOR_READING)}
        wsgi_path = path.encode().decode("latin-1")
        environ |= {"REQUEST_METHOD": "GET", "PATH_INFO": wsgi_path, "QUERY_STRING": query, "wsgi.input": io.BytesIO()}
        response = self._get_response(WSGIRequest(environ))
        if response.streaming:
            response.close()  # Only its headers are needed, and it may hold an open file.
        return response


def _conditions_left_by_view(request: HttpRequest) -> dict[str, str]:
    """Return the conditions that apply to the request, and that its view does not evaluate."""
    view = _view_at(request.path_info)
    if view is None or _lacks_method(view, str(request.method).lower()):
        return {}  # A 404 or 405 takes precedence (RFC 9110, 13.2.1).
    conditions = {key: request.META[key] for key in _CONDITIONS if key in request.META}
    if _IF_MATCH in conditions:
        conditions.pop(_IF_UNMODIFIED_SINCE, None)  # The more exact condition replaces it (RFC 9110, 13.1.4).
        operation = known_names.operation_of(view, request.method)
        if operation is not None and operation.takes_if_match:
            del conditions[_IF_MATCH]
    return conditions


def _lacks_method(view: Callable[..., HttpResponseBase], method: str) -> bool:
    """Return whether the view will answer 405. Of a plain function, that is not known."""
    if actions := getattr(view, "actions", None):  # A ViewSet.
        return method not in actions
    view_class = getattr(view, "view_class", None)
    return view_class is not None and not (method in view_class.http_method_names and hasattr(view_class, method))


def _view_at(path: str) -> Callable[..., HttpResponseBase] | None:
    try:
        return resolve(path).func
    except Resolver404:
        return None


def _etag_of(response: HttpResponseBase) -> str:
    """Return the target's ETag, or "". Django's middleware tags errors too, such as that of a route without GET."""
    return response.get("ETag", "") if response.status_code == HTTPStatus.OK else ""


def _evaluate_etags(conditions: dict[str, str], etag: str) -> HttpResponseBase | None:
    if _IF_MATCH in conditions and not etags.names_version(conditions[_IF_MATCH], etag):
        if not etag:
            return _failed("this route has no ETag, so If-Match cannot hold; leave it out")
        return _failed("If-Match has no ETag of the current state; GET it again, and send that response's ETag")
    if _IF_NONE_MATCH in conditions and etags.names_response(conditions[_IF_NONE_MATCH], etag):
        return _failed("If-None-Match is * or has the current ETag; leave it out to change what exists")
    return None


def _evaluate_date(if_unmodified_since: str, current: HttpResponseBase) -> HttpResponseBase | None:
    since = parse_http_date_safe(if_unmodified_since)
    if since is None:
        return _invalid("If-Unmodified-Since must be a date such as Tue, 05 Jan 2027 04:00:00 GMT")
    modified_at = _modification_time(current)
    if modified_at is None:
        return _invalid("this route has no time of modification, so If-Unmodified-Since cannot be evaluated; leave it out")
    if modified_at > since:
        return _failed("it was modified after If-Unmodified-Since; read it again")
    return None


def _modification_time(response: HttpResponseBase) -> int | None:
    """Return the time of the last edit in whole seconds since 1970, which is the precision of HTTP's dates."""
    if "Last-Modified" in response:
        return parse_http_date_safe(response["Last-Modified"])
    body = getattr(response, "data", None)
    if not isinstance(body, dict) or "modified_at" not in body:
        return None
    time = body["modified_at"] or body.get("created_at")  # A comment that was never edited has null.
    return int(datetime.fromisoformat(time).timestamp()) if isinstance(time, str) else None


def _failed(title: str) -> JsonResponse:
    return _problem(HTTPStatus.PRECONDITION_FAILED, etags.PreconditionFailed.default_code, title)


def _invalid(title: str) -> JsonResponse:
    return _problem(HTTPStatus.BAD_REQUEST, "invalid", title)


def _problem(status: int, code: str, title: str) -> JsonResponse:
    return JsonResponse(problems.as_json(status, code, title), status=status, content_type=problems.CONTENT_TYPE)
