"""Completes a read from the owning services, article and comment, when the projection in Valkey cannot serve it alone.

The projection may not have received an article's event yet, or may still be under construction. When Valkey is nearly full, old
articles leave it altogether (see `upkeep.eviction`), and lists continue from the article service. A read's `cutoff` says how far
that eviction has gone. Its `is_full` says that Valkey has no room left, so the projection may have stopped updating.
"""

import logging
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from servicekit.projections import Cutoff, Found, ReadResult, may_be_evicted
from servicekit.rest.problems import Unavailable

from read_view import projection
from read_view.owners import Listed
from read_view.projection import ACTIVE, ARTICLE, LIKED, NEW, USER
from read_view.results import (
    GONE,
    OWNER,
    PROJECTION,
    WRITER,
    Page,
    Position,
    Result,
    has_versions,
    indexes_of,
    is_shown,
    list_items,
    owning_services,
    page_result,
    projection_store,
    provenance_of,
    read_page,
    with_texts,
)

log = logging.getLogger(__name__)


def fetch(article: Found, versions: dict[str, int]) -> tuple[Found, str]:
    """Fetch the article from the owning services, and return it with its source.

    If they are down, the projection's older version is returned, provided that it has the text or is a tombstone.
    """
    stored = article.document if projection.is_known(article.document) else None
    try:
        document = owning_services().articles([article.id])[0]
        if document is not None and not has_versions(document, versions):
            # Concurrent reads share one request (see `owners`), which may have been sent before this version was written. A
            # second request is sent after that one has ended, so it sees the write.
            document = owning_services().articles([article.id])[0]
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
        writer = projection_store().documents(USER, [document["content"]["writer_id"]])[0]
    return Found(article.id, document, writer, article.event), OWNER


def with_fetched(read: ReadResult, missing_ids: Sequence[str]) -> ReadResult:
    """Fetch the missing articles and put them into `read`. Reading Valkey again would miss them if it has no room for them."""
    fetched = dict(zip(missing_ids, owning_services().articles(missing_ids), strict=True))
    writer_ids = {article_id: document["content"]["writer_id"] for article_id, document in fetched.items() if is_shown(document)}
    writers = dict(zip(writer_ids, projection_store().documents(USER, list(writer_ids.values())), strict=True))
    # A purge (data erasure) deletes the comments of articles reported as deleted. So ask the owner which absent ones really are.
    absent_ids = [article_id for article_id in missing_ids if not fetched[article_id]]
    deleted_ids = owning_services().gone([key for key in absent_ids if read.is_full or may_be_evicted(key, read.cutoff)])

    def completed(article: Found) -> Found:
        document = fetched[article.id] or (GONE if article.id in deleted_ids else article.document)
        return replace(article, document=document, other=writers.get(article.id))

    return replace(read, found=[completed(article) if article.id in fetched else article for article in read.found])


def list_from_owner(board_id: str | None, read: ReadResult, page: Page) -> Result:
    """Build a page from the article service's list.

    That service does not count, so `total` is an estimate that takes all earlier pages to be full. An empty page proves nothing
    about the earlier ones, so it has the count of the projection.
    """
    if page.behind is not None and page.behind.sort != NEW:
        raise Unavailable(f"the next page of the order {page.behind.sort} is not known yet; try again soon")
    cursor = page.behind.cursor() if page.behind is not None else None
    listed = owning_services().page(
        board_id, number=page.number, size=page.size, cursor=cursor, whole=page.whole, authorization=page.authorization
    )
    items = _listed_items(listed.items, board_id, whole=page.whole)
    earlier = (page.number - 1) * page.size if listed.items else 0
    total = max(read.total, earlier + len(items) + (listed.next_cursor is not None))
    body = {"items": items, "next_cursor": listed.next_cursor, "sort": NEW, "total": total}
    if page.is_first:
        body["pinned"] = [item for item in _listed_items(listed.pinned, board_id, whole=page.whole) if item["pinned"]]
    return Result(body, replace(provenance_of(OWNER, read), needs_confirming=False))


