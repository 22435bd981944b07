"""Compares a member's data export with `ExportOutput`, which describes it in the OpenAPI document but does not render it."""

from typing import Any

from board_web.club.personal.export_schema import ExportOutput
from rest_framework import serializers

# All other simple fields are strings.
JSON_TYPES = {serializers.BooleanField: bool, serializers.IntegerField: int, serializers.FloatField: float}


def assert_described(export: dict[str, Any]) -> None:
    """Assert that the export has every required field and no undeclared one, each with its declared type."""
    _compare(export, ExportOutput(), "export")


def _compare(value: Any, field: Any, path: str) -> None:
    if value is None:
        assert field.allow_null, path
    elif isinstance(field, serializers.ListSerializer | serializers.ListField):
        assert isinstance(value, list), path
        for item in value:
            _compare(item, field.child, f"{path}[]")
    elif isinstance(field, serializers.Serializer):
        required = {name for name, inner in field.fields.items() if inner.required}
        assert required <= set(value) <= set(field.fields), path
        for name, inner_value in value.items():
            _compare(inner_value, field.fields[name], f"{path}.{name}")
    else:
        assert type(value) is JSON_TYPES.get(type(field), str), path
