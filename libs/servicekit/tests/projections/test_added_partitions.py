"""Tests that readers of a projection, who know only a topic's initial partitions, can tell whether all partitions are read.

A projection is a read model that a consumer builds from Kafka events. The fixture `store` keeps one in Valkey. Its consumer
registers partitions with `begin`, and calls `mark_ends` when it has reached their ends. A `read` (here of no articles) also tells
whether every partition was read to its end; `lag_ms` is None until then.
"""

INITIAL = [("topic", number) for number in range(3)]


def test_new_projection_waits_for_added_partitions_and_a_complete_one_stays_complete(store) -> None:
    store.begin([*INITIAL, ("topic", 3)])
    store.mark_ends(INITIAL)
    assert store.read("article", []).lag_ms(INITIAL) is None
    store.mark_ends([("topic", 3)])
    store.begin([("topic", 4)])  # A partition that is added after the projection was complete.
    assert store.read("article", []).has_seen_end(INITIAL)
