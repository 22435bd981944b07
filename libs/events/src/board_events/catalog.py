"""All event types: their topics, subjects, versions and schemas.

Validation is stricter than Python's library by default: a pattern does not ignore a newline at the end, 1.0 is not an integer,
and `date-time` formats are checked.
"""

import json
import re
from collections.abc import Iterator
from datetime import datetime
from functools import cache, partial
from importlib.resources import files
from typing import Any

from jsonschema import Draft202012Validator, FormatChecker, ValidationError
from jsonschema.protocols import Validator
from jsonschema.validators import extend
from servicekit.envelope import KINDS, SOURCES, Kind

from board_events import article, comment, user
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS, USER_TOPIC


def _kinds(topic: str, subject: str, *types: str) -> dict[str, Kind]:
    return {one: Kind(topic, PARTITIONS, subject, partial(validator, one)) for one in types}


@cache
def schema(event_type: str, version: int) -> dict[str, Any]:
    """The JSON Schema of one version of one type's data."""
    text = files("board_events").joinpath(f"schemas/{event_type}.v{version}.json").read_text(encoding="utf-8")
    found: dict[str, Any] = json.loads(text)
    return found


@cache
def validator(event_type: str, version: int) -> Validator:
    made: Validator = _Strict(schema(event_type, version), format_checker=_FORMATS)
    return made


def _pattern(validator: Validator, pattern: str, text: Any, schema: Any) -> Iterator[ValidationError]:
    """All patterns of the catalog have both anchors."""
    if isinstance(text, str) and not re.fullmatch(pattern, text):
        yield ValidationError(f"{text!r} does not match {pattern!r}")


_FORMATS = FormatChecker(formats=())


@_FORMATS.checks("date-time", raises=ValueError)
def _is_time(text: object) -> bool:
    return not isinstance(text, str) or datetime.fromisoformat(text).tzinfo is not None


_Strict = extend(  # type: ignore[no-untyped-call]
    Draft202012Validator,
    validators={"pattern": _pattern},
    type_checker=Draft202012Validator.TYPE_CHECKER.redefine("integer", lambda checker, value: type(value) is int),
)

CATALOG: dict[str, Kind] = {
    **_kinds(ARTICLE_TOPIC, "article", article.CREATED, article.UPDATED, article.DELETED, article.HIDDEN),
    **_kinds(ARTICLE_TOPIC, "article", article.LIKED, article.UNLIKED, article.VIEWED),
    **_kinds(ARTICLE_TOPIC, "article", article.MODERATED, article.LIKES_COUNTED),
    **_kinds(ARTICLE_TOPIC, "decision", article.DECIDED),
    **_kinds(COMMENT_TOPIC, "decision", comment.DECIDED),
    **_kinds(COMMENT_TOPIC, "article", comment.CREATED, comment.UPDATED, comment.DELETED, comment.COUNTED),
    **_kinds(USER_TOPIC, "user", user.CREATED, user.UPDATED, user.DELETED),
    **_kinds(USER_TOPIC, "decision", user.DECIDED),
}
KINDS.update(CATALOG)
SOURCES.update({ARTICLE_TOPIC: (article.SOURCE, user.SOURCE), COMMENT_TOPIC: (comment.SOURCE,), USER_TOPIC: (user.SOURCE,)})
