"""Finds the fields of a model or of a request that erasure, export, import or idempotency overlook, whatever their types.

Each function gives a field an example value and watches what the service does with it. A field for which no example can be made,
such as a many-to-many relation, counts as overlooked. `examples` are values by field name, which take the place of the made ones.
"""

import io
import json
import uuid
from collections.abc import Callable, Iterable
from typing import Any

from django.core.management import call_command
from django.db import DatabaseError, models, transaction
from django.utils import timezone
from rest_framework import serializers

Json = dict[str, Any]
Create = Callable[[], models.Model]


def stored_names(model: type[models.Model]) -> set[str]:
    """Return the names of the model's columns and many-to-many fields, and of the other models that refer to it."""
    own = {field.attname for field in (*model._meta.fields, *model._meta.many_to_many)}
    relations = (field for field in model._meta.get_fields(include_hidden=True) if isinstance(field, models.ForeignObjectRel))
    referring = {relation.related_model for relation in relations} - {model}
    return own | {other.__name__ for other in referring if not other._meta.auto_created}


def not_erased(names: Iterable[str], create: Create, erase: Callable[[Any], None], examples: Json) -> list[str]:
    def is_erased(name: str) -> bool:
        row = create()
        example = _store_example(row, name, examples)
        if example is None:
            return False
        erase(row)
        row.refresh_from_db()
        return getattr(row, name) != example

    return [name for name in sorted(names) if not is_erased(name)]


def not_exported(names: Iterable[str], create: Create, command: str, examples: Json) -> list[str]:
    def is_exported(name: str) -> bool:
        row = create()
        record_before = _exported(command, row)
        return _store_example(row, name, examples) is not None and _exported(command, row) != record_before

    return [name for name in sorted(names) if not is_exported(name)]


def not_imported(names: Iterable[str], create: Create, command: str, take: Callable[[Json], Any], examples: Json) -> list[str]:
    """`take` imports a record of the export `command` under a new id, and returns the new row."""

    def is_imported(name: str) -> bool:
        row = create()
        example = _store_example(row, name, examples)
        return example is not None and getattr(take(_exported(command, row)), name) == example

    return [name for name in sorted(names) if not is_imported(name)]


def not_compared(fields: dict[str, serializers.Field], client: Any, path: str, body: Json, examples: Json) -> list[str]:
    """Return the fields in which a POST may differ from `body` without being refused for its repeated Idempotency-Key."""

    def post(sent: Json) -> Any:
        return client.post(path, sent, "application/json", headers={"Idempotency-Key": "one-key"})

    def is_compared(name: str) -> bool:
        response = post(body | {name: examples.get(name, _input_example(fields[name]))})
        assert response.status_code != 400, f"add a valid value of {name} to EXAMPLES in this test's file: {response.json()}"
        return response.status_code == 409 and response.json()["errors"][0]["code"] == "reused"

    assert post(body).status_code == 201
    return [name for name in sorted(fields) if not is_compared(name)]


def _exported(command: str, row: models.Model) -> Json:
    output = io.StringIO()
    call_command(command, stdout=output)
    *records, _end = map(json.loads, output.getvalue().splitlines())
    return next(record for record in records if record["kind"] != "board" and record["id"] == row.pk)


def _store_example(row: models.Model, name: str, examples: Json) -> Any:
    """Save an example in the row's column, and return it. Returns None if there is no such column, or no example for it."""
    columns = {field.attname: field for field in row._meta.fields}
    if name not in columns:
        return None
    example = examples[name] if name in examples else _column_example(columns[name])
    if example is not None:
        type(row).objects.filter(pk=row.pk).update(**{name: example})
    return example


def _column_example(field: models.Field) -> Any:
    if field.choices:
        return next(value for value, _ in field.flatchoices if value != field.get_default())
    match field:
        case models.ForeignKey():
            return _any_key(field.related_model)
        case models.BooleanField():
            return not field.get_default()
        case models.IntegerField() | models.FloatField() | models.DecimalField():
            return 2
        case models.CharField() | models.TextField():
            return "x"
        case models.JSONField():
            return {"x": "x"} if field.get_default() == {} else ["x"]
        case models.DateTimeField():
            return timezone.now().replace(microsecond=0)
        case models.DateField():
            return timezone.localdate()
        case models.UUIDField():
            return uuid.uuid4()
    return None


def _any_key(model: type[models.Model]) -> Any:
    try:
        with transaction.atomic():
            return (model.objects.first() or model.objects.create()).pk
    except DatabaseError:  # The model has a required field.
        return None


def _input_example(field: serializers.Field) -> Any:
    match field:
        case serializers.ListField() | serializers.ListSerializer():
            return [_input_example(field.child)]
        case serializers.BooleanField():
            return field.default is not True
        case serializers.IntegerField() | serializers.FloatField():
            return 2
        case serializers.ChoiceField():
            return list(field.choices)[-1]
    return "2"  # This is both a text and an id.
