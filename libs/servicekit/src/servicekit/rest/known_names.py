"""Finds the query parameters and the body that a view declares for its OpenAPI document, without generating that document."""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from drf_spectacular.drainage import GENERATOR_STATS
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.plumbing import force_instance
from drf_spectacular.utils import OpenApiParameter
from rest_framework.serializers import BaseSerializer, Serializer
from rest_framework.views import APIView

log = logging.getLogger(__name__)
OPERATIONS_CACHED_MAX = 512
JSON = "application/json"


@dataclass(frozen=True)
class Operation:
    """What one method of one route takes."""

    parameters: tuple[str, ...]
    body: BaseSerializer[Any] | None  # None if the body is a file, or JSON of any shape.
    takes_if_match: bool = False


@lru_cache(OPERATIONS_CACHED_MAX)
def operation_of(view_function: Callable[..., Any], method: str) -> Operation | None:
    """Return what the view takes, or None if it is no REST view, lacks the method, or cannot be inspected."""
    try:
        schema = _schema_of(view_function, "GET" if method == "HEAD" else method)
        if schema is None:
            return None
        return Operation(_parameters(schema), _body(schema), _takes_if_match(schema))
    except Exception:
        # This calls methods of the view, which may need a real request. Such a view must keep working.
        log.warning("unknown names are not reported for %s of %r", method, view_function, exc_info=True)
        return None


def _schema_of(view_function: Any, method: str) -> AutoSchema | None:
    view_class = getattr(view_function, "cls", object)
    if not issubclass(view_class, APIView) or method not in ("GET", "POST", "PUT", "PATCH", "DELETE"):
        return None
    view: Any = view_class(**view_function.initkwargs)
    view.request = None
    view.kwargs = {}
    view.action = getattr(view_function, "actions", {}).get(method.lower(), method.lower())  # A ViewSet names its handlers.
    handler = getattr(view, view.action, None)
    if handler is None:
        return None
    # `extend_schema` leaves a subclass of AutoSchema on the handler, or an instance on the view's class.
    schema_class = getattr(handler, "kwargs", {}).get("schema") or type(view.schema)
    schema = schema_class()
    if not isinstance(schema, AutoSchema):
        return None
    schema.view = view
    schema.method = method
    return schema


def _parameters(schema: AutoSchema) -> tuple[str, ...]:
    names: list[str] = []
    for declared in schema.get_override_parameters():
        if not isinstance(declared, OpenApiParameter):
            names += force_instance(declared).fields  # type: ignore[no-untyped-call]
        elif declared.location == OpenApiParameter.QUERY:
            names.append(declared.name)
    # DRF's generic views also take the parameters of their filters and their paginator.
    view: Any = schema.view
    for helper_class in (*getattr(view, "filter_backends", ()), getattr(view, "pagination_class", None)):
        if helper_class is not None:
            names += [parameter["name"] for parameter in helper_class().get_schema_operation_parameters(view)]
    return tuple(names)


def _takes_if_match(schema: AutoSchema) -> bool:
    parameters = (declared for declared in schema.get_override_parameters() if isinstance(declared, OpenApiParameter))
    return any(parameter.name.lower() == "if-match" for parameter in parameters)


def _body(schema: AutoSchema) -> BaseSerializer[Any] | None:
    declared: Any = None
    if schema.method in ("POST", "PUT", "PATCH"):
        with GENERATOR_STATS.silence():  # It would print an error for a view that declares no body.
            declared = schema.get_request_serializer()
    if declared is None:
        return Serializer()  # Every field is unknown.
    if isinstance(declared, dict):  # By media type.
        declared = declared.get(JSON)
    body = force_instance(declared)  # type: ignore[no-untyped-call]
    return body if isinstance(body, BaseSerializer) else None
