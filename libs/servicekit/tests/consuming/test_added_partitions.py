"""Readers know only the initial partitions of a topic, and still learn whether all are read."""

INITIAL = [("topic", number) for number in range(3)]


def test_an_empty_projection_waits_for_all_partitions_and_a_complete_one_stays_complete(store) -> None:
    store.begin([*INITIAL, ("topic", 3)])
    store.mark_ends(INITIAL)
    assert store.read("article", []).lag_ms(INITIAL) is None
    store.mark_ends([("topic", 3)])
    store.begin([("topic", 4)])
    assert store.read("article", []).has_seen_end(INITIAL)
