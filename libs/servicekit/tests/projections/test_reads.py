"""Tests `ProjectionStore.read` on a real Valkey: documents by id or by index page, joined documents, and the reported lag.

The store holds a projection (a read model built from Kafka events): JSON documents by kind and id, and sorted indexes. `apply`
writes a `Change(document, scores by index)` for an event and advances the offset by a `Step`; `merge` writes one without an
event. `Ranking(index, limit)` selects a page by descending score and id. In each hit, `other` is the document joined by a
`Reference(field, kind)`, and `event` is the (topic, partition, offset) of its last event. The Korean strings are sample texts.
"""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from threading import Thread

import pytest
from peers.valkey import replicate, sentinel, valkey
from servicekit.consuming.positions import DependencyDown, Step
from servicekit.projections.reads import Ranking, Reference
from servicekit.projections.store import Change, Document, ProjectionStore, connect
from waiting import wait_until

WRITER = Reference("writer_id", "user")


@pytest.fixture
def store(valkey_server, name: str) -> ProjectionStore:
    """A store with three articles, two of them by the same writer. Their texts are stored under separate keys."""
    found = ProjectionStore(connect(valkey_server.url), name, apart=("text",))
    found.begin([("article-topic", 0)])
    for offset, (article_id, writer_id) in enumerate((("7", "70"), ("8", "71"), ("9", "70"))):
        document: Document = {
            "content": {"title": f'"writer_id":"{article_id}"', "writer_id": writer_id},
            "text": {"content": "글"},
        }
        change = Change(document, {"all": 0})
        found.apply(Step("article-topic", 0, offset, offset + 1), "article", article_id, lambda _, change=change: change, 1000)
    found.merge("user", "70", lambda _: Change({"name": "민지"}))
    return found


def test_documents_are_joined_with_the_documents_that_they_refer_to(store: ProjectionStore) -> None:
    """The titles look like references, and must not be taken for them. Separately stored parts are left out."""
    result = store.read("article", Ranking("all", 2), reference=WRITER)
    assert [(hit.id, hit.other, hit.event) for hit in result.found] == [
        ("9", {"name": "민지"}, ("article-topic", 0, 2)),
        ("8", None, ("article-topic", 0, 1)),
    ]
    assert result.total == 3
    assert not any("text" in (hit.document or {}) for hit in result.found)


def test_documents_by_id_come_in_the_order_asked_for(store: ProjectionStore) -> None:
    result = store.read("article", ["8", "99", "7"], whole=True)  # `whole` includes the separately stored parts.
    assert [(hit.id, (hit.document or {}).get("text")) for hit in result.found] == [
        ("8", {"content": "글"}),
        ("99", None),
        ("7", {"content": "글"}),
    ]
    assert store.read("article", []).found == []


def test_page_is_selected_by_offset_or_by_the_previous_id(store: ProjectionStore) -> None:
    assert [hit.id for hit in store.read("article", Ranking("all", 2, skip=2)).found] == ["7"]
    assert [hit.id for hit in store.read("article", Ranking("all", 2, before="9")).found] == ["8", "7"]


@pytest.mark.parametrize("size", [1, 2, 3, 7])
def test_keyset_pagination_over_equal_scores_neither_skips_nor_repeats(store: ProjectionStore, size: int) -> None:
    scores = {article_id: 1_772_334_060_000 + article_id % 3 for article_id in range(8, 20)}
    for article_id, score in scores.items():
        store.merge("article", str(article_id), lambda _, score=score: Change({"value": 1}, {"active": score}))
    found, ranking = [], Ranking("active", size)
    while page := store.read("article", ranking).found:
        found += page
        ranking = Ranking("active", size, before=page[-1].id, score=page[-1].score)
    assert [(hit.score, int(hit.id)) for hit in found] == sorted(
        ((score, article_id) for article_id, score in scores.items()), reverse=True
    )


def test_keyset_pagination_continues_after_a_document_that_has_moved(store: ProjectionStore) -> None:
    for article_id, score in ((10, 5), (11, 5), (12, 4)):
        store.merge("article", str(article_id), lambda _, score=score: Change({"value": 1}, {"liked": score}))
    store.merge("article", "11", lambda _: Change({"value": 1}, {"liked": 6}))
    assert [hit.id for hit in store.read("article", Ranking("liked", 5, before="11", score=5)).found] == ["10", "12"]


def test_read_takes_one_round_trip_and_the_script_is_sent_once(store: ProjectionStore, valkey_server) -> None:
    def calls() -> dict[str, int]:
        found = client.info("commandstats")
        return {name: found.get(f"cmdstat_{name}", {}).get("calls", 0) for name in ("eval", "evalsha", "get")}

    with valkey_server.client() as client:
        client.script_flush()
        store.read("article", ["7"])
        before = calls()
        for _ in range(5):
            store.read("article", Ranking("all", 2), reference=WRITER)
        after = calls()
    assert (after["eval"] - before["eval"], after["evalsha"] - before["evalsha"]) == (0, 5)


def test_lag_is_unknown_until_the_end_of_every_partition_was_reached(store: ProjectionStore) -> None:
    both = [("article-topic", 0), ("article-topic", 1)]
    store.mark_ends(both[:1])  # The consumer calls this when it reaches a partition's end.
    result = store.read("article", [])
    assert (result.lag_ms(both), result.has_seen_end(both)) == (None, False)
    store.mark_ends(both[1:])
    lag = store.read("article", []).lag_ms(both)
    assert lag is not None
    assert lag >= 0


def test_a_thread_that_ends_leaves_no_connection_behind(own_valkey, name: str) -> None:
    store, watcher = ProjectionStore(connect(own_valkey.url), name), connect(own_valkey.url)
    store.read("article", ["1"])
    thread = Thread(target=store.read, args=("article", ["1"]))
    thread.start()
    thread.join()
    wait_until(lambda: len(watcher.client_list()) == 2, "only this thread and the watcher to be connected")
    del store
    wait_until(lambda: len(watcher.client_list()) == 1, "only the watcher to be connected")
    watcher.close()


def test_threads_that_have_ended_do_not_count_towards_the_pools_limit(valkey_server, name: str) -> None:
    store = ProjectionStore(connect(f"{valkey_server.url}?max_connections=2"), name)
    for _ in range(3):
        with ThreadPoolExecutor(1) as thread:
            assert thread.submit(store.read, "article", ["1"]).result().found[0].id == "1"


@pytest.mark.full
def test_behind_sentinel_a_read_reaches_the_primary_and_never_gets_an_earlier_reply(tmp_path_factory, name: str) -> None:
    directory = tmp_path_factory.mktemp
    with valkey(directory("primary")) as primary, valkey(directory("replica")) as second, second.client() as replica:
        replicate(replica, primary)
        with (
            sentinel(directory("sentinel"), primary, down_after_ms=600_000) as port,
            connect(f"redis+sentinel://127.0.0.1:{port}/board/0") as client,
        ):
            store = ProjectionStore(client, name)
            assert [found.id for found in store.read("article", ["1"]).found] == ["1"]
            os.kill(primary.pid, signal.SIGSTOP)
            with pytest.raises(DependencyDown):
                store.read("article", ["2"])
            os.kill(primary.pid, signal.SIGCONT)  # The late reply to the second read must not answer the third.
            assert [found.id for found in store.read("article", ["3"]).found] == ["3"]
