"""Routes a request of `tinykraft test-cluster`'s control API to its function, checks its fields, and explains its errors."""

import inspect
import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from types import UnionType
from typing import Any, Literal, get_args, get_origin
from urllib.parse import parse_qsl, unquote

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.cli.failures import Failure, meaning
from tinykraft.config import ConfigError

# A key is a method and a path, as in "GET /faults/{fault_id}". The function's parameters are the fields of the call.
Routes = dict[str, Callable[..., Mapping[str, object] | None]]
Settings = dict[str, str | bool | int | float]
TIMEOUT_MAX_S = 3600
# The HTTP status for each expected error of `tinykraft.testing`. The first match applies.
STATUSES: dict[type[Exception], HTTPStatus] = {
    TimeoutError: HTTPStatus.GATEWAY_TIMEOUT,
    ValueError: HTTPStatus.BAD_REQUEST,
    ConfigError: HTTPStatus.BAD_REQUEST,
    LookupError: HTTPStatus.NOT_FOUND,
    RuntimeError: HTTPStatus.CONFLICT,
    KafkaError: HTTPStatus.CONFLICT,
    Failure: HTTPStatus.CONFLICT,
    OverflowError: HTTPStatus.CONFLICT,
    ImportError: HTTPStatus.INTERNAL_SERVER_ERROR,
    OSError: HTTPStatus.INTERNAL_SERVER_ERROR,
}
EXPECTED = tuple(STATUSES)  # For `except` clauses.
# Those errors' messages give advice for Python tests. `explain` replaces each such phrase with advice for the command line.
FIXES = {
    "Cluster(dynamic_quorum=True)": "--dynamic-quorum",
    "security=Security(), or the fixture kafka_secure_broker": "--security",
    "Security(users=...)": "--user",
    "use faults() for a shorter time": "forget them with DELETE /requests",
    "or None for": "or null for",
    "is it running, and is --bootstrap-server correct?": "start or resume a broker",
}
JSON_TYPES = {str: "string", int: "integer", float: "number", bool: "boolean", type(None): "null", list: "array", dict: "object"}


class HttpError(Exception):
    """A request that is refused before it reaches a function."""

    def __init__(self, status: HTTPStatus, text: str) -> None:
        super().__init__(text)
        self.status = status


def dispatch(routes: Routes, method: str, target: str, body: bytes) -> Mapping[str, object]:
    """Call the function of a route. `GET /` lists the routes with their fields."""
    path, _, query = target.partition("?")
    if (method, path) == ("GET", "/"):
        return {  # A parameter that is a {placeholder} in the route's path is not listed.
            route: [name for name in inspect.signature(routes[route]).parameters if f"{{{name}}}" not in route]
            for route in routes
        }
    allowed_methods = []
    for route, function in routes.items():
        verb, template = route.split()
        pattern = re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", template)  # Each {name} becomes a named group for one path segment.
        if match := re.fullmatch(pattern, path):
            if verb == method:
                path_fields = [(name, unquote(text)) for name, text in match.groupdict().items()]
                return function(**_arguments(function, path_fields + parse_qsl(query, keep_blank_values=True), body)) or {}
            allowed_methods.append(verb)
    if allowed_methods:
        raise HttpError(HTTPStatus.METHOD_NOT_ALLOWED, f"{path} takes {' or '.join(allowed_methods)}, not {method}")
    raise LookupError(f"there is no call {method} {path}; GET / lists the calls")


def _arguments(function: Callable[..., object], texts: list[tuple[str, str]], body: bytes) -> dict[str, Any]:
    """Merge the URL's fields (`texts`) with the JSON body's. Raises ValueError unless they match the function's signature."""
    parameters = inspect.signature(function).parameters
    try:
        fields = json.loads(body.strip() or b"{}")
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the body is not JSON ({error}); send an object, or nothing") from None
    fields = {} if fields is None else fields  # Go's clients encode a nil map as null, so null means no fields.
    if not isinstance(fields, dict):
        raise ValueError('the body must be a JSON object, as in {"name": "orders"}')
    for name, text in texts:
        if name in fields:
            raise ValueError(f"the field {name!r} is given twice; give it once")
        fields[name] = text
        if name in parameters and parameters[name].annotation not in (str, str | None):
            with suppress(ValueError, RecursionError):
                fields[name] = json.loads(text)  # In a URL, numbers and booleans arrive as text.
    if unknown := fields.keys() - parameters.keys():
        raise ValueError(f"there is no field {min(unknown)!r}; this call takes {', '.join(parameters) or 'none'}")
    for name, parameter in parameters.items():
        if name not in fields and parameter.default is parameter.empty:
            raise ValueError(f"the field {name!r} is missing; its type is {_name_of(parameter.annotation)}")
        if name in fields and not _matches_type(fields[name], parameter.annotation):
            raise ValueError(
                f"the field {name!r} cannot be {to_json(fields[name])}; its type is {_name_of(parameter.annotation)}"
            )
    if not 0 <= fields.get("timeout_s", 0) <= TIMEOUT_MAX_S:
        raise ValueError(f"timeout_s is 0 to {TIMEOUT_MAX_S}, not {fields['timeout_s']}")
    return fields


def _matches_type(value: Any, kind: Any) -> bool:
    """Return whether a JSON value fits the annotation `kind`. The last type argument of a list or dict types its values."""
    if isinstance(kind, UnionType):
        return any(_matches_type(value, alternative) for alternative in get_args(kind))
    if get_origin(kind) is Literal:
        return value in get_args(kind)
    if container := get_origin(kind):
        elements = value.values() if isinstance(value, dict) else value
        return isinstance(value, container) and all(_matches_type(element, get_args(kind)[-1]) for element in elements)
    return type(value) is kind or (kind is float and type(value) is int)


def _name_of(kind: Any) -> str:
    """Describe a type annotation in JSON's terms, such as "array<integer> or null"."""
    if isinstance(kind, UnionType):
        return " or ".join(map(_name_of, get_args(kind)))
    if get_origin(kind) is Literal:
        return " or ".join(map(to_json, get_args(kind)))
    return f"{JSON_TYPES[get_origin(kind)]}<{_name_of(get_args(kind)[-1])}>" if get_origin(kind) else JSON_TYPES[kind]


def to_json(value: object) -> str:
    """Encode JSON without spaces, so that a caller without a JSON parser, as in Java, can find a field by regular expression."""
    return json.dumps(value, separators=(",", ":"), default=str)


def as_texts(settings: Settings | None) -> dict[str, str]:
    """Return settings with their numbers and booleans written as in a properties file."""
    return {name: value if isinstance(value, str) else to_json(value) for name, value in (settings or {}).items()}


def explain(error: Exception) -> str:
    """Return the cause and the fix of an error, in the terms of the command."""
    text = meaning(error.code, error.message) if isinstance(error, KafkaError) else str(error)
    for python_advice, command_advice in FIXES.items():
        text = text.replace(python_advice, command_advice)
    return text
