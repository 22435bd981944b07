"""Reads articles for the API from the projection, a read model in Valkey. `fallback` asks the owning services for what it lacks.

The projection is eventually consistent, so every result says where it came from and how far the projection is behind
(`results.Provenance`). A caller who has just written can ask for a minimum version, and so read their own write. Every public
function raises Unavailable, which becomes a 503, if Valkey is down.

The owning services are article and comment (see `owners`). A document consists of parts, each with its own version, and a
tombstone is the part that a deletion leaves (see `documents`). An index is a list of article ids, sorted by score: by age (NEW),
last comment (ACTIVE) or likes (LIKED). `fallback` explains a read's `cutoff` and `is_full`.
"""

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from board_rules import like_versions
from board_rules.reading.policy import Scope
from rest_framework import status
from rest_framework.exceptions import APIException
from servicekit.projections import ReadResult, may_be_evicted
from servicekit.rest.problems import NotFound, Unavailable

from read_view import fallback, likers, projection
from read_view.confirming import confirm_article, is_outdated
from read_view.documents import Document
from read_view.projection import ACTIVE, ALL_BOARDS, ARTICLE, NEW
from read_view.results import (
    ALL_PARTITIONS,
    OWNER,
    PROJECTION,
    WRITER,
    Page,
    Provenance,
    Result,
    Reuse,
    has_versions,
    indexes_of,
    is_shown,
    list_items,
    owning_services,
    page_result,
    projection_store,
    provenance_of,
    read_page,
    summary_of,
    unavailable_if_valkey_is_down,
    with_texts,
)

log = logging.getLogger(__name__)
ARTICLE_PARTITIONS = [(ARTICLE_TOPIC, number) for number in range(PARTITIONS)]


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


def article_get(
    article_id: str,
    *,
    at_least: int = 0,
    moderation_at_least: int = 0,
    authorization: str | None = None,
    reader_id: int | None = None,
    liked_known_at: int | None = None,
) -> Result:
    """Return one article with its text and its counts.

    If the projection lacks it, or has lower versions than `at_least` and `moderation_at_least`, the owning services are asked. If
    they are down, the result can have lower versions than those requested. The copy of a lagging projection is confirmed.

    `authorization` is a member's Authorization header, and `reader_id` that member's id. With them, `liked` says whether the
    reader likes the article. If the projection does not know, the article service is asked, and `liked` is None if that fails or
    is slow. A caller who has `liked` from an earlier response can pass that response's `like_version` as `liked_known_at`. If the
    version is still the same, `liked` is None.

    Raises Missing if there is no such article, Deleted if it is deleted or hidden, and Unavailable if the projection lacks its
    current text and the article service does not respond.
    """
    with unavailable_if_valkey_is_down():
        read = _read_article(article_id, reader_id)
        result = _article_result(read, {"content": at_least, projection.MODERATION: moderation_at_least})
    if authorization is None or liked_known_at == result.body["like_version"]:
        return result
    is_from_current_projection = result.reuse is Reuse.UNTIL_CHANGED
    liked = _projected_like(read, reader_id) if is_from_current_projection and reader_id is not None else None
    if liked is not None:
        # All members get the same response for an article that nobody likes.
        return Result(result.body | {"liked": liked}, result.provenance, result.reuse, is_personal=result.body["like_count"] > 0)
    liked = owning_services().wait_for_liked(owning_services().request_liked(article_id, authorization))
    reuse = Reuse.NEVER if liked is None or result.reuse is Reuse.NEVER else Reuse.BRIEFLY
    return Result(result.body | {"liked": liked}, result.provenance, reuse, is_personal=True)


def _read_article(article_id: str, reader_id: int | None) -> ReadResult:
    """Read the article, its writer and, for a member, all that `_projected_like` needs, in one round trip."""
    store = projection_store()
    if reader_id is None:
        return store.read(ARTICLE, [article_id], reference=WRITER, whole=True)
    entries = (likers.STATE, str(reader_id))
    version_key = like_versions.key_of(article_id)
    return store.read(ARTICLE, [article_id], reference=WRITER, whole=True, entries=entries, extra_key=version_key)


def _article_result(read: ReadResult, versions: dict[str, int]) -> Result:
    """Build what all readers of an article get, and ask the owning services if the projection is not enough."""
    article, source = read.found[0], PROJECTION
    needs_owner = read.is_full or not _can_serve(article.document, versions)
    if needs_owner:
        article, source = fallback.fetch(article, versions)
    provenance = provenance_of(source, read)
    # An evicted article gets no tombstone, so ask the article service whether it is deleted (410) or never existed (404).
    if article.document is None and not (may_be_evicted(article.id, read.cutoff) and owning_services().gone([article.id])):
        raise Missing(article.id, provenance)
    if article.document is None or projection.is_deleted(article.document):
        raise Deleted(article.id, provenance)
    body = summary_of(article, article.document)
    del body["excerpt"]
    body |= {"content": projection.text(article.document), "may_be_stale": False, "liked": None}
    if (source == PROJECTION and provenance.needs_confirming) or is_outdated(body):
        return _confirmed(body, provenance)
    return Result(body, provenance, Reuse.BRIEFLY if needs_owner or provenance.is_off_feed else Reuse.UNTIL_CHANGED)


