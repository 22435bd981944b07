"""Reads articles for the API from the projection, a read model in Valkey, and asks the owning services for what it lacks.

The projection is eventually consistent, so every result says where it came from and how far the projection is behind
(`Provenance`). A caller who has just written can ask for a minimum version, and so read their own write. Every public function
raises Unavailable, which becomes a 503, if Valkey is down.

The owning services are article and comment (see `owners`). A document consists of parts, each with its own version, and a
tombstone is the part that a deletion leaves (see `documents`). To save memory, `tasks.prune` drops the texts of old articles.
When Valkey is nearly full, old articles leave it altogether (see `eviction`), and lists continue from the article service.
A read's `cutoff` says how far that eviction has gone. Its `is_full` says that Valkey has no room left, so the projection may have
stopped updating. An index is a list of article ids, sorted by score: by age (NEW), last comment (ACTIVE) or likes (LIKED).
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, Self, TypeGuard

from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from board_rules.reading.policy import UNRESTRICTED, Scope
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import configured_projection, live_store
from servicekit.consuming.reads import Cutoff, Found, Ranking, ReadResult, Reference, may_be_evicted
from servicekit.consuming.store import ProjectionStore
from servicekit.rest.fields import ID
from servicekit.rest.problems import NotFound, Unavailable

from read_view import projection
from read_view.documents import Document
from read_view.owners import Listed, OwningServices
from read_view.projection import ACTIVE, ALL_BOARDS, ARTICLE, LIKED, NEW, USER

log = logging.getLogger(__name__)
PROJECTION, OWNER = "projection", "origin"  # The values of the header X-Source.
ARTICLE_PARTITIONS = [(ARTICLE_TOPIC, number) for number in range(PARTITIONS)]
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
    lag_ms: int | None  # How long ago the consumer was last at the end of all partitions; None if it never was.
    evicted_below: int | None = None  # Articles with lower ids may have been evicted; None if none was.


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


class Missing(NotFound):
    """There is no such article (404). The response still gets the headers of `provenance`."""

    def __init__(self, article_id: str, provenance: Provenance) -> None:
        super().__init__(f"article not found: {article_id}")
        self.provenance = provenance


class Deleted(APIException):
    """The article was deleted, or staff have hidden it (410)."""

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
def _unavailable_if_valkey_is_down() -> Iterator[None]:
    try:
        yield
    except DependencyDown as error:
        raise Unavailable(str(error)) from error


def _provenance(source: str, read: ReadResult) -> Provenance:
    return Provenance(source, read.age_ms(), read.lag_ms(ALL_PARTITIONS), read.cutoff.id if read.cutoff else None)


def article_get(
    article_id: str,
    *,
    at_least: int = 0,
    moderation_at_least: int = 0,
    authorization: str | None = None,
    liked_known_at: int | None = None,
) -> Result:
    """Return one article with its text and its counts.

    If the projection lacks it, or has lower versions than `at_least` and `moderation_at_least`, the owning services are asked. If
    they are down, the result can have lower versions than those requested.

    `authorization` is the reader's Authorization header. With it, `liked` says whether the reader likes the article, which takes
    a request to the article service. A caller who has `liked` from an earlier response can pass that response's `like_version` as
    `liked_known_at`. If the version is still the same, the request is skipped and `liked` is None. It is also None if the request
    fails or is slow.

    Raises Missing if there is no such article, Deleted if it is deleted or hidden, and Unavailable if the projection lacks its
    text and the article service does not respond.
    """
    # This request runs in another thread while the projection is read.
    future = _owners().request_liked(article_id, authorization) if authorization is not None and liked_known_at is None else None
    versions = {"content": at_least, projection.MODERATION: moderation_at_least}
    with _unavailable_if_valkey_is_down():
        read = _store().read(ARTICLE, [article_id], reference=WRITER, whole=True)
        article, source = read.found[0], PROJECTION
        if read.is_full or not _can_serve(article.document, versions):
            article, source = _fetch(article, versions)
    provenance = _provenance(source, read)
    # An evicted article gets no tombstone, so ask the article service whether it is deleted (410) or never existed (404).
    if article.document is None and not (may_be_evicted(article_id, read.cutoff) and _owners().gone([article_id])):
        raise Missing(article_id, provenance)
    if article.document is None or projection.is_deleted(article.document):
        raise Deleted(article_id, provenance)
    body = _summary(article, article.document)
    del body["excerpt"]
    body["content"] = projection.text(article.document)
    # The likes have changed since the caller's earlier response, so the request that was skipped above is needed after all.
    if authorization is not None and liked_known_at not in (None, body["like_version"]):
        future = _owners().request_liked(article_id, authorization)
    body["liked"] = _owners().wait_for_liked(future) if future is not None else None
    return Result(body, provenance)


def _has_versions(document: Document, versions: dict[str, int]) -> bool:
    return all(projection.version(document.get(part)) >= version for part, version in versions.items())


def _can_serve(document: Document | None, versions: dict[str, int]) -> bool:
    """Whether the projection alone can serve the request: the document has the versions, and its text or a tombstone."""
    if document is None or not projection.is_known(document):
        return False
    return _has_versions(document, versions) and (projection.is_deleted(document) or projection.text(document) is not None)


def _fetch(article: Found, versions: dict[str, int]) -> tuple[Found, str]:
    """Fetch the article from the owning services, and return it with its source.

    If they are down, the projection's older version is returned, provided that it has the text or is a tombstone.
    """
    stored = article.document if projection.is_known(article.document) else None
    try:
        document = _owners().articles([article.id])[0]
        if document is not None and not _has_versions(document, versions):
            # Concurrent reads share one request (see `owners`), which may have been sent before this version was written. A
            # second request is sent after that one has ended, so it sees the write.
            document = _owners().articles([article.id])[0]
    except Unavailable:
        if stored is None or (projection.text(stored) is None and not projection.is_deleted(stored)):
            raise
        return article, PROJECTION
    # The projection has the article but its owner does not: it was deleted or hidden, and that event has not arrived yet.
    if document is None and stored is not None:
        document = GONE
    # If the projection lacked the article, the first read could not know its writer.
    writer = article.other  # `other` is the user's document that WRITER refers to.
    if document is not None and writer is None and not projection.is_deleted(document):
        writer = _store().documents(USER, [document["content"]["writer_id"]])[0]
    return Found(article.id, document, writer, article.event), OWNER


def _summary(article: Found, document: Document) -> dict[str, Any]:
    event = dict(zip(("topic", "partition", "offset"), article.event, strict=True)) if article.event is not None else None
    return {**projection.summary(article.id, document, article.other), "event": event}


def articles_by_id(article_ids: Sequence[str], *, whole: bool = False) -> Result:
    """Return those of the articles that exist, in the order of the ids, and the ids of the deleted or hidden ones.

    Articles that the projection lacks are fetched from the owning services, and are left out if those are down.
    """
    with _unavailable_if_valkey_is_down():
        read, source = _store().read(ARTICLE, article_ids, reference=WRITER, whole=whole), PROJECTION
        missing_ids = [found.id for found in read.found if read.is_full or not projection.is_known(found.document)]
        if missing_ids:
            try:
                read, source = _with_fetched(read, missing_ids), OWNER
            except Unavailable as error:
                log.warning("some articles may be missing: %s", error)
    found, source = _with_texts(read.found, source) if whole else (read.found, source)
    items = _items(found, whole=whole)
    deleted = [article.id for article in found if projection.is_known(article.document) and not _is_shown(article.document)]
    return Result({"items": items, "next_cursor": None, "total": len(items), "deleted": deleted}, _provenance(source, read))


def _with_fetched(read: ReadResult, missing_ids: Sequence[str]) -> ReadResult:
    """Fetch the missing articles and put them into `read`. Reading Valkey again would miss them if it has no room for them."""
    fetched = dict(zip(missing_ids, _owners().articles(missing_ids), strict=True))
    writer_ids = {article_id: document["content"]["writer_id"] for article_id, document in fetched.items() if _is_shown(document)}
    writers = dict(zip(writer_ids, _store().documents(USER, list(writer_ids.values())), strict=True))
    # A purge (data erasure) deletes the comments of articles reported as deleted. So ask the owner which absent ones really are.
    absent_ids = [article_id for article_id in missing_ids if not fetched[article_id]]
    deleted_ids = _owners().gone([key for key in absent_ids if read.is_full or may_be_evicted(key, read.cutoff)])

    def completed(article: Found) -> Found:
        document = fetched[article.id] or (GONE if article.id in deleted_ids else article.document)
        return replace(article, document=document, other=writers.get(article.id))

    return replace(read, found=[completed(article) if article.id in fetched else article for article in read.found])


def article_list(board_id: str | None, page: Page, sort: str = NEW) -> Result:
    """Return a page of one board, or of all boards. The first page also has the pinned articles.

    Until the consumer has reached the end of the log once, the projection may lack articles. The article service's list is used
    then, which is always newest first. If that service is down, the projection's incomplete page is returned. Raises Unavailable
    if that page is empty, or if the projection has no such list yet.
    """
    pinned = projection.pinned_index(board_id) if page.is_first else None
    names = _list_names(board_id, page.scope)
    filters = {"board_id": board_id} if board_id is not None else {}
    with _unavailable_if_valkey_is_down():
        read = _read_page(_indexes(names, sort), page, pinned)
        # After an upgrade, the projection in the older document format is read until its rebuild ends. The only lists that every
        # older format has are those of single boards, newest first.
        has_list = read.is_current or (board_id is not None and sort == NEW)
        # The order ACTIVE also depends on the events of comments. The others need only the article topic.
        if not has_list or not read.has_seen_end(ALL_PARTITIONS if sort == ACTIVE else ARTICLE_PARTITIONS):
            try:
                return _list_from_owner(board_id, read, page)
            except Unavailable as error:
                if not has_list or not read.found:
                    raise
                log.warning("the list may not be complete: %s", error)
        elif read.cutoff is not None or read.is_full:
            return _PartialList(names, filters, read, page).result(sort, with_pinned=pinned is not None)
    return _page_result(read, page, sort, with_pinned=pinned is not None)


def _list_names(board_id: str | None, scope: Scope) -> list[str]:
    """Name the lists to merge: one per board for a restricted reader. Filtering ALL_BOARDS is slow with many private articles."""
    if board_id is not None:
        return [f"board:{board_id}"] if scope.may_read_board(board_id) else []
    return [ALL_BOARDS] if scope.board_ids is None else [f"board:{board_id}" for board_id in scope.board_ids]


def _indexes(names: Sequence[str], sort: str) -> str | tuple[str, ...]:  # A `Ranking` takes one index, or several to merge.
    indexes = tuple(projection.index(name, sort) for name in names)
    return indexes[0] if len(indexes) == 1 else indexes


def only_readable(result: Result, scope: Scope) -> Result:
    """Remove from a list what the reader may not read now. The event of a move to a private board may not have arrived yet.

    Both an article's current board and its board in the projection must be readable. Otherwise an article that was edited and
    then moved to a public board could be shown with its old, private text.
    """
    if scope.sees_all:
        return result
    body = dict(result.body)
    items = [*body["items"], *body.get("pinned", ())]
    ids = [item["id"] for item in items if scope.may_read_board(item["board_id"])]
    readable = scope.readable([*ids, *body.get("deleted", ())])
    for name in body.keys() & {"items", "pinned"}:
        body[name] = [item for item in body[name] if item["id"] in readable]
    if "deleted" in body:
        body["deleted"] = [article_id for article_id in body["deleted"] if article_id in readable]
    body["total"] -= len(result.body["items"]) - len(body["items"])
    return Result(body, result.provenance)


def articles_of_writer(writer_id: str, page: Page) -> Result:
    """Return a page of one writer's articles, newest first.

    A projection that has not yet read the whole log returns the articles that it has so far. Raises Unavailable if that is
    nothing, or if the projection still has an older document format.
    """
    with _unavailable_if_valkey_is_down():
        read = _read_page(f"writer:{writer_id}", page)
        partial_list = _PartialList([f"writer:{writer_id}"], {"writer_id": writer_id}, read, page)
        # A writer's index mixes all boards, so only the article service can page through some of them.
        if not page.scope.sees_all:
            total = _owners().count(writer_id=writer_id, authorization=page.authorization)
            return Result(partial_list.from_owner(NEW) | {"total": total}, _provenance(OWNER, read))
        if read.is_current and (read.cutoff is not None or read.is_full):
            return partial_list.result(NEW)
    if not read.is_current or not (read.found or read.has_seen_end(ARTICLE_PARTITIONS)):
        raise Unavailable("the lists of writers are being built; try again soon")
    return _page_result(read, page, NEW)


def _read_page(index: str | tuple[str, ...], page: Page, beside: str | None = None) -> ReadResult:
    """Read a page of an index, and one more item to learn whether a next page exists. `beside` names a second index to read."""
    ranking = Ranking(index, page.size + 1, skip=(page.number - 1) * page.size, beside=beside)
    if page.behind is not None:
        ranking = replace(ranking, before=page.behind.article_id, score=page.behind.score)
    return _store().read(ARTICLE, ranking, reference=WRITER, whole=page.whole)


def _page_result(read: ReadResult, page: Page, sort: str, *, with_pinned: bool = False) -> Result:
    articles = read.found[: page.size]
    next_cursor = Position(articles[-1].id, sort, articles[-1].score).cursor() if len(read.found) > page.size else None
    articles, source = _with_texts(articles, PROJECTION) if page.whole else (articles, PROJECTION)
    body = {"items": _items(articles, whole=page.whole), "next_cursor": next_cursor, "sort": sort, "total": read.total}
    if with_pinned:
        pinned, source = _with_texts(read.beside, source) if page.whole else (read.beside, source)
        body["pinned"] = _items(pinned, whole=page.whole)
    return Result(body, _provenance(source, read))


def _list_from_owner(board_id: str | None, read: ReadResult, page: Page) -> Result:
    """Build a page from the article service's list.

    That service does not count, so `total` is an estimate that takes all earlier pages to be full. An empty page proves nothing
    about the earlier ones, so it has the count of the projection.
    """
    if page.behind is not None and page.behind.sort != NEW:
        raise Unavailable(f"the next page of the order {page.behind.sort} is not known yet; try again soon")
    cursor = page.behind.cursor() if page.behind is not None else None
    listed = _owners().page(
        board_id, number=page.number, size=page.size, cursor=cursor, whole=page.whole, authorization=page.authorization
    )
    items = _listed_items(listed.items, board_id, whole=page.whole)
    earlier = (page.number - 1) * page.size if listed.items else 0
    total = max(read.total, earlier + len(items) + (listed.next_cursor is not None))
    body = {"items": items, "next_cursor": listed.next_cursor, "sort": NEW, "total": total}
    if page.is_first:
        body["pinned"] = [item for item in _listed_items(listed.pinned, board_id, whole=page.whole) if item["pinned"]]
    return Result(body, _provenance(OWNER, read))


@dataclass(frozen=True)
class _PartialList:
    """A page of a list that the projection may have only in part, because articles were evicted or Valkey is full.

    `names` are the list's indexes, `filters` select the same list at the article service, and `read` is the projection's page.
    """

    names: Sequence[str]
    filters: dict[str, str]
    read: ReadResult
    page: Page

    def result(self, sort: str, *, with_pinned: bool = False) -> Result:
        """Build the page. If the article service is down, a first page is served incomplete, and others raise Unavailable."""
        read, page = self.read, self.page
        projection_result = _page_result(read, page, sort, with_pinned=with_pinned)
        body = projection_result.body | {"total": self._total()}
        if not self._needs_owner(sort):
            return Result(body, projection_result.provenance)
        try:
            starts_while_full = read.is_full and page.behind is None  # Then the order ACTIVE may be stale, so NEW is served.
            if sort == ACTIVE and read.cutoff is not None and not starts_while_full:
                return Result(body | self._by_activity(read.cutoff), _provenance(OWNER, read))
            body |= self.from_owner(LIKED if sort == LIKED else NEW)
        except Unavailable as error:
            if not page.is_first or not read.found:
                raise
            log.warning("the list may not be complete: %s", error)
            return Result(body, projection_result.provenance)
        # This page came from the article service alone, so report no lag.
        return Result(body, replace(_provenance(OWNER, read), lag_ms=0))

    def _needs_owner(self, sort: str) -> bool:
        """Whether the projection's page may lack articles, because Valkey is full or the page reaches the evicted range."""
        read, cutoff = self.read, self.read.cutoff
        # The article service cannot continue a list by activity, so it serves one only from the top, and newest first.
        if read.is_full and (sort != ACTIVE or self.page.behind is None):
            return True
        if cutoff is None:
            return False
        # An evicted article may have any number of likes, and evicted articles may follow the projection's last page.
        if sort == LIKED or len(read.found) <= self.page.size:
            return True
        return read.found[-1].score <= cutoff.score if sort == ACTIVE else may_be_evicted(read.found[-1].id, cutoff)

    def _total(self) -> int:  # The owner counts below the cutoff, and the projection counts the rest.
        cutoff = self.read.cutoff
        if cutoff is None:
            return self.read.total
        old_count = _owners().total(self.page.scope.cache_key, self.page.authorization, before_id=cutoff.id, **self.filters)
        return max(self.read.total, old_count + sum(_store().count_from(name, cutoff.id) for name in self.names))

    def from_owner(self, sort: str) -> dict[str, Any]:
        """Fetch the page from the article service, by likes or newest first, and return the fields of the response body."""
        page = self.page
        query: dict[str, Any] = {"by_likes": sort == LIKED, "skip": (page.number - 1) * page.size, "limit": page.size}
        if page.behind is not None:
            query |= {"before_id": page.behind.article_id, "like_count": page.behind.score}
        listed, has_more = _owners().slice(whole=page.whole, authorization=page.authorization, **query, **self.filters)
        articles = [article for article, _ in listed]
        cursor = Position(articles[-1]["id"], sort, articles[-1]["like_count"]).cursor() if has_more else None
        items = _listed_items(listed, self.filters.get("board_id"), whole=page.whole)
        return {"items": items, "next_cursor": cursor, "sort": sort}

    def _by_activity(self, cutoff: Cutoff) -> dict[str, Any]:
        """List the articles that were active after the cutoff, and then all others, newest first.

        Neither owning service knows the order by activity on its own. A cursor into the second part has the score 0.
        """
        page, skip = self.page, (self.page.number - 1) * self.page.size
        active = [article for article in self.read.found if article.score > cutoff.score]
        if skip:  # The article service must skip only those items of the earlier pages that belong to the second part.
            earlier = _read_page(_indexes(self.names, ACTIVE), Page(skip, behind=page.behind)).found[:skip]
            skip -= sum(article.score > cutoff.score for article in earlier)
        before_id = page.behind.article_id if page.behind is not None and page.behind.score == 0 else str(cutoff.id)
        limit = page.size - len(active)
        listed, has_more = _owners().slice(
            whole=page.whole, authorization=page.authorization, before_id=before_id, skip=skip, limit=limit, **self.filters
        )
        # Each pair is an article and its comment counts. Keep only the articles that are not in the first, active part.
        old_pairs = [pair for pair in listed if projection.score(projection.take_responses(None, *pair), ACTIVE) <= cutoff.score]
        items = _items(_with_texts(active, OWNER)[0] if page.whole else active, whole=page.whole)
        item_ids = {item["id"] for item in items}
        older_items = _listed_items(old_pairs, self.filters.get("board_id"), whole=page.whole)
        items += [item for item in older_items if item["id"] not in item_ids]
        next_position = Position(listed[-1][0]["id"] if listed else before_id, ACTIVE)
        return {"items": items, "next_cursor": next_position.cursor() if has_more else None}


