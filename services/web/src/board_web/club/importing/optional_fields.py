"""The optional texts and the attributes that `board_events.fields` declares. A line of an archive has them under their names."""

from collections.abc import Mapping
from functools import cache
from typing import Any, TypedDict, get_type_hints

import msgspec
from board_events import article, comment
from board_events.fields import OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS, POST_ATTRIBUTES

OF_POSTS = (*OPTIONAL_POST_TEXTS, *POST_ATTRIBUTES)
OF_COMMENTS = OPTIONAL_COMMENT_TEXTS


def of_line(line: Mapping[str, Any]) -> dict[str, Any]:
    """Pick these fields from a line. Raises ValueError if the event of its post or comment would not allow a value."""
    names, data_type = (OF_COMMENTS, comment.Created) if "parent" in line else (OF_POSTS, article.Written)
    fields = {name: line[name] for name in names if name in line}
    for name, value in fields.items():
        try:
            msgspec.convert({name: value}, _with_only(name, data_type))
        except msgspec.ValidationError as error:
            raise ValueError(f"{name}: {error}") from error
    return fields


@cache
def _with_only(name: str, data_type: type) -> Any:
    """Return a `TypedDict` with this one field of the event, because a line lacks the event's other fields."""
    return TypedDict("Field", {name: get_type_hints(data_type, include_extras=True)[name]})  # type: ignore[operator]
