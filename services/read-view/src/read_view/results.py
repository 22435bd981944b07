"""The types of a read and of its result, and the steps that `selectors` and `fallback` share to build a result from documents.

To save memory, `tasks.prune` drops the texts of old articles. A list with whole texts fetches those from the article service.
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import Enum
from functools import cache
from typing import Any, Self, TypeGuard

from board_rules.reading.lag import ARTICLE_SERVICE, is_behind
from board_rules.reading.policy import UNRESTRICTED, Scope
from servicekit.consuming import DependencyDown
from servicekit.projections import Found, ProjectionStore, Ranking, ReadResult, Reference, configured_projection, live_store
from servicekit.rest.fields import ID
from servicekit.rest.problems import Unavailable

from read_view import projection
from read_view.documents import Document
from read_view.owners import OwningServices
from read_view.projection import ACTIVE, ARTICLE, LIKED, NEW, USER

log = logging.getLogger(__name__)
PROJECTION, OWNER = "projection", "origin"  # The values of the header X-Source.
ALL_PARTITIONS = configured_projection().partitions
# Makes a read also return the user's document that each article's `writer_id` names, in the same round trip.
WRITER = Reference("writer_id", USER)
# Stands in for an article that the article service no longer has, while the event of its deletion has not arrived yet.
GONE: Document = {"content": {"version": 0, "deleted": True}}
# The pattern of a cursor: ID, or SORT-SCORE-ID. The first form is also the article service's, so either service can continue the
# other's list. Valkey's scores are doubles, which are exact up to 15 digits; a time in milliseconds has 13.
POSITION = f"(({ACTIVE}|{LIKED})-[0-9]{{1,15}}-)?{ID}"


@dataclass(frozen=True)
class Provenance:
    """Where a result came from, and how current the projection is. The API sends this as headers."""

    source: str
    age_ms: int | None  # The age of the last event that the projection has applied; None before the first one.
    lag_ms: int | None  # How long ago the consumer was last at the end of all partitions; None if that is not known.
    evicted_below: int | None = None  # Articles with lower ids may have been evicted; None if none was.
    needs_confirming: bool = False  # Whether the result has articles of a projection that may have missed their deletion.
    # Whether the feed of changes may miss what happens to the articles, before an upgrade's rebuild or with a full Valkey.
    is_off_feed: bool = False


class Reuse(Enum):
    """How long a cache may keep one article, unless the feed of changes announces a change of it."""

    NEVER = "A failure has left something out, which the next request may get."
    BRIEFLY = "It can change without an announcement."
    UNTIL_CHANGED = "All of it is from a projection that announces its changes."


@dataclass(frozen=True)
class Position:
    """A parsed cursor: the last article of a page and its score. The next page begins after it."""

    article_id: str
    sort: str = NEW
    score: int = 0

    @classmethod
    def parse(cls, text: str) -> Self:
        *order, article_id = text.split("-")
        sort, score = order or (NEW, "0")
        return cls(article_id, sort, int(score))

    def cursor(self) -> str:
        return self.article_id if self.sort == NEW else f"{self.sort}-{self.score}-{self.article_id}"


@dataclass(frozen=True)
class Page:
    """The requested part of a list. `number` counts from the cursor `behind`, or from the top if there is none."""

    size: int
    number: int = 1
    behind: Position | None = None
    whole: bool = False  # Whether the items have their full text, `content`, and not only an excerpt.
    # The boards that the reader may read, and the reader's Authorization header for requests to the article service.
    scope: Scope = UNRESTRICTED
    authorization: str | None = None

    @property
    def is_first(self) -> bool:
        return self.number == 1 and self.behind is None


@dataclass(frozen=True)
class Result:
    body: dict[str, Any]
    provenance: Provenance
    # These two are only for one article. It is personal if another member could get another body.
    reuse: Reuse = Reuse.NEVER
    is_personal: bool = False


@cache
def projection_store() -> ProjectionStore:
    return live_store()


@cache
def owning_services() -> OwningServices:
    return OwningServices(projection_store())


@contextmanager
def unavailable_if_valkey_is_down() -> Iterator[None]:
    try:
        yield
    except DependencyDown as error:
        raise Unavailable(str(error)) from error


def provenance_of(source: str, read: ReadResult) -> Provenance:
    lag_ms = read.lag_ms(ALL_PARTITIONS)
    evicted_below = read.cutoff.id if read.cutoff else None
    needs_confirming = is_behind(lag_ms, ARTICLE_SERVICE, notes_head=read.notes_head)
    is_off_feed = read.is_full or not read.is_current
    return Provenance(source, read.age_ms(), lag_ms, evicted_below, needs_confirming, is_off_feed)


def has_versions(document: Document, versions: dict[str, int]) -> bool:
    return all(projection.version(document.get(part)) >= version for part, version in versions.items())


def summary_of(article: Found, document: Document) -> dict[str, Any]:
    event = dict(zip(("topic", "partition", "offset"), article.event, strict=True)) if article.event is not None else None
    return {**projection.summary(article.id, document, article.other), "event": event}


def indexes_of(names: Sequence[str], sort: str) -> str | tuple[str, ...]:  # A `Ranking` takes one index, or several to merge.
    indexes = tuple(projection.index(name, sort) for name in names)
    return indexes[0] if len(indexes) == 1 else indexes


def read_page(index: str | tuple[str, ...], page: Page, beside: str | None = None) -> ReadResult:
    """Read a page of an index, and one more item to learn whether a next page exists. `beside` names a second index to read."""
    ranking = Ranking(index, page.size + 1, skip=(page.number - 1) * page.size, beside=beside)
    if page.behind is not None:
        ranking = replace(ranking, before=page.behind.article_id, score=page.behind.score)
    return projection_store().read(ARTICLE, ranking, reference=WRITER, whole=page.whole)


def page_result(read: ReadResult, page: Page, sort: str, *, with_pinned: bool = False) -> Result:
    articles = read.found[: page.size]
    next_cursor = Position(articles[-1].id, sort, articles[-1].score).cursor() if len(read.found) > page.size else None
    articles, source = with_texts(articles, PROJECTION) if page.whole else (articles, PROJECTION)
    body = {"items": list_items(articles, whole=page.whole), "next_cursor": next_cursor, "sort": sort, "total": read.total}
    if with_pinned:
        pinned, source = with_texts(read.beside, source) if page.whole else (read.beside, source)
        body["pinned"] = list_items(pinned, whole=page.whole)
    return Result(body, provenance_of(source, read))


def with_texts(articles: Sequence[Found], source: str) -> tuple[Sequence[Found], str]:
    """Fetch the texts that were pruned, in one request. Returns the articles and their source.

    If the article service is down, the articles are returned without those texts.
    """
    ids = [article.id for article in articles if is_shown(article.document) and projection.text(article.document) is None]
    if not ids:
        return articles, source
    try:
        with unavailable_if_valkey_is_down():
            fetched = dict(zip(ids, owning_services().articles(ids), strict=True))
    except Unavailable as error:
        log.warning("some articles are listed without their content: %s", error)
        return articles, source
    articles = [replace(item, document=fetched[item.id] or GONE) if item.id in fetched else item for item in articles]
    return articles, OWNER


def is_shown(document: Document | None) -> TypeGuard[Document]:
    return document is not None and projection.is_known(document) and not projection.is_deleted(document)


def list_items(articles: Sequence[Found], *, whole: bool) -> list[dict[str, Any]]:
    """Build the items of a list, without the articles that turned out to be deleted or unknown."""
    return [
        summary_of(article, article.document) | ({"content": projection.text(article.document)} if whole else {})
        for article in articles
        if is_shown(article.document)
    ]
