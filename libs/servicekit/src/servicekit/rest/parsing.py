"""Parsing of requests: the query, and the body as JSON without duplicate names, which parsers resolve differently."""

import codecs
import json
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

# Most readers send the same queries.
CACHE_SIZE, CACHED_LENGTH_MAX = 512, 200
# Reading a number takes time with the square of its length. Python has this bound too, unless it is switched off.
DIGITS_MAX = 4300


def query_of(request: HttpRequest | Request, serializer: type[Serializer[Any]]) -> Mapping[str, Any]:
    """The query's parameters as the serializer reads them, with its defaults. Raises ValidationError if one is invalid."""
    text = request.META.get("QUERY_STRING", "")
    read = _read if len(text) <= CACHED_LENGTH_MAX else _read.__wrapped__
    return read(text, serializer)


def body_of(request: Request, serializer: type[Serializer[Any]]) -> Mapping[str, Any]:
    """The body's fields as the serializer reads them, with its defaults. Raises ValidationError or BadInput for a bad one."""
    given = serializer(data=request.data)
    given.is_valid(raise_exception=True)
    # DRF takes a missing body for an empty object; the OpenAPI documents require one.
    if request.stream is None:
        raise BadInput("body", "a JSON object is needed; it may be empty: {}", "required")
    return dict(given.validated_data)


@lru_cache(CACHE_SIZE)
def _read(text: str, serializer: type[Serializer[Any]]) -> Mapping[str, Any]:
    return MappingProxyType(_reader(serializer).run_validation(QueryDict(text).dict()))


@cache
def _reader(serializer: type[Serializer[Any]]) -> Serializer[Any]:
    """One serializer for all requests: creating its fields costs more than parsing a query, which leaves no state in it."""
    return serializer()


class StrictJsonParser(JSONParser):
    """RFC 8259 in UTF-8: no NaN, no name twice. Windows puts a byte order mark first, and with one it may be UTF-16."""

    def parse(self, stream: IO[Any], media_type: str | None = None, parser_context: Mapping[str, Any] | None = None) -> Any:
        """Return the body's JSON value. Raises ParseError or BadInput if it is not acceptable."""
        try:
            body = stream.read()
            text = body.decode("utf-16" if body.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
            return json.loads(text, object_pairs_hook=_once, parse_constant=_no_constant, parse_int=_integer)
        except ValueError as error:
            raise ParseError(f"not valid JSON in UTF-8: {error}") from error


def _once(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        twice = next(name for name, count in Counter(name for name, _ in pairs).items() if count > 1)
        raise BadInput(_printable(twice), "duplicate name", "duplicate")
    return found


def _printable(name: str) -> str:
    """Half of a surrogate pair can be escaped into a name, and be written nowhere."""
    return name.encode("utf-8", "replace").decode()


def _integer(digits: str) -> int:
    if len(digits) > DIGITS_MAX:
        raise ValueError(f"a number may have {DIGITS_MAX} digits")
    return int(digits)


def _no_constant(name: str) -> Any:
    raise ValueError(f"{name} is not JSON")
