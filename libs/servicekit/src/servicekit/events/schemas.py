"""Tidies the JSON Schemas (draft 2020-12) that msgspec and Pydantic derive, so that each can be read from top to bottom."""

from collections.abc import Callable
from typing import Any

Schema = dict[str, Any]
DIALECT = "https://json-schema.org/draft/2020-12/schema"
DEFINITIONS = "#/$defs/"
# msgspec shows the Python regular expression that it checks. Under this keyword of `extra_json_schema`, a type can show another.
SHOWN_PATTERN = "shownPattern"
_WITH_NAMED_SCHEMAS = ("properties", "patternProperties", "$defs")
_WITH_SCHEMAS = ("items", "prefixItems", "additionalProperties", "propertyNames", "anyOf", "oneOf", "allOf", "not")


def with_parts_changed(schema: Schema, change: Callable[[Schema], Schema]) -> Schema:
    """Return a copy in which `change` was applied to each schema directly within this one."""
    changed = dict(schema)
    for keyword, part in schema.items():
        if keyword in _WITH_NAMED_SCHEMAS:
            changed[keyword] = {name: change(item) for name, item in part.items()}
        elif keyword in _WITH_SCHEMAS and isinstance(part, list):
            changed[keyword] = [change(item) for item in part]
        elif keyword in _WITH_SCHEMAS and isinstance(part, dict):
            changed[keyword] = change(part)
    return changed


def inlined(schema: Schema) -> Schema:
    """Replace each reference with its definition. Only a class that contains itself stays in `$defs`."""
    definitions: dict[str, Schema] = schema.get("$defs", {})
    recursive: dict[str, Schema] = {}

    def inline(part: Schema, enclosing: tuple[str, ...]) -> Schema:
        part = dict(part)
        if SHOWN_PATTERN in part:
            part["pattern"] = part.pop(SHOWN_PATTERN)
        part.pop("discriminator", None)  # This hint of OpenAPI refers to the definitions.
        name = part.get("$ref", "").removeprefix(DEFINITIONS)
        if name in enclosing and name not in recursive:
            recursive[name] = {}  # This ends the recursion of the next line.
            recursive[name] = inline(definitions[name], (name,))
        if name in enclosing or name not in definitions:
            return with_parts_changed(part, lambda inner: inline(inner, enclosing))
        del part["$ref"]
        # A class's name and docstring are no part of the contract.
        definition = {keyword: rule for keyword, rule in definitions[name].items() if keyword not in ("title", "description")}
        return inline(definition | part, (*enclosing, name))

    whole = inline({keyword: rule for keyword, rule in schema.items() if keyword != "$defs"}, ())
    return whole | {"$defs": recursive} if recursive else whole
