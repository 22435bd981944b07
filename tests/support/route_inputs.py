"""Prints, as JSON, what each REST route of a service takes. A service's `manage.py shell` runs this file."""

import json
from collections.abc import Iterator
from typing import Any

from django.urls import URLResolver, get_resolver
from rest_framework.serializers import Serializer
from servicekit.rest.known_names import operation_of


def views(resolver: URLResolver, prefix: str) -> Iterator[tuple[str, Any]]:
    for pattern in resolver.url_patterns:
        route = prefix + str(pattern.pattern)
        yield from views(pattern, route) if isinstance(pattern, URLResolver) else [(route, pattern.callback)]


def fields(field: Any, path: list[str | int]) -> Iterator[dict[str, Any]]:
    """Yield the field and all that it contains. In a path, 0 stands for an item of a list."""
    is_collection = any(hasattr(field, name) for name in ("child", "allow_empty", "binary"))  # The last is a JSONField's.
    yield {"path": path, "is_collection": is_collection, "max_length": getattr(field, "max_length", None)}
    if isinstance(field, Serializer):
        for name, inner in field.fields.items():
            if not inner.read_only:
                yield from fields(inner, [*path, name])
    elif hasattr(field, "child"):
        yield from fields(field.child, [*path, 0])


def operations() -> Iterator[dict[str, Any]]:
    for route, view in views(get_resolver(), "/"):
        for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
            if operation := operation_of(view, method):
                has_body = method in ("POST", "PUT", "PATCH") and operation.body is not None
                body = list(fields(operation.body, [])) if has_body else []
                yield {"route": route, "method": method, "parameters": operation.parameters, "fields": body}


print(json.dumps(list(operations())))
