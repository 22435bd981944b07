"""The catalog of all event types: the topic, the subject, the schemas and the upcasters of each.

`CATALOG` maps the name of a type to its `servicekit.envelope.Kind`. It has every `EventType` that `article`, `comment` and
`user` declare, and the JSON Schemas follow from those. README.md of this package says which changes are compatible.

Validation is stricter than the default of `jsonschema`: a pattern has to match the whole string (Python's `$` would allow a final
newline), 1.0 is not an integer, and the format `date-time` is checked.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from functools import cache, partial
from typing import Any

from jsonschema import Draft202012Validator, FormatChecker, ValidationError
from jsonschema.protocols import Validator
from jsonschema.validators import extend
from servicekit.envelope import KINDS, SOURCES, EventType, Kind, Upcaster

from board_events import article, comment, json_schema, user
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS, USER_TOPIC

_DECLARED: dict[str, EventType[Any]] = {
    str(value): value for module in (article, comment, user) for value in vars(module).values() if isinstance(value, EventType)
}
# The types that have more than one version. The first function converts data of version 1 to version 2, the second converts that
# to version 3, and so on. Decoding applies them, so a consumer only ever sees the newest version.
UPCASTERS: dict[str, tuple[Upcaster, ...]] = {}


def _kind(event_type: EventType[Any]) -> Kind:
    versions = tuple(range(1, len(event_type.data_types) + 1))
    upcasters = UPCASTERS.get(event_type, ())
    if len(upcasters) != len(versions) - 1:
        raise ValueError(f"{event_type} needs one function for each older version in UPCASTERS of board_events/catalog.py")
    newest = event_type.data_types[-1]
    return Kind(
        topic=event_type.topic,
        partitions=PARTITIONS,
        subject=event_type.key.removesuffix("_id"),
        validator=partial(validator, event_type),
        versions=versions,
        upcasters=upcasters,
        declared_in=f"{newest.__name__} in libs/events/src/{newest.__module__.replace('.', '/')}.py",
    )


@cache
def schema(event_type: str, version: int) -> dict[str, Any]:
    """Return the JSON Schema for the data of an event type in one version. Raises FileNotFoundError if there is none."""
    data_types = _DECLARED[event_type].data_types if event_type in _DECLARED else ()
    if not 1 <= version <= len(data_types):
        raise FileNotFoundError(f"no file of board_events declares version {version} of {event_type}")
    return json_schema.of_data(data_types[version - 1], title=f"The data of {event_type}, version {version}")


@cache
def validator(event_type: str, version: int) -> Validator:
    """Return the cached validator for `schema(event_type, version)`."""
    made: Validator = _Strict(schema(event_type, version), format_checker=_FORMATS)
    return made


def _pattern(validator: Validator, pattern: str, text: Any, schema: Any) -> Iterator[ValidationError]:
    """Match the whole string. Every pattern in the schemas has both anchors, so other validators read it the same way."""
    if isinstance(text, str) and not re.fullmatch(pattern, text):
        yield ValidationError(f"{text!r} does not match {pattern!r}")


_FORMATS = FormatChecker(formats=())


@_FORMATS.checks("date-time", raises=ValueError)
def _is_time(text: object) -> bool:
    return not isinstance(text, str) or datetime.fromisoformat(text).tzinfo is not None


@cache
def _compiled(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern)


_TYPE_NAMES: dict[type, str] = {str: "string", int: "integer", bool: "boolean", dict: "object", type(None): "null"}
# For each common keyword, a test of a value against the keyword's argument that never accepts what `jsonschema` would refuse.
_SHORTCUTS: dict[str, Callable[[Any, Any], object]] = {
    "description": lambda value, text: True,
    "type": lambda value, name: _TYPE_NAMES.get(type(value)) == name,
    "pattern": lambda value, pattern: type(value) is str and _compiled(pattern).fullmatch(value),
    "format": _FORMATS.conforms,
    "minLength": lambda value, length: type(value) is str and len(value) >= length,
    "maxLength": lambda value, length: type(value) is str and len(value) <= length,
    "minimum": lambda value, least: type(value) is int and value >= least,
    "anyOf": lambda value, options: any(_is_surely_valid(value, option) for option in options),
}


def _is_surely_valid(value: Any, rules: Any) -> bool:
    if not isinstance(rules, dict):
        return False
    # This runs for every field of every event, and a loop is faster than `all` with a generator.
    for name, rule in rules.items():
        shortcut = _SHORTCUTS.get(name)
        if shortcut is None or not shortcut(value, rule):
            return False
    return True


def _properties(validator: Any, properties: dict[str, Any], data: Any, schema: Any) -> Iterator[ValidationError]:
    """Pass only doubtful fields to `jsonschema`. It builds a validator for each field, which is most of the cost of an event."""
    if isinstance(data, dict):
        for name, rules in properties.items():
            if name in data and not _is_surely_valid(data[name], rules):
                yield from validator.descend(data[name], rules, path=name, schema_path=name)


def _unless(keyword: str, is_surely_valid: Callable[[Any, Any, Any], object]) -> Callable[..., Iterable[ValidationError]]:
    """Return the standard check of a keyword, which is skipped if `is_surely_valid(value, rule, schema)` is true."""
    standard_check = Draft202012Validator.VALIDATORS[keyword]

    def check(validator: Validator, rule: Any, value: Any, schema: Any) -> Iterable[ValidationError]:
        return () if is_surely_valid(value, rule, schema) else standard_check(validator, rule, value, schema)

    return check


def _has_only_declared_fields(data: Any, rule: Any, schema: Any) -> bool:
    return type(data) is dict and data.keys() <= schema.get("properties", {}).keys()


_Strict = extend(  # type: ignore[no-untyped-call]
    Draft202012Validator,
    validators={
        "pattern": _pattern,
        "properties": _properties,
        "type": _unless("type", lambda value, name, schema: _TYPE_NAMES.get(type(value)) == name),
        "required": _unless("required", lambda data, names, schema: type(data) is dict and data.keys() >= set(names)),
        "additionalProperties": _unless("additionalProperties", _has_only_declared_fields),
    },
    type_checker=Draft202012Validator.TYPE_CHECKER.redefine("integer", lambda checker, value: type(value) is int),
)

CATALOG: dict[str, Kind] = {name: _kind(event_type) for name, event_type in _DECLARED.items()}
KINDS.update(CATALOG)  # servicekit's registry, which encoding and decoding consult
# The services that publish on each topic. The web service (`user.SOURCE`) also publishes the views of articles.
SOURCES.update({ARTICLE_TOPIC: (article.SOURCE, user.SOURCE), COMMENT_TOPIC: (comment.SOURCE,), USER_TOPIC: (user.SOURCE,)})
