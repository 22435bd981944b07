"""Reading: the projection first, the owners for what it lacks. Every answer says where it comes from."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, Self, TypeGuard

from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import configured_projection, live_store
from servicekit.consuming.reads import Found, Ranking, ReadResult, Reference
from servicekit.consuming.store import Document, ProjectionStore
from servicekit.rest.fields import ID
from servicekit.rest.problems import NotFound, Unavailable

from read_view import projection
from read_view.owners import Listed, OwningServices
from read_view.projection import ACTIVE, ALL_BOARDS, ARTICLE, LIKED, NEW, USER

log = logging.getLogger(__name__)
PROJECTION, OWNER = "projection", "origin"
ARTICLE_PARTITIONS = [(ARTICLE_TOPIC, number) for number in range(PARTITIONS)]
ALL_PARTITIONS = configured_projection().partitions
WRITER = Reference("writer_id", USER)
# An article that its origin no longer has, while the event of its deletion is on the way.
GONE: Document = {"content": {"deleted": True}}
# Newest first it is an article's id, as in the article service, so that either can go on. Times in milliseconds have 13 digits;
# beyond 15 Valkey would round.
POSITION = f"(({ACTIVE}|{LIKED})-[0-9]{{1,15}}-)?{ID}"


@dataclass(frozen=True)
class Provenance:
    """Where an answer comes from, and how current the projection is."""

    source: str
    # How long ago the last event happened that it has taken; None before the first.
    age_ms: int | None
    # How long ago it had all events that there were; None when it never had.
    lag_ms: int | None


@dataclass(frozen=True)
class Position:
    """The last article of a page, and its place in the order of the list; the next page begins behind it."""

    article_id: str
    sort: str = NEW
    score: int = 0

    @classmethod
    def parse(cls, text: str) -> Self:
        """What a cursor of the form POSITION says."""
        *order, article_id = text.split("-")
        sort, score = order or (NEW, "0")
        return cls(article_id, sort, int(score))

    def cursor(self) -> str:
        return self.article_id if self.sort == NEW else f"{self.sort}-{self.score}-{self.article_id}"


@dataclass(frozen=True)
class Page:
    """Which part of a list: by its number, counted from the first one or from a position."""

    size: int
    number: int = 1
    behind: Position | None = None
    # Whether the items have their `content`.
    whole: bool = False

    @property
    def is_first(self) -> bool:
        return self.number == 1 and self.behind is None


@dataclass(frozen=True)
class Result:
    """A body and where it comes from."""

    body: dict[str, Any]
    provenance: Provenance


class Missing(NotFound):
    """There is no such article, as far as `provenance` knows."""

    def __init__(self, article_id: str, provenance: Provenance) -> None:
        super().__init__(f"article not found: {article_id}")
        self.provenance = provenance


class Deleted(APIException):
    """There was such an article: it was deleted, or staff have hidden it."""

    status_code = status.HTTP_410_GONE
    default_code = "deleted"

    def __init__(self, article_id: str, provenance: Provenance) -> None:
        super().__init__(f"article {article_id} is no longer available")
        self.provenance = provenance


@cache
def _store() -> ProjectionStore:
    return live_store()


@cache
def _owners() -> OwningServices:
    return OwningServices(_store())


@contextmanager
def _needing_the_store() -> Iterator[None]:
    try:
        yield
    except DependencyDown as error:
        raise Unavailable(str(error)) from error


def _provenance(source: str, read: ReadResult) -> Provenance:
    return Provenance(source, read.age_ms(), read.lag_ms(ALL_PARTITIONS))


# One article.


def article_get(
    article_id: str,
    *,
    at_least: int = 0,
    moderation_at_least: int = 0,
    authorization: str | None = None,
    liked_known_at: int | None = None,
) -> Result:
    """The article, in these versions or newer ones if the origin can be asked. Missing, Deleted, Unavailable.

    `authorization`: the header of a reader with a valid token, who wants to know whether he likes it, unless its
    `like_version` is still `liked_known_at`.
    """
    liked = _owners().request_liked(article_id, authorization) if authorization is not None and liked_known_at is None else None
    versions = {"content": at_least, projection.MODERATION: moderation_at_least}
    with _needing_the_store():
        read = _store().read(ARTICLE, [article_id], reference=WRITER, whole=True)
        found, source = read.found[0], PROJECTION
        if not _is_enough(found.document, versions):
            found, source = _fetch(found, versions)
    provenance = _provenance(source, read)
    if found.document is None:
        raise Missing(article_id, provenance)
    if projection.is_deleted(found.document):
        raise Deleted(article_id, provenance)
    body = _summary(found, found.document)
    del body["excerpt"]
    body["content"] = projection.text(found.document)
    if authorization is not None and liked_known_at not in (None, body["like_version"]):
        liked = _owners().request_liked(article_id, authorization)
    body["liked"] = _owners().wait_for_liked(liked) if liked is not None else None
    return Result(body, provenance)


def _has_versions(document: Document, versions: dict[str, int]) -> bool:
    """Whether each of these parts has that version, or a newer one."""
    return all(projection.version(document.get(part)) >= version for part, version in versions.items())


def _is_enough(document: Document | None, versions: dict[str, int]) -> bool:
    """Whether the article can be shown without asking its origin."""
    if document is None or not projection.is_known(document):
        return False
    return _has_versions(document, versions) and (projection.is_deleted(document) or projection.text(document) is not None)


def _fetch(found: Found, versions: dict[str, int]) -> tuple[Found, str]:
    """What the origin has, and that it does. While it is down, an older version is better than nothing."""
    known = found.document if projection.is_known(found.document) else None
    try:
        document = _owners().articles([found.id])[0]
        if document is not None and not _has_versions(document, versions):
            # The answer was to a question that left before this version was written.
            document = _owners().articles([found.id])[0]
    except Unavailable:
        if known is None or (projection.text(known) is None and not projection.is_deleted(known)):
            raise
        return found, PROJECTION
    if document is None and known is not None:
        document = GONE
    writer = found.other
    if document is not None and writer is None and not projection.is_deleted(document):
        writer = _store().documents(USER, [document["content"]["writer_id"]])[0]
    return Found(found.id, document, writer, found.event), OWNER


def _summary(found: Found, document: Document) -> dict[str, Any]:
    event = dict(zip(("topic", "partition", "offset"), found.event, strict=True)) if found.event is not None else None
    return {**projection.summary(found.id, document, found.other), "event": event}


# Several.


def articles_by_id(article_ids: Sequence[str], *, whole: bool = False) -> Result:
    """Those of them that are there, in this order, and the ids of those that were deleted."""
    with _needing_the_store():
        read, source = _store().read(ARTICLE, article_ids, reference=WRITER, whole=whole), PROJECTION
        missing = [found.id for found in read.found if not projection.is_known(found.document)]
        if missing:
            try:
                _owners().articles(missing)
                # What they have is in the projection now.
                read, source = _store().read(ARTICLE, article_ids, reference=WRITER, whole=whole), OWNER
            except Unavailable as error:
                log.warning("some articles may be missing: %s", error)
    found, source = _with_texts(read.found, source) if whole else (read.found, source)
    items = _items(found, whole=whole)
    deleted = [
        one.id for one in found if one.document and projection.is_known(one.document) and projection.is_deleted(one.document)
    ]
    return Result({"items": items, "next_cursor": None, "total": len(items), "deleted": deleted}, _provenance(source, read))


def article_list(board_id: str | None, page: Page, sort: str = NEW) -> Result:
    """Of one board or of all. While the projection cannot know what there is, the origin is asked, newest first. Unavailable.

    The first page of a board also has its pinned articles.
    """
    pinned = projection.pinned_index(board_id) if board_id is not None and page.is_first else None
    with _needing_the_store():
        read = _read_page(projection.index(f"board:{board_id}" if board_id is not None else ALL_BOARDS, sort), page, pinned)
        # One of an older shape may lack the others.
        has_list = read.is_current or (board_id is not None and sort == NEW)
        if not has_list or not read.has_seen_end(ALL_PARTITIONS if sort == ACTIVE else ARTICLE_PARTITIONS):
            try:
                return _list_from_owner(board_id, read, page)
            except Unavailable as error:
                if not has_list or not read.found:
                    raise
                log.warning("the list may not be complete: %s", error)
    return _page_result(read, page, sort, with_pinned=pinned is not None)


def articles_of_writer(writer_id: str, page: Page) -> Result:
    """Newest first. No origin has such a list: until the projection knows all, it is what is there. Unavailable for nothing."""
    with _needing_the_store():
        read = _read_page(f"writer:{writer_id}", page)
    if not read.is_current or not (read.found or read.has_seen_end(ARTICLE_PARTITIONS)):
        raise Unavailable("the lists of writers are being built; try again soon")
    return _page_result(read, page, NEW)


def _read_page(index: str, page: Page, beside: str | None = None) -> ReadResult:
    """One more than the page has, to know whether there is a next one."""
    ranking = Ranking(index, page.size + 1, skip=(page.number - 1) * page.size, beside=beside)
    if page.behind is not None:
        ranking = replace(ranking, before=page.behind.article_id, score=page.behind.score)
    return _store().read(ARTICLE, ranking, reference=WRITER, whole=page.whole)


def _page_result(read: ReadResult, page: Page, sort: str, *, with_pinned: bool = False) -> Result:
    shown = read.found[: page.size]
    next_cursor = Position(shown[-1].id, sort, shown[-1].score).cursor() if len(read.found) > page.size else None
    shown, source = _with_texts(shown, PROJECTION) if page.whole else (shown, PROJECTION)
    body = {"items": _items(shown, whole=page.whole), "next_cursor": next_cursor, "sort": sort, "total": read.total}
    if with_pinned:
        pinned, source = _with_texts(read.beside, source) if page.whole else (read.beside, source)
        body["pinned"] = _items(pinned, whole=page.whole)
    return Result(body, _provenance(source, read))


def _list_from_owner(board_id: str | None, read: ReadResult, page: Page) -> Result:
    """What the article service lists, with what the projection knows better. `total` is what is sure: there may be more."""
    if page.behind is not None and page.behind.sort != NEW:
        raise Unavailable(f"the next page of the order {page.behind.sort} is not known yet; try again soon")
    cursor = page.behind.cursor() if page.behind is not None else None
    listed = _owners().page(board_id, number=page.number, size=page.size, cursor=cursor, whole=page.whole)
    items = _listed_items(listed.items, board_id, whole=page.whole)
    total = max(read.total, (page.number - 1) * page.size + len(items) + (listed.next_cursor is not None))
    body = {"items": items, "next_cursor": listed.next_cursor, "sort": NEW, "total": total}
    if board_id is not None and page.is_first:
        body["pinned"] = [item for item in _listed_items(listed.pinned, board_id, whole=page.whole) if item["pinned"]]
    return Result(body, _provenance(OWNER, read))


def _listed_items(listed: Listed, board_id: str | None, *, whole: bool) -> list[dict[str, Any]]:
    """Articles of the origin's list, without those that the projection knows to have left it meanwhile."""
    if not listed:
        return []
    known = _store().read(ARTICLE, [article["id"] for article, _ in listed], reference=WRITER, whole=whole)
    writers = _store().documents(USER, [article["writer_id"] for article, _ in listed])
    found = [
        Found(one.id, projection.take_responses(one.document, article, comments), writer, one.event)
        for one, (article, comments), writer in zip(known.found, listed, writers, strict=True)
    ]
    items = _items(_with_texts(found, OWNER)[0] if whole else found, whole=whole)
    return [item for item in items if board_id in (None, item["board_id"])]


def _with_texts(found: Sequence[Found], source: str) -> tuple[Sequence[Found], str]:
    """The articles with the texts that the projection has dropped, by one question to the origin; and where they come from."""
    missing = [one.id for one in found if _is_shown(one.document) and projection.text(one.document) is None]
    if not missing:
        return found, source
    try:
        with _needing_the_store():
            asked = dict(zip(missing, _owners().articles(missing), strict=True))
    except Unavailable as error:
        log.warning("some articles are listed without their content: %s", error)
        return found, source
    return [replace(one, document=asked[one.id] or GONE) if one.id in asked else one for one in found], OWNER


def _is_shown(document: Document | None) -> TypeGuard[Document]:
    return document is not None and projection.is_known(document) and not projection.is_deleted(document)


def _items(found: Sequence[Found], *, whole: bool) -> list[dict[str, Any]]:
    """One that was deleted while the page was put together is passed over."""
    return [
        _summary(one, one.document) | ({"content": projection.text(one.document)} if whole else {})
        for one in found
        if _is_shown(one.document)
    ]