def _confirmed(body: dict[str, Any], provenance: Provenance) -> Result:
    confirmed_body = confirm_article(body, provenance)
    if confirmed_body is None:
        raise Deleted(body["id"], replace(provenance, source=OWNER))
    if confirmed_body["version"] != body["version"]:
        provenance = replace(provenance, source=OWNER)
    return Result(confirmed_body, provenance, Reuse.NEVER if confirmed_body["may_be_stale"] else Reuse.BRIEFLY)


def _projected_like(read: ReadResult, reader_id: int) -> bool | None:
    """Return whether the reader likes the article, or None if the projection does not know. Missing likers are then loaded."""
    [article] = read.found
    counts = projection.counts(article.document or {})
    noted_version = int(read.extra or 0)
    if noted_version > counts["like_version"]:  # The event of a like is on its way, and it may be the reader's.
        return None
    if counts["like_count"] == 0:
        return False
    if likers.are_known(article):
        return str(reader_id) in article.entries
    owning_services().liker_loader.request(article.id)
    return None


def _can_serve(document: Document | None, versions: dict[str, int]) -> bool:
    """Whether the projection alone can serve the request: the document has the versions, and its text or a tombstone."""
    if document is None or not projection.is_known(document):
        return False
    return has_versions(document, versions) and (projection.is_deleted(document) or projection.text(document) is not None)


def articles_by_id(article_ids: Sequence[str], *, whole: bool = False) -> Result:
    """Return those of the articles that exist, in the order of the ids, and the ids of the deleted or hidden ones.

    Articles that the projection lacks are fetched from the owning services, and are left out if those are down.
    """
    with unavailable_if_valkey_is_down():
        read, source = projection_store().read(ARTICLE, article_ids, reference=WRITER, whole=whole), PROJECTION
        missing_ids = [found.id for found in read.found if read.is_full or not projection.is_known(found.document)]
        if missing_ids:
            try:
                read, source = fallback.with_fetched(read, missing_ids), OWNER
            except Unavailable as error:
                log.warning("some articles may be missing: %s", error)
    found, source = with_texts(read.found, source) if whole else (read.found, source)
    items = list_items(found, whole=whole)
    deleted = [article.id for article in found if projection.is_known(article.document) and not is_shown(article.document)]
    return Result({"items": items, "next_cursor": None, "total": len(items), "deleted": deleted}, provenance_of(source, read))


def article_list(board_id: str | None, page: Page, sort: str = NEW) -> Result:
    """Return a page of one board, or of all boards. The first page also has the pinned articles.

    Until the consumer has reached the end of the log once, the projection may lack articles. The article service's list is used
    then, which is always newest first. If that service is down, the projection's incomplete page is returned. Raises Unavailable
    if that page is empty, or if the projection has no such list yet.
    """
    pinned = projection.pinned_index(board_id) if page.is_first else None
    names = _list_names(board_id, page.scope)
    filters = {"board_id": board_id} if board_id is not None else {}
    with unavailable_if_valkey_is_down():
        read = read_page(indexes_of(names, sort), page, pinned)
        # After an upgrade, the projection in the older document format is read until its rebuild ends. The only lists that every
        # older format has are those of single boards, newest first.
        has_list = read.is_current or (board_id is not None and sort == NEW)
        # The order ACTIVE also depends on the events of comments. The others need only the article topic.
        if not has_list or not read.has_seen_end(ALL_PARTITIONS if sort == ACTIVE else ARTICLE_PARTITIONS):
            try:
                return fallback.list_from_owner(board_id, read, page)
            except Unavailable as error:
                if not has_list or not read.found:
                    raise
                log.warning("the list may not be complete: %s", error)
        elif read.cutoff is not None or read.is_full:
            return fallback.PartialList(names, filters, read, page).result(sort, with_pinned=pinned is not None)
    return page_result(read, page, sort, with_pinned=pinned is not None)


def _list_names(board_id: str | None, scope: Scope) -> list[str]:
    """Name the lists to merge: one per board for a restricted reader. Filtering ALL_BOARDS is slow with many private articles."""
    if board_id is not None:
        return [f"board:{board_id}"] if scope.may_read_board(board_id) else []
    return [ALL_BOARDS] if scope.board_ids is None else [f"board:{board_id}" for board_id in scope.board_ids]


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
    with unavailable_if_valkey_is_down():
        read = read_page(f"writer:{writer_id}", page)
        partial_list = fallback.PartialList([f"writer:{writer_id}"], {"writer_id": writer_id}, read, page)
        # A writer's index mixes all boards, so only the article service can page through some of them.
        if not page.scope.sees_all:
            return partial_list.result_of_owner()
        if read.is_current and (read.cutoff is not None or read.is_full):
            return partial_list.result(NEW)
    if not read.is_current or not (read.found or read.has_seen_end(ARTICLE_PARTITIONS)):
        raise Unavailable("the lists of writers are being built; try again soon")
    return page_result(read, page, NEW)
