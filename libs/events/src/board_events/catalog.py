"""The catalog of all event types: the topic, the subject, the schemas and the upcasters of each.

`CATALOG` maps the name of a type to its `servicekit.envelope.Kind`. The schema of version N of a type is the file
`schemas/TYPE.vN.json`. README.md of this package says which changes of a schema are compatible.

Validation is stricter than the default of `jsonschema`: a pattern has to match the whole string (Python's `$` would allow a final
newline), 1.0 is not an integer, and the format `date-time` is checked.
"""

import json
import re
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import cache, partial
from importlib.resources import files
from typing import Any

from jsonschema import Draft202012Validator, FormatChecker, ValidationError
from jsonschema.protocols import Validator
from jsonschema.validators import extend
from servicekit.envelope import KINDS, SOURCES, Kind, Upcaster

from board_events import article, comment, user
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS, USER_TOPIC

# The types that have more than one version. The first function converts data of version 1 to version 2, the second converts that
# to version 3, and so on. Decoding applies them, so a consumer only ever sees the newest version.
UPCASTERS: dict[str, tuple[Upcaster, ...]] = {}


def _kinds(topic: str, subject: str, *types: str) -> dict[str, Kind]:
    """Describe event types that share a topic and a subject. The subject (such as "article") is what their key identifies."""
    kinds = {}
    for name in types:
        upcasters = UPCASTERS.get(name, ())
        versions = tuple(range(1, len(upcasters) + 2))
        kinds[name] = Kind(topic, PARTITIONS, subject, partial(validator, name), versions, upcasters)
    return kinds


@cache
def schema(event_type: str, version: int) -> dict[str, Any]:
    """Return the JSON Schema for the data of an event type in one version. Raises FileNotFoundError if there is none."""
    text = files("board_events").joinpath(f"schemas/{event_type}.v{version}.json").read_text(encoding="utf-8")
    found: dict[str, Any] = json.loads(text)
    return found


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


_TYPE_NAMES: dict[type, str] = {str: "string", int: "integer", bool: "boolean", type(None): "null"}
# For each common keyword, a test of a value against the keyword's argument that never accepts what `jsonschema` would refuse.
_SHORTCUTS: dict[str, Callable[[Any, Any], object]] = {
    "description": lambda value, text: True,
    "type": lambda value, name: _TYPE_NAMES.get(type(value)) == name,
    "pattern": lambda value, pattern: type(value) is str and re.fullmatch(pattern, value),
    "format": _FORMATS.conforms,
    "minLength": lambda value, length: type(value) is str and len(value) >= length,
    "maxLength": lambda value, length: type(value) is str and len(value) <= length,
    "minimum": lambda value, least: type(value) is int and value >= least,
    "anyOf": lambda value, options: any(_is_surely_valid(value, option) for option in options),
}


def _is_surely_valid(value: Any, rules: Any) -> bool:
    return isinstance(rules, dict) and all(name in _SHORTCUTS and _SHORTCUTS[name](value, rule) for name, rule in rules.items())


def _properties(validator: Any, properties: dict[str, Any], data: Any, schema: Any) -> Iterator[ValidationError]:
    """Pass only doubtful fields to `jsonschema`. It builds a validator for each field, which is most of the cost of an event."""
    if isinstance(data, dict):
        for name, rules in properties.items():
            if name in data and not _is_surely_valid(data[name], rules):
                yield from validator.descend(data[name], rules, path=name, schema_path=name)


_Strict = extend(  # type: ignore[no-untyped-call]
    Draft202012Validator,
    validators={"pattern": _pattern, "properties": _properties},
    type_checker=Draft202012Validator.TYPE_CHECKER.redefine("integer", lambda checker, value: type(value) is int),
)

CATALOG: dict[str, Kind] = {
    **_kinds(ARTICLE_TOPIC, "article", article.CREATED, article.UPDATED, article.DELETED, article.HIDDEN),
    **_kinds(ARTICLE_TOPIC, "article", article.LIKED, article.UNLIKED, article.VIEWED),
    **_kinds(ARTICLE_TOPIC, "article", article.MODERATED, article.LIKES_COUNTED, article.VOTED),
    **_kinds(ARTICLE_TOPIC, "decision", article.DECIDED),
    **_kinds(COMMENT_TOPIC, "decision", comment.DECIDED),
    **_kinds(COMMENT_TOPIC, "article", comment.CREATED, comment.UPDATED, comment.DELETED, comment.COUNTED),
    **_kinds(USER_TOPIC, "user", user.CREATED, user.UPDATED, user.DELETED),
    **_kinds(USER_TOPIC, "decision", user.DECIDED),
}
KINDS.update(CATALOG)  # servicekit's registry, which encoding and decoding consult
# The services that publish on each topic. The web service (`user.SOURCE`) also publishes the views of articles.
SOURCES.update({ARTICLE_TOPIC: (article.SOURCE, user.SOURCE), COMMENT_TOPIC: (comment.SOURCE,), USER_TOPIC: (user.SOURCE,)})
