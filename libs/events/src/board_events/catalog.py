"""The catalog of the board's event types: every `EventType` that `article`, `comment` and `user` declare.

Adding them to servicekit's `KINDS` gives them the board's partitions and its stricter rules. README.md of this package says which
changes are compatible.
"""

from typing import Any

from servicekit.envelope import KINDS, SOURCES, EventType, Kind

from board_events import article, comment, user
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS, USER_TOPIC

CATALOG: dict[str, EventType[Any]] = {
    str(value): value for module in (article, comment, user) for value in vars(module).values() if isinstance(value, EventType)
}


def schema(event_type: str, version: int) -> dict[str, Any]:
    """Return the JSON Schema for the data of an event type in one version. Raises FileNotFoundError if there is none."""
    if event_type not in CATALOG or version not in CATALOG[event_type].versions:
        raise FileNotFoundError(f"no file of board_events declares version {version} of {event_type}")
    return CATALOG[event_type].schema(version)


KINDS.update({name: Kind(event_type, PARTITIONS) for name, event_type in CATALOG.items()})
# The services that publish on each topic. The web service (`user.SOURCE`) also publishes the views of articles.
SOURCES.update({ARTICLE_TOPIC: (article.SOURCE, user.SOURCE), COMMENT_TOPIC: (comment.SOURCE,), USER_TOPIC: (user.SOURCE,)})