def _listed_items(listed: Listed, board_id: str | None, *, whole: bool) -> list[dict[str, Any]]:
    """Merge the article service's items with the projection, which may know of a later edit, move or deletion."""
    if not listed:
        return []
    read_result = _store().read(ARTICLE, [article["id"] for article, _ in listed], reference=WRITER, whole=whole)
    writers = _store().documents(USER, [article["writer_id"] for article, _ in listed])
    articles = [
        Found(stored.id, projection.take_responses(stored.document, article, comments), writer, stored.event)
        for stored, (article, comments), writer in zip(read_result.found, listed, writers, strict=True)
    ]
    items = _items(_with_texts(articles, OWNER)[0] if whole else articles, whole=whole)
    return [item for item in items if board_id in (None, item["board_id"])]


def _with_texts(articles: Sequence[Found], source: str) -> tuple[Sequence[Found], str]:
    """Fetch the texts that were pruned, in one request. Returns the articles and their source.

    If the article service is down, the articles are returned without those texts.
    """
    ids = [article.id for article in articles if _is_shown(article.document) and projection.text(article.document) is None]
    if not ids:
        return articles, source
    try:
        with _unavailable_if_valkey_is_down():
            fetched = dict(zip(ids, _owners().articles(ids), strict=True))
    except Unavailable as error:
        log.warning("some articles are listed without their content: %s", error)
        return articles, source
    articles = [replace(item, document=fetched[item.id] or GONE) if item.id in fetched else item for item in articles]
    return articles, OWNER


def _is_shown(document: Document | None) -> TypeGuard[Document]:
    return document is not None and projection.is_known(document) and not projection.is_deleted(document)


def _items(articles: Sequence[Found], *, whole: bool) -> list[dict[str, Any]]:
    """Build the items of a list, without the articles that turned out to be deleted or unknown."""
    return [
        _summary(article, article.document) | ({"content": projection.text(article.document)} if whole else {})
        for article in articles
        if _is_shown(article.document)
    ]
