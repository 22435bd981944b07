"""Helpers for the search service's tests: events with any text, and an index that consumes them and answers queries."""

import itertools
from dataclasses import replace
from datetime import timedelta
from typing import Any

from django.test import Client
from event_histories import BEGIN, History
from search.indexing import Indexing
from search.tables import TOPICS
from servicekit.consuming.positions import Progress
from servicekit.envelope import Envelope

NOW_MS = 1_800_000_000_000
PARTITIONS = [(topic, number) for topic in TOPICS for number in range(3)]
_numbers = itertools.count(1)


def saying(event: Envelope, **data: Any) -> Envelope:
    """Copy an event with other data."""
    return replace(event, data=event.data | data)


def post(title: str = "a title", content: str = "", *, board_id: str = "1", **data: Any) -> tuple[History, Envelope]:
    """Return the history and the creation event of a new article, a second newer than the one before. It is not indexed."""
    number = next(_numbers)
    history = History(str(number), board_id)
    return history, saying(history.create(BEGIN + timedelta(seconds=number), title), content=content, **data)


class Index:
    """The live search index."""

    def __init__(self) -> None:
        self.indexing = Indexing()

    def take(self, *events: Envelope) -> None:
        """Index these events, as a consumer that has then reached the end of the log."""
        self.indexing.apply_all([], events)
        positions = self.indexing.store.begin(PARTITIONS)
        self.indexing.store.note_progress({key: Progress(offset, offset, True) for key, offset in positions.items()})

    def write(self, title: str = "a title", content: str = "", **more: Any) -> History:
        """Index a new post, and return its `History`."""
        history, event = post(title, content, **more)
        self.take(event)
        return history

    def ask(self, q: str, **query: Any) -> dict[str, Any]:
        """Return the response to a search."""
        answer = Client().get("/v1/search", {"q": q, **query})
        assert answer.status_code == 200, answer.content
        found: dict[str, Any] = answer.json()
        return found

    def found(self, q: str, **query: Any) -> list[str]:
        """The ids of articles and comments, in the order of the first page."""
        return [hit["comment_id"] or hit["article_id"] for hit in self.ask(q, **query)["items"]]

    def entries(self) -> list[dict[str, Any]]:
        return list(Client().get("/v1/entries", {"page_size": 100}).json()["items"])


def marked(part: dict[str, Any]) -> list[str]:
    return [part["text"][start:stop] for start, stop in part["marks"]]
