"""Released functions that the service itself does not use. `_aliases` keeps them at their former paths.

They are the handlers of `consumers`, but take only the data of an event.
"""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from search import consumers
from search.entries import Entries

Data = dict[str, Any]


def _with_data(handler: Callable[[Entries, Any], None]) -> Callable[[Entries, Data], None]:
    return lambda entries, data: handler(entries, SimpleNamespace(data=data))


HANDLERS = {event_type: _with_data(handler) for event_type, handler in consumers.group.handlers.items()}
article_written = _with_data(consumers.article_written)
article_hidden = _with_data(consumers.article_hidden)
article_deleted = _with_data(consumers.article_deleted)
comment_deleted = _with_data(consumers.comment_deleted)


def comment_written(entries: Entries, data: Data) -> None:
    _with_data(consumers.comment_created if "created_at" in data else consumers.comment_updated)(entries, data)
