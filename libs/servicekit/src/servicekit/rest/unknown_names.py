"""Reports the query parameters and body fields of a request that its route does not declare (ADR 0161).

They are ignored, and listed in a response header. With `Prefer: handling=strict` (RFC 7240), the request is refused instead,
before its view runs. A field that the body's serializer lists in `refused_fields`, with the problem to report, is always refused.
"""

import io
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass
from http import HTTPStatus
from itertools import chain
from typing import Any
from urllib.parse import quote, unquote_plus

from django.core.exceptions import RequestDataTooBig
from django.http import HttpRequest, HttpResponseBase, JsonResponse
from django.utils.cache import patch_vary_headers
from rest_framework.exceptions import ParseError, ValidationError
from rest_framework.request import Request
from rest_framework.serializers import BaseSerializer, Serializer
from rest_framework.utils.mediatypes import media_type_matches

from servicekit.rest import known_names, parsing, problems

HEADER = "X-Unknown-Names"
STRICT = "handling=strict"
NAMES_MAX = 20
NAME_LENGTH_MAX = 64
HEADER_LENGTH_MAX = 1000  # By default, nginx has 4 kB for all headers of a response.
_FOUND = "servicekit.unknown_names"  # The key under which `request.META` has the request's unknown names.
_LIST_ELEMENT = re.compile(
    r"""(?: [^,"]                  # Anything up to the next comma,
          | " (?:[^"\\]|\\.)* "?   # unless that is inside a quoted string.
        )+""",
    re.VERBOSE,
)


@dataclass(frozen=True)
class Unknown:
    kind: str  # "parameter" or "field".
    name: str
    known: Collection[str]  # The names that are allowed in its place.
    prefix: str = ""  # The path of a nested field's parent, such as "poll.".

    @property
    def path(self) -> str:
        """The whole name, shortened, and without the unpaired surrogates that JSON allows and UTF-8 does not."""
        shortened = (self.prefix + self.name)[:NAME_LENGTH_MAX]
        return shortened.encode("utf-8", "replace").decode() or '""'

    def problem(self) -> str:
        import difflib  # noqa: PLC0415 - only a refusal needs it

        if similar := difflib.get_close_matches(self.name[:NAME_LENGTH_MAX].lower(), self.known, n=1):
            return f"unknown {self.kind}; did you mean {self.prefix}{similar[0]}?"
        if self.known:
            return f"unknown {self.kind}; use one of {', '.join(sorted(self.known))}"
        return f"unknown {self.kind}; this route takes none"


class UnknownNamesMiddleware:
    """Checks the query and the JSON body of every request to a view of the REST framework."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        response = self._get_response(request)
        found = request.META.get(_FOUND)
        if found is None:
            return response
        is_strict = prefers_strict(request.META.get("HTTP_PREFER", ""))
        if found:
            response[HEADER] = _header_value(found)
        if is_strict:
            response["Preference-Applied"] = STRICT
        if found or is_strict:
            patch_vary_headers(response, ["Prefer"])
        return response

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *arguments: Any) -> HttpResponseBase | None:
        operation = known_names.operation_of(view, request.method) if hasattr(view, "cls") else None
        if operation is None:
            return None
        body = _json_body(request) if operation.body is not None else None
        try:
            _check_refused_fields(body, operation.body)
            _record(request, chain(_in_query(request, operation), _in_value(body, operation.body)))
        except ValidationError as error:
            problem = problems.handle(error, {"request": request})
            assert problem is not None
            return JsonResponse(problem.data, status=HTTPStatus.BAD_REQUEST, content_type=problems.CONTENT_TYPE)
        return None


def check_form(request: Request, serializer: type[Serializer[Any]]) -> None:
    """Check the fields of a multipart form, which only its view parses. Raises ValidationError to refuse the request."""
    _record(request, _in_value(dict.fromkeys(request.data), serializer()))


def prefers_strict(header: str) -> bool:
    """Return whether a Prefer header asks for strict handling. Only the first `handling` counts (RFC 7240, section 2)."""
    for preference in _LIST_ELEMENT.findall(header):
        without_parameters = preference.partition(";")[0]
        name, _, value = without_parameters.partition("=")
        if name.strip().lower() == "handling":
            return value.strip().lower() in ("strict", '"strict"')
    return False


def _record(request: HttpRequest | Request, names: Iterable[Unknown]) -> None:
    """Keep the names for the response's header. Raises ValidationError if there are any, and the client prefers that."""
    found: dict[str, Unknown] = request.META.setdefault(_FOUND, {})
    for unknown in names:
        if len(found) == NAMES_MAX:
            break
        found.setdefault(unknown.path, unknown)
    if found and prefers_strict(request.META.get("HTTP_PREFER", "")):
        raise ValidationError({path: unknown.problem() for path, unknown in found.items()}, "unknown")


