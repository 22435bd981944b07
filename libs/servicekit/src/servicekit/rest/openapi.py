"""Postprocessing hooks for drf-spectacular, which add what the OpenAPI documents of all services have in common."""

from typing import Any

from django.conf import settings

from servicekit.rest.problems import CONTENT_TYPE, ERRORS_MAX

PROBLEM: dict[str, Any] = {
    "type": "object",
    "description": f"RFC 9457. `code` is for programs; `errors` names up to {ERRORS_MAX} invalid fields of a request.",
    "properties": {
        "type": {"type": "string"},
        "title": {"type": "string"},
        "status": {"type": "integer"},
        "code": {"type": "string"},
        "current": {
            "type": "object",
            "description": "After an edit with an outdated `version`: the object as it is now, with all of its fields.",
            "properties": {"version": {"type": "integer"}, "title": {"type": "string"}, "content": {"type": "string"}},
        },
        "errors": {
            "type": "array",
            "items": {
                "type": "object",
                "properties": {"field": {"type": "string"}, "problem": {"type": "string"}, "code": {"type": "string"}},
                "required": ["field", "problem", "code"],
            },
        },
    },
    "required": ["type", "title", "status", "code"],
}


def add_title(result: dict[str, Any], generator: Any, request: Any, public: bool) -> dict[str, Any]:
    result["info"]["title"] = f"board: {settings.SERVICE}"
    return result


def require_bodies(result: dict[str, Any], generator: Any, request: Any, public: bool) -> dict[str, Any]:
    """Mark every request body as required. drf-spectacular makes a body optional when all of its fields are."""
    for operations in result["paths"].values():
        for operation in operations.values():
            if "requestBody" in operation:
                operation["requestBody"]["required"] = True
    return result


def add_problems(result: dict[str, Any], generator: Any, request: Any, public: bool) -> dict[str, Any]:
    """Declare a problem+json error (RFC 9457) as the default response of every operation."""
    result.setdefault("components", {}).setdefault("schemas", {})["Problem"] = PROBLEM
    reference = {"$ref": "#/components/schemas/Problem"}
    for operations in result["paths"].values():
        for operation in operations.values():
            operation["responses"]["default"] = {
                "description": "What went wrong.",
                "content": {CONTENT_TYPE: {"schema": reference}},
            }
    return result