@dataclass(frozen=True)
class PartialList:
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
        projection_result = page_result(read, page, sort, with_pinned=with_pinned)
        body = projection_result.body | {"total": self._total()}
        if not self._needs_owner(sort):
            return Result(body, projection_result.provenance)
        try:
            starts_while_full = read.is_full and page.behind is None  # Then the order ACTIVE may be stale, so NEW is served.
            if sort == ACTIVE and read.cutoff is not None and not starts_while_full:
                return Result(body | self._by_activity(read.cutoff), provenance_of(OWNER, read))
            owners_page, _ = self._from_owner(LIKED if sort == LIKED else NEW)
            body |= owners_page
        except Unavailable as error:
            if not page.is_first or not read.found:
                raise
            log.warning("the list may not be complete: %s", error)
            return Result(body, projection_result.provenance)
        # This page came from the article service alone, so report no lag.
        return Result(body, replace(provenance_of(OWNER, read), lag_ms=0))

    def result_of_owner(self) -> Result:
        """Build the page, newest first, and its total from the article service alone. Raises Unavailable if that is down."""
        total = owning_services().count(authorization=self.page.authorization, **self.filters)
        body, unlisted_count = self._from_owner(NEW)
        # That service knows nothing of comments, so it also counts the emptied articles that have none left. Only those
        # of this page can be subtracted, which is why the API calls such a total an estimate.
        return Result(body | {"total": total - unlisted_count}, provenance_of(OWNER, self.read))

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
        old_count = owning_services().total(
            self.page.scope.cache_key, self.page.authorization, before_id=cutoff.id, **self.filters
        )
        return max(self.read.total, old_count + sum(projection_store().count_from(name, cutoff.id) for name in self.names))

    def _from_owner(self, sort: str) -> tuple[dict[str, Any], int]:
        """Fetch the page from the article service. Return the response's fields, and the number of articles that they omit."""
        page = self.page
        query: dict[str, Any] = {"by_likes": sort == LIKED, "skip": (page.number - 1) * page.size, "limit": page.size}
        if page.behind is not None:
            query |= {"before_id": page.behind.article_id, "like_count": page.behind.score}
        listed, has_more = owning_services().slice(whole=page.whole, authorization=page.authorization, **query, **self.filters)
        articles = [article for article, _ in listed]
        cursor = Position(articles[-1]["id"], sort, articles[-1]["like_count"]).cursor() if has_more else None
        items = _listed_items(listed, self.filters.get("board_id"), whole=page.whole)
        return {"items": items, "next_cursor": cursor, "sort": sort}, len(listed) - len(items)

    def _by_activity(self, cutoff: Cutoff) -> dict[str, Any]:
        """List the articles that were active after the cutoff, and then all others, newest first.

        Neither owning service knows the order by activity on its own. A cursor into the second part has the score 0.
        """
        page, skip = self.page, (self.page.number - 1) * self.page.size
        active = [article for article in self.read.found if article.score > cutoff.score]
        if skip:  # The article service must skip only those items of the earlier pages that belong to the second part.
            earlier = read_page(indexes_of(self.names, ACTIVE), Page(skip, behind=page.behind)).found[:skip]
            skip -= sum(article.score > cutoff.score for article in earlier)
        before_id = page.behind.article_id if page.behind is not None and page.behind.score == 0 else str(cutoff.id)
        limit = page.size - len(active)
        listed, has_more = owning_services().slice(
            whole=page.whole, authorization=page.authorization, before_id=before_id, skip=skip, limit=limit, **self.filters
        )
        # Each pair is an article and its comment counts. Keep only the articles that are not in the first, active part.
        old_pairs = [pair for pair in listed if projection.score(projection.take_responses(None, *pair), ACTIVE) <= cutoff.score]
        items = list_items(with_texts(active, OWNER)[0] if page.whole else active, whole=page.whole)
        item_ids = {item["id"] for item in items}
        older_items = _listed_items(old_pairs, self.filters.get("board_id"), whole=page.whole)
        items += [item for item in older_items if item["id"] not in item_ids]
        next_position = Position(listed[-1][0]["id"] if listed else before_id, ACTIVE)
        return {"items": items, "next_cursor": next_position.cursor() if has_more else None}


def _listed_items(listed: Listed, board_id: str | None, *, whole: bool) -> list[dict[str, Any]]:
    """Merge the article service's items with the projection, which may know of a later edit, move or deletion."""
    if not listed:
        return []
    read_result = projection_store().read(ARTICLE, [article["id"] for article, _ in listed], reference=WRITER, whole=whole)
    writers = projection_store().documents(USER, [article["writer_id"] for article, _ in listed])
    articles = [
        Found(stored.id, projection.take_responses(stored.document, article, comments), writer, stored.event)
        for stored, (article, comments), writer in zip(read_result.found, listed, writers, strict=True)
    ]
    articles = [article for article in articles if is_shown(article.document) and projection.is_listed(article.document)]
    items = list_items(with_texts(articles, OWNER)[0] if whole else articles, whole=whole)
    return [item for item in items if board_id in (None, item["board_id"])]
