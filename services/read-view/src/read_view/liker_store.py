"""Reads and changes an article's likers in Valkey without an event. Their rules, and the entry STATE, are in `likers`."""

import logging
from collections.abc import Sequence

from servicekit.projections import Change, ProjectionStore

from read_view import likers, projection
from read_view.documents import Document
from read_view.likers import STATE, LikerPage
from read_view.projection import ARTICLE

log = logging.getLogger(__name__)


def progress(store: ProjectionStore, article_id: str) -> tuple[bool, str | None]:
    """Return whether all pages are stored, and otherwise the cursor of the next one, which is None for the first."""
    [article] = store.read(ARTICLE, [article_id], entries=[STATE]).found
    state = article.entries.get(STATE)
    return (False, None) if state is None else (state["cursor"] is None, state["cursor"])


def add_page(store: ProjectionStore, article_id: str, cursor: str | None, page: LikerPage) -> bool:
    """Store the page that was requested with `cursor`. Return False if an event or another process came first."""
    with_page = None

    def add_if_it_fits(document: Document | None) -> Change | None:
        nonlocal with_page
        with_page = likers.take_page(document, cursor, page) if document is not None else None
        return projection.change(with_page) if with_page is not None else None

    store.merge(ARTICLE, article_id, add_if_it_fits, needs=lambda _: [STATE])
    return with_page is not None


def drop_wrong(store: ProjectionStore, article_ids: Sequence[str]) -> None:
    """Drop the likers of those articles whose count they contradict. It reads only their number, and not their ids."""
    for found in store.read(ARTICLE, article_ids, entries=[STATE]).found:
        if likers.are_wrong(found):
            log.info("dropped the likers of article %s, which disagree with its count", found.id)
            store.merge(ARTICLE, found.id, _without_likers)


def _without_likers(document: Document | None) -> Change | None:
    return Change(document, drops_entries=True) if document is not None else None
