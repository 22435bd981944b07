"""Takes an article and its totals from events into its document, and says when that document expires."""

from datetime import UTC, datetime, timedelta
from typing import Any

from board_events import article
from servicekit.envelope import Envelope
from servicekit.ids import is_imported, made_at

from popular import scoring
from popular.documents import Content, CountedPart, Document, Total, current_of

# The version of the documents' format. Raising it makes the worker rebuild them from Kafka (see `DocumentProjection`).
SHAPE = 8
ARTICLE = "article"
KEPT_FOR = max(scoring.PERIODS.values()) + timedelta(days=1)  # The extra day allows for clocks that differ.


def take_totals(document: Document, event: Envelope) -> Document:
    """Store each of `scoring.COUNTS` whose field the event has."""
    for ranked in scoring.COUNTS:
        if ranked.count_field in event.data:
            document = take_total(document, ranked.name, event.data[ranked.version_field], event.data[ranked.count_field])
    return document


def take_total(document: Document, part: CountedPart, version: int, count: int) -> Document:
    """Store a total, unless a newer one is stored."""
    current = current_of(document)
    stored = current["totals"].get(part)
    if stored is not None and version <= stored["version"]:
        return document
    new_totals = {**current["totals"], part: Total(version=version, count=count)}
    return {**document, "current": {**current, "totals": new_totals}}


def take_written(document: Document, data: article.Written) -> Document:
    content = _content(data, deleted=False)
    content["title"] = data["title"]
    content["writer_id"] = data["writer_id"]
    if data.get("is_emptied"):
        content["emptied"] = True
    return _take_if_newer(document, content)


def take_removed(document: Document, data: article.Removed) -> Document:
    return _take_if_newer(document, _content(data, deleted=True))


def take_response(document: Document, state: dict[str, Any]) -> Document:
    """Merge a response of the article service. It has the fields of an event, but calls the article's id `id`."""
    as_event: Any = {"article_id": state["id"], **state}
    return take_written(document, as_event)


def _content(data: article.Removed, *, deleted: bool) -> Content:
    """Pick what is kept of every article, also of a removed one."""
    created_at = datetime.fromisoformat(data["created_at"]).astimezone(UTC)
    content = Content(version=data["version"], board_id=data["board_id"], created_at=created_at.isoformat(), deleted=deleted)
    content["day"] = created_at.date().isoformat()
    if is_imported(data["article_id"]):
        content["imported"] = True
    return content


def _take_if_newer(document: Document, content: Content) -> Document:
    if "content" in document and content["version"] <= document["content"]["version"]:
        return document
    return {**document, "content": content}


def is_expired(article_id: str, now: datetime) -> bool:
    """Whether the article is too old for every list. Its id has the time of its creation, so it need not be known."""
    return now - made_at(int(article_id)) > KEPT_FOR
