"""Parses and validates the query and the JSON body of a request. Duplicate names are rejected, since parsers disagree on them."""

import json
import re
from collections import Counter
from collections.abc import Mapping
from functools import cache, lru_cache
from types import MappingProxyType
from typing import IO, Any

from django.http import HttpRequest, QueryDict
from rest_framework.exceptions import ParseError
from rest_framework.parsers import JSONParser
from rest_framework.request import Request
from rest_framework.serializers import Serializer

from servicekit.rest.problems import BadInput

# Parsed queries are cached, because most requests repeat a few of them.
CACHE_SIZE, CACHED_LENGTH_MAX = 512, 200
# Parsing an integer takes quadratic time. Python has the same limit, but it can be switched off.
DIGITS_MAX = 4300
# Parsed, a body of nothing but short values takes up to fifty times its size. An object's names count as values here.
VALUES_MAX = 20_000
_TOKEN = re.compile(
    r"""  (?P<name> "[^"]*+" ) \s*+ :
        | "[^"]*+"?
        | (?P<open> [\[{] )
        | (?P<close> [\]}] )
        | [^\s"\[\]{},]++  # A number, true, false or null.
    """,
    re.VERBOSE,
)


def query_of(request: HttpRequest | Request, serializer: type[Serializer[Any]]) -> Mapping[str, Any]:
    """Return the query parameters as validated by the serializer. Raises ValidationError if one is invalid."""
    text = request.META.get("QUERY_STRING", "")
    read = _read if len(text) <= CACHED_LENGTH_MAX else _read.__wrapped__  # `__wrapped__` bypasses the cache.
    return read(text, serializer)


def body_of(request: Request, serializer: type[Serializer[Any]], *, reuse: bool = False) -> Mapping[str, Any]:
    """Return the body's fields as validated by the serializer. Raises ValidationError or BadInput if the body is invalid.

    `reuse` saves time with the `shared` instance, which suits a class that keeps no state and needs no `initial_data`.
    """
    if reuse and isinstance(request.data, dict):  # Only `is_valid` has the right error for a body of `null`.
        fields = shared(serializer).run_validation(request.data)
    else:
        given = serializer(data=request.data)
        given.is_valid(raise_exception=True)
        fields = given.validated_data
    # DRF takes a missing body for an empty object; the OpenAPI documents require one.
    if request.stream is None:
        raise BadInput("body", "a JSON object is needed; it may be empty: {}", "required")
    return dict(fields)


@lru_cache(CACHE_SIZE)
def _read(text: str, serializer: type[Serializer[Any]]) -> Mapping[str, Any]:
    return MappingProxyType(shared(serializer).run_validation(QueryDict(text).dict()))


@cache
def shared(serializer: type[Serializer[Any]]) -> Serializer[Any]:
    """Return one instance of the serializer for all requests, because creating its fields costs more than using them.

    Call only `run_validation` and `to_representation`, which leave no state in it. It has no `context`, `instance` or
    `initial_data`.
    """
    return serializer()


class StrictJsonParser(JSONParser):
    """Parses RFC 8259, which demands UTF-8, without NaN and duplicate names. A byte order mark is ignored."""

    def parse(self, stream: IO[Any], media_type: str | None = None, parser_context: Mapping[str, Any] | None = None) -> Any:
        """Return the body's JSON value. Raises ParseError or BadInput if it is not acceptable."""
        try:
            text = stream.read().decode("utf-8-sig")
            _check_number_of_values(text)
            return json.loads(text, object_pairs_hook=_without_duplicates, parse_constant=_reject_constant, parse_int=_integer)
        except ValueError as error:
            raise ParseError(f"not valid JSON in UTF-8: {error}") from error


def _check_number_of_values(text: str) -> None:
    """Raise BadInput, with the field in which the limit is passed, before the parser builds more than VALUES_MAX values."""
    if len(text) <= VALUES_MAX:
        return
    without_escapes = text.replace("\\\\", "").replace('\\"', "")  # Now every quotation mark begins or ends a string.
    field, depth, count = "body", 0, 0
    for token in _TOKEN.finditer(without_escapes):
        if token["close"]:
            depth -= 1
        else:
            count += 1
        if token["open"]:
            depth += 1
        if depth <= 0:  # The parser stops here too.
            return
        if token["name"] and depth == 1:
            field = _printable(token["name"].strip('"'))
        if count > VALUES_MAX:
            problem = f"too many items; a body may have {VALUES_MAX} names and values in all"
            raise BadInput(field if depth > 1 else "body", problem, "max_length")


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        twice = next(name for name, count in Counter(name for name, _ in pairs).items() if count > 1)
        raise BadInput(_printable(twice), "duplicate name", "duplicate")
    return found


def _printable(name: str) -> str:
    """Replace unpaired surrogates, which JSON can escape but UTF-8 cannot encode."""
    return name.encode("utf-8", "replace").decode()


def _integer(digits: str) -> int:
    if len(digits) > DIGITS_MAX:
        raise ValueError(f"a number may have {DIGITS_MAX} digits")
    return int(digits)


def _reject_constant(name: str) -> Any:
    raise ValueError(f"{name} is not JSON")
