"""Tests `ProjectionStore` on a real Valkey, where documents and the consumer's positions change in one transaction.

A `Step` moves a partition's position from one offset to the next. `merge` changes a document without an event. A generation is
one build of the projection; a rebuild fills a new one and swaps it in.

A projection is a read model: one JSON document for each object, and sorted indexes of their ids. A position is the offset of the
next record to apply. `apply(step, kind, id, decide, event_ms)` passes the stored document to `decide`, which returns a `Change`:
the new document, and its `places`, a score for each index (None removes it from that index). `Ranking(index, limit)` asks for a
page of an index.

From conftest.py: `store` has the unique key prefix `name` on the shared `valkey_server`, and `own_valkey` is a server that a test
may kill. In keys, `2.1` stands for the first generation, `Generation(2, 1)`: format version 2, build number 1.
"""

import json
import threading
import time
from collections.abc import Callable

import pytest
from peers.valkey import ValkeyServer
from servicekit.consuming.positions import DependencyDown, PositionMoved, Step
from servicekit.projections.generations import Generation
from servicekit.projections.reads import Ranking
from servicekit.projections.store import Change, Document, ProjectionStore, connect

TOPIC = "article-topic"
ARTICLE = "article"
P0 = (TOPIC, 0)


def listed(store: ProjectionStore, ranking: Ranking) -> list[str]:
    """Return the ids on a page of an index."""
    return [found.id for found in store.read(ARTICLE, ranking).found]


def step(offset: int, partition: int = 0) -> Step:
    return Step(TOPIC, partition, offset, offset + 1)


def put(value: object, places: dict[str, float | None] | None = None) -> Callable[[Document | None], Change]:
    """Return a `decide` function that replaces the document."""
    return lambda document: Change({"value": value}, places or {})


def count(document: Document | None) -> Change:
    """A `decide` function that increments the document's counter, which shows how often it was applied."""
    return Change({"count": (document or {"count": 0})["count"] + 1})


def test_new_partitions_start_at_0_and_known_ones_keep_their_position(store: ProjectionStore) -> None:
    assert store.positions([P0]) == {P0: None}
    assert store.begin([P0, (TOPIC, 1)]) == {P0: 0, (TOPIC, 1): 0}
    store.skip(step(0))
    assert store.begin([P0, (TOPIC, 1)]) == {P0: 1, (TOPIC, 1): 0}
    assert store.positions([P0, (TOPIC, 1)]) == {P0: 1, (TOPIC, 1): 0}
    assert store.positions([]) == {}


def test_apply_changes_the_document_and_the_position_together(store: ProjectionStore) -> None:
    store.begin([P0])
    store.apply(step(0), ARTICLE, "7", count, 1000)
    assert store.documents(ARTICLE, ["7", "8"]) == [{"count": 1}, None]
    assert store.begin([P0]) == {P0: 1}


@pytest.mark.parametrize("expected", [0, 2])
def test_step_from_an_unexpected_position_is_rejected(store: ProjectionStore, expected: int) -> None:
    """The position is 1, so both a record that was already applied (0) and a record after a gap (2) are rejected."""
    store.begin([P0])
    store.apply(step(0), ARTICLE, "7", count, 1000)
    for act in (lambda: store.apply(step(expected), ARTICLE, "7", count, 1000), lambda: store.skip(step(expected))):
        with pytest.raises(PositionMoved):
            act()
    assert store.documents(ARTICLE, ["7"]) == [{"count": 1}]
    assert store.begin([P0]) == {P0: 1}


def test_step_without_a_stored_position_is_rejected(store: ProjectionStore) -> None:
    """This happens after FLUSHALL, when continuing would skip all earlier events."""
    with pytest.raises(PositionMoved):
        store.apply(step(0), ARTICLE, "7", count, 1000)
    assert store.documents(ARTICLE, ["7"]) == [None]


def test_event_without_a_change_still_advances_the_position(store: ProjectionStore) -> None:
    store.begin([P0])
    store.apply(step(0), ARTICLE, "7", lambda document: None, 1000)
    assert store.documents(ARTICLE, ["7"]) == [None]
    assert store.begin([P0]) == {P0: 1}