def _json_body(request: HttpRequest) -> Any:
    """Return the parsed body, or None if it is not valid JSON. The view reports that, if it needs the body."""
    if not media_type_matches(known_names.JSON, request.content_type or ""):  # The view also parses `*/*` as JSON.
        return None
    try:
        return parsing.StrictJsonParser().parse(io.BytesIO(request.body))
    except (ParseError, problems.BadInput, RecursionError, RequestDataTooBig):
        return None


def _check_refused_fields(body: Any, serializer: BaseSerializer[Any] | None) -> None:
    for name, problem in getattr(serializer, "refused_fields", {}).items():
        if isinstance(body, dict) and name in body:
            raise ValidationError({name: problem}, "unknown")


def _in_query(request: HttpRequest, operation: known_names.Operation) -> Iterator[Unknown]:
    # `request.GET` would also decode the values, for which views have a cache.
    for pair in request.META.get("QUERY_STRING", "").split("&"):
        name = unquote_plus(pair.partition("=")[0])
        if pair and name not in operation.parameters:
            yield Unknown("parameter", name, operation.parameters)


def _in_value(value: Any, field: Any, prefix: str = "") -> Iterator[Unknown]:
    """Compare a JSON value with the serializer or field that reads it. A wrong type or length is left to validation."""
    if isinstance(field, Serializer):
        if isinstance(value, dict):
            yield from _in_object(value, field, prefix)
    elif hasattr(field, "child") and isinstance(value, list | dict):  # A list, or a dictionary with free keys.
        if len(value) > (getattr(field, "max_length", None) or len(value)):
            return
        items = value.items() if isinstance(value, dict) else enumerate(value)
        for key, item in items:
            if item and isinstance(item, list | dict):
                yield from _in_value(item, field.child, f"{prefix}{key}.")


def _in_object(value: dict[str, Any], serializer: Serializer[Any], prefix: str) -> Iterator[Unknown]:
    fields = {name: field for name, field in serializer.fields.items() if not field.read_only}
    for name, inner in value.items():
        if name in fields:
            yield from _in_value(inner, fields[name], f"{prefix}{name}.")
        else:
            yield Unknown("field", name, fields.keys(), prefix)


def _header_value(paths: Iterable[str]) -> str:
    """Join as many names as fit. They are the client's text, so they are percent-encoded."""
    names = [quote(path, safe="") for path in paths]
    while len(", ".join(names)) > HEADER_LENGTH_MAX:
        names.pop()
    return ", ".join(names)


def describe(result: dict[str, Any], generator: Any, request: Any, public: bool) -> dict[str, Any]:
    """Add both headers to every operation of an OpenAPI document. This is a postprocessing hook of drf-spectacular."""
    for operations in result["paths"].values():
        for operation in operations.values():
            parameters = operation.setdefault("parameters", [])
            if not any(parameter.get("name") == "Prefer" for parameter in parameters):
                effect = f"With `{STRICT}`, an unknown parameter or field gets a 400 that suggests the right name."
                parameters.append({"in": "header", "name": "Prefer", "schema": {"type": "string"}, "description": effect})
            for status, response in operation["responses"].items():
                if status.startswith("2"):
                    meaning = f"Up to {NAMES_MAX} ignored parameters and fields, percent-encoded, with commas between."
                    response.setdefault("headers", {})[HEADER] = {"schema": {"type": "string"}, "description": meaning}
    return result
