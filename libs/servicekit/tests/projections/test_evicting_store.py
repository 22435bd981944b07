"""Tests the removal of documents from a full Valkey. The services test their eviction policies."""

from servicekit.projections.eviction import EvictingStore
from servicekit.projections.store import Change, Document, connect


def test_a_document_that_changes_after_it_was_chosen_stays(valkey_server, name: str) -> None:
    store = EvictingStore(connect(valkey_server.url), name)
    for article_id in ("7", "8"):
        store.merge("article", article_id, lambda _: Change({"pinned": False}))

    def choose_and_pin(document: Document) -> bool:
        store.merge("article", "7", lambda _: Change({"pinned": True}))
        return True

    assert store.evict("article", ["7", "8"], choose_and_pin, Change) == 1
    assert store.documents("article", ["7", "8"]) == [{"pinned": True}, None]