def test_exception_in_the_update_function_changes_nothing(store: ProjectionStore) -> None:
    def fail(document: Document | None) -> Change:
        raise ZeroDivisionError

    store.begin([P0])
    with pytest.raises(ZeroDivisionError):
        store.apply(step(0), ARTICLE, "7", fail, 1000)
    assert store.begin([P0]) == {P0: 0}


def test_record_applied_by_two_consumers_at_once_takes_effect_once(store: ProjectionStore) -> None:
    """A member that was thought dead and its successor apply the same records at the same time."""
    store.begin([P0])
    refused = []

    def consume() -> None:
        for offset in range(50):
            try:
                store.apply(step(offset), ARTICLE, "7", count, 1000)
            except PositionMoved:
                refused.append(offset)

    threads = [threading.Thread(target=consume) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    applied = store.documents(ARTICLE, ["7"])[0]
    assert applied is not None
    assert applied["count"] == store.begin([P0])[P0] == 100 - len(refused)


def test_replay_does_not_conflict_with_concurrent_position_changes(store: ProjectionStore) -> None:
    """A step with `is_repeated` replays a dead letter. It ignores the position, so a change of that causes no retry."""
    store.begin([P0])
    tried = []

    def decide(document: Document | None) -> Change:
        store.skip(step(len(tried)))
        tried.append(document)
        return count(document)

    store.apply(Step(TOPIC, 0, 0, 1, is_repeated=True), ARTICLE, "7", decide, 1000)
    assert len(tried) == 1 and store.documents(ARTICLE, ["7"]) == [{"count": 1}]


def test_concurrent_merges_and_events_lose_no_update(store: ProjectionStore) -> None:
    store.begin([P0])

    def merge() -> None:
        for _ in range(50):
            store.merge(ARTICLE, "7", count)

    thread = threading.Thread(target=merge)
    thread.start()
    for offset in range(50):
        store.apply(step(offset), ARTICLE, "7", count, 1000)
    thread.join()
    assert store.documents(ARTICLE, ["7"]) == [{"count": 100}]
    assert store.begin([P0]) == {P0: 50}


def test_merge_returns_the_resulting_document(store: ProjectionStore) -> None:
    assert store.merge(ARTICLE, "7", lambda document: None) is None
    assert store.merge(ARTICLE, "7", put(1)) == {"value": 1}
    assert store.merge(ARTICLE, "7", lambda document: None) == {"value": 1}


def test_documents_are_stored_as_canonical_json(store: ProjectionStore, valkey_server: ValkeyServer, name: str) -> None:
    """The order of the keys must not matter, because rebuilt and live documents are compared byte by byte."""
    store.merge(ARTICLE, "7", lambda document: Change({"b": 1, "a": {"d": "글", "c": 2}}))
    store.merge(ARTICLE, "8", lambda document: Change({"a": {"c": 2, "d": "글"}, "b": 1}))
    with valkey_server.client() as client:
        texts = [client.get(f"{name}:2.1:document:article:{article_id}") for article_id in ("7", "8")]
    assert texts[0] == texts[1] == '{"a":{"c":2,"d":"글"},"b":1}'
    assert json.loads(texts[0]) == store.documents(ARTICLE, ["7"])[0]


def test_index_pages_are_ordered_by_descending_numeric_id(store: ProjectionStore) -> None:
    for article_id in ("9", "10", "999", "1000", "9223372036854775807"):
        store.merge(ARTICLE, article_id, put(1, {"board:1": 0}))
    assert listed(store, Ranking("board:1", 2, before=None)) == ["9223372036854775807", "1000"]
    assert listed(store, Ranking("board:1", 2, before="1000")) == ["999", "10"]
    assert listed(store, Ranking("board:1", 2, before="10")) == ["9"]
    store.merge(ARTICLE, "999", put(2, {"board:1": None}))
    assert listed(store, Ranking("board:1", 2, before="1000")) == ["10", "9"]
    assert listed(store, Ranking("board:2", 2, before=None)) == []


def test_index_is_ordered_by_score_and_then_by_descending_id(store: ProjectionStore) -> None:
    for article_id, score in (("9", 5), ("10", 5), ("11", 2), ("12", 7)):
        store.merge(ARTICLE, article_id, put(1, {"day": score}))
    assert listed(store, Ranking("day", 10)) == ["12", "10", "9", "11"]
    assert listed(store, Ranking("day", 2)) == ["12", "10"]
    store.merge(ARTICLE, "12", put(1, {"day": None}))
    assert listed(store, Ranking("day", 2)) == ["10", "9"]


def test_end_counts_as_reached_only_when_all_partitions_are_marked(store: ProjectionStore) -> None:
    both = [P0, (TOPIC, 1)]
    assert not store.read(ARTICLE, []).has_seen_end(both)
    store.mark_ends([P0])
    assert not store.read(ARTICLE, []).has_seen_end(both)
    store.mark_ends([(TOPIC, 1)])
    assert store.read(ARTICLE, []).has_seen_end(both)


def test_the_age_is_that_of_the_last_applied_event(store: ProjectionStore) -> None:
    assert store.read(ARTICLE, []).age_ms() is None
    store.begin([P0])
    now = time.time_ns() // 1_000_000
    store.apply(step(0), ARTICLE, "7", count, now - 90_000)
    age = store.read(ARTICLE, []).age_ms()
    assert age is not None
    assert 90_000 <= age < 90_000 + 60_000
    # A skipped record leaves the age unchanged. An event from a clock that is ahead of ours has the age 0.
    store.skip(step(1))
    assert (store.read(ARTICLE, []).age_ms() or 0) >= 90_000
    store.apply(step(2), ARTICLE, "7", count, now + 90_000)
    assert store.read(ARTICLE, []).age_ms() == 0


def test_new_generation_is_invisible_until_it_is_swapped_in(store: ProjectionStore) -> None:
    store.begin([P0])
    store.apply(step(0), ARTICLE, "7", put("live", {"board:1": 0}), 1000)
    built = store.next_generation()
    built.begin([P0])
    built.apply(step(0), ARTICLE, "7", put("built", {"board:1": 0}), 1000)
    built.skip(step(1))
    assert store.documents(ARTICLE, ["7"]) == [{"value": "live"}]
    before = built.swap()
    assert store.documents(ARTICLE, ["7"]) == [{"value": "built"}]
    assert store.begin([P0]) == {P0: 2}
    store.generation(before).clear()
    assert store.documents(ARTICLE, ["7"]) == [{"value": "built"}]
    assert store.generation(before).documents(ARTICLE, ["7"]) == [None]


def test_step_after_a_swap_raises_position_moved(store: ProjectionStore) -> None:
    store.begin([P0])
    store.apply(step(0), ARTICLE, "7", count, 1000)
    built = store.next_generation()
    built.begin([P0])
    built.swap()
    with pytest.raises(PositionMoved):
        store.apply(step(1), ARTICLE, "7", count, 1000)


def test_swap_during_a_transaction_retries_it_on_the_new_generation(store: ProjectionStore) -> None:
    store.begin([P0])
    built = store.next_generation()
    built.begin([P0])
    built.merge(ARTICLE, "7", lambda document: Change({"count": 40}))
    swapped = False

    def swap_while_deciding(document: Document | None) -> Change:
        nonlocal swapped
        if not swapped:
            swapped = True
            built.swap()
        return count(document)

    store.apply(step(0), ARTICLE, "7", swap_while_deciding, 1000)
    assert store.documents(ARTICLE, ["7"]) == [{"count": 41}]
    assert store.generation(Generation(2, 1)).documents(ARTICLE, ["7"]) == [None]


def test_next_generation_does_not_inherit_a_half_built_one(store: ProjectionStore) -> None:
    left = store.next_generation()
    left.begin([P0])
    left.merge(ARTICLE, "7", put("left"))
    built = store.next_generation()
    assert built.documents(ARTICLE, ["7"]) == [None]
    assert built.positions([P0]) == {P0: None}


@pytest.mark.full
def test_clear_deletes_only_the_keys_of_its_generation(store: ProjectionStore, valkey_server: ValkeyServer, name: str) -> None:
    store.merge(ARTICLE, "7", put("live"))
    built = store.next_generation()
    for number in range(1200):
        built.merge(ARTICLE, str(number + 1), put(number, {"board:1": 0}))
    built.clear()
    with valkey_server.client() as client:
        assert sorted(client.scan_iter(f"{name}:*", count=1000)) == [f"{name}:2.1:document:article:7"]


def test_a_scan_finds_every_document_of_the_live_generation(store: ProjectionStore) -> None:
    for number in range(50):
        store.merge(ARTICLE, str(number + 1), put(number, {"board:1": 0}))
    store.next_generation().merge(ARTICLE, "99", put(0))
    found, cursor = store.scan(ARTICLE, None, 10)
    while cursor is not None:
        ids, cursor = store.scan(ARTICLE, cursor, 10)
        found += ids
    assert set(found) == {str(number + 1) for number in range(50)}


def test_misplaced_finds_a_document_with_a_wrong_index_score(store: ProjectionStore) -> None:
    store.merge(ARTICLE, "7", put("a", {"day": 3, "hidden": None}))
    right, wrong = Change({"value": "a"}, {"day": 3, "hidden": None}), Change({"value": "a"}, {"day": 4})
    assert store.misplaced(ARTICLE, {"7": right}) == set()
    assert store.misplaced(ARTICLE, {"7": wrong}) == {"7"}
    # A document that differs from the expected one has changed since it was read, and is not reported.
    assert store.misplaced(ARTICLE, {"7": Change({"value": "b"}, {"day": 4})}) == set()
    assert store.misplaced(ARTICLE, {}) == set()


def test_metadata_survives_a_change_of_generation(store: ProjectionStore) -> None:
    assert store.noted("page") is None
    store.note("page", {"number": 5})
    store.next_generation().swap()
    store.generation(Generation(2, 1)).clear()
    assert store.noted("page") == {"number": 5}


def test_update_is_published_for_each_event_of_the_live_generation(valkey_server: ValkeyServer, name: str) -> None:
    """Each event publishes what `tell` makes of its document, even an unchanged one, unless `tell` returns None.

    A merge publishes nothing, and neither does a generation that is still being built.
    """
    store = ProjectionStore(connect(valkey_server.url), name, tell=lambda document: document if "value" in document else None)
    with valkey_server.client() as client, client.pubsub() as subscription:
        subscription.subscribe(f"{name}:news")
        assert subscription.get_message(timeout=30)["type"] == "subscribe"
        store.begin([P0])
        store.apply(step(0), ARTICLE, "7", put(1), 1000)
        store.apply(step(1), ARTICLE, "7", lambda document: None, 1000)
        store.apply(step(2), ARTICLE, "8", count, 1000)
        store.merge(ARTICLE, "7", put(2))
        built = store.next_generation()
        built.begin([P0])
        built.apply(step(0), ARTICLE, "7", put(3), 1000)
        client.publish(f"{name}:news", "the end")
        heard = iter(lambda: subscription.get_message(timeout=30)["data"], "the end")
        assert list(heard) == ['{"id":"7","value":1}'] * 2


def test_every_method_raises_dependency_down_while_valkey_is_down(own_valkey: ValkeyServer, name: str) -> None:
    store = ProjectionStore(connect(own_valkey.url), name)
    store.begin([P0])
    own_valkey.kill()
    acts: list[Callable[[], object]] = [
        lambda: store.begin([P0]),
        lambda: store.positions([P0]),
        lambda: store.apply(step(0), ARTICLE, "7", count, 1000),
        lambda: store.skip(step(0)),
        lambda: store.merge(ARTICLE, "7", count),
        lambda: store.documents(ARTICLE, ["7"]),
        lambda: listed(store, Ranking("board:1", 1, before=None)),
        lambda: listed(store, Ranking("day", 1)),
        lambda: store.read(ARTICLE, []),
        lambda: store.mark_ends([P0]),
        lambda: store.scan(ARTICLE, None, 10),
        lambda: store.misplaced(ARTICLE, {"7": Change({}, {"day": 1})}),
        lambda: store.note("page", {}),
        lambda: store.noted("page"),
        store.live_generation,
    ]
    for act in acts:
        with pytest.raises(DependencyDown):
            act()
    own_valkey.start()
    store.apply(step(0), ARTICLE, "7", count, 1000)
    assert store.documents(ARTICLE, ["7"]) == [{"count": 1}]
