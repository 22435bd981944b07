"""The optional texts and the attributes that `board_events.fields` declares. A line of an archive has them under their names."""

from collections.abc import Mapping
from typing import Any

from board_events import article, catalog, comment
from board_events.fields import OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS, POST_ATTRIBUTES

OF_POSTS = (*OPTIONAL_POST_TEXTS, *POST_ATTRIBUTES)
OF_COMMENTS = OPTIONAL_COMMENT_TEXTS


def of_line(line: Mapping[str, Any]) -> dict[str, Any]:
    """Pick these fields from a line. Raises ValueError if the event of its post or comment would not allow a value."""
    names, event_type = (OF_COMMENTS, comment.CREATED) if "parent" in line else (OF_POSTS, article.CREATED)
    fields = {name: line[name] for name in names if name in line}
    if not fields:
        return {}
    validator = catalog.validator(event_type, max(catalog.CATALOG[event_type].versions))
    for error in validator.iter_errors(fields):
        if error.path:  # The errors without a path are about the event's other fields, which are missing here.
            raise ValueError(f"{error.path[0]}: {error.message}")
    return fields
