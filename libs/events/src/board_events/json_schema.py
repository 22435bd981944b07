"""Derives a JSON Schema (draft 2020-12) from the `TypedDict` that declares the data of an event.

It covers only what JSON has, and runs once for each type. A library such as pydantic would add megabytes to every process.
"""

from dataclasses import asdict
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NotRequired, Required, Union, get_args, get_origin, get_type_hints, is_typeddict

from board_events.optional import optional_fields
from board_events.values import Rules

Schema = dict[str, Any]
DIALECT = "https://json-schema.org/draft/2020-12/schema"
SCALARS: dict[type, str] = {str: "string", int: "integer", float: "number", bool: "boolean", NoneType: "null"}


def of_data(data_type: type, title: str) -> Schema:
    """Return the schema of an event's data. Raises TypeError, which names the field, if JSON cannot hold a field's type."""
    schema: Schema = {"$schema": DIALECT, "title": title}
    if data_type.__doc__:
        schema["description"] = data_type.__doc__.splitlines()[0]
    # A publisher may send only the declared fields. A consumer drops the others before it validates.
    return schema | {"type": "object", "additionalProperties": False} | _of_object(data_type)


def _of_object(data_type: Any) -> Schema:
    hints = get_type_hints(data_type, include_extras=True)
    optional = optional_fields(data_type)
    return {
        "type": "object",
        "required": [name for name in hints if name not in optional],
        "properties": {name: _of_value(hint, f"{data_type.__name__}.{name}") for name, hint in hints.items()},
    }


def _of_value(hint: Any, field: str) -> Schema:
    """Return the schema of a type with its `Rules`. `field` names the field in errors."""
    origin, arguments = get_origin(hint), get_args(hint)
    if origin in (Required, NotRequired):
        return _of_value(arguments[0], field)
    if origin is not Annotated:
        return _of_bare_type(hint, field)
    value_type, *metadata = arguments
    schema = _of_value(value_type, field)
    for rules in metadata:
        schema |= _keywords(rules, field)
    return schema


def _of_bare_type(hint: Any, field: str) -> Schema:
    origin, arguments = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType):
        return {"anyOf": [_of_value(option, field) for option in arguments]}
    if origin is Literal:
        return {"enum": list(arguments)}
    if origin is list:
        return {"type": "array", "items": _of_value(arguments[0], field)}
    if is_typeddict(hint):
        return _of_object(hint)
    if hint in SCALARS:
        return {"type": SCALARS[hint]}
    allowed = "str, int, float, bool, None, Literal, list[...], a TypedDict, or a union of these"
    raise TypeError(f"{field} has the type {hint!r}, which JSON cannot hold; use {allowed}")


def _keywords(rules: object, field: str) -> Schema:
    if not isinstance(rules, Rules):
        raise TypeError(f"{field} is annotated with {rules!r}; use board_events.values.Rules")
    return {_camel_case(name): value for name, value in asdict(rules).items() if value is not None}


def _camel_case(name: str) -> str:
    first_word, *other_words = name.split("_")
    return first_word + "".join(word.title() for word in other_words)
