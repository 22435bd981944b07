"""Tests the generations (builds) of a projection in Valkey across releases. A "shape" is the version of the document format.

A projection is a read model that a consumer builds from Kafka events. A `Generation(shape, number)` is one complete copy of it,
and a pointer in Valkey names the live one. `adopt` creates a missing pointer, to an earlier release's data if there is any.
`next_generation().swap()` makes a new copy live and returns the former one. `is_current` says that the live shape needs no
rebuild.

Documents are stored by kind ("article", "user") and id. `apply` changes one for an event, and advances the partition's stored
offset (its position) by a `Step(topic, partition, from, to)`. `skip` only advances it, and `merge` only changes a document.
`name` is a unique key prefix.
"""

from collections.abc import Callable

import pytest
from servicekit.consuming.positions import NewerShape, Step
from servicekit.projections.generations import Generation
from servicekit.projections.store import Change, ProjectionStore, connect

P0 = ("article-topic", 0)


@pytest.mark.parametrize(
    ("label", "generation"), [("3", Generation(1, 3)), ("2.1", Generation(2, 1)), ("10.12", Generation(10, 12))]
)
def test_generation_label_round_trips(label: str, generation: Generation) -> None:
    assert Generation.parse(label) == generation
    assert str(generation) == label


def test_only_the_oldest_shape_omits_the_kind_from_article_keys() -> None:
    assert Generation(1, 1).key("document", "article", "7") == "document:7"
    assert Generation(1, 1).key("document", "user", "7") == "document:user:7"
    assert Generation(2, 1).key("document", "article", "7") == "document:article:7"


def test_projection_of_an_old_release_is_adopted_until_a_newer_one_replaces_it(valkey_server, name: str) -> None:
    fresh = ProjectionStore(connect(valkey_server.url), f"{name}-fresh")
    fresh.adopt()
    assert (fresh.live_generation(), fresh.is_current()) == (Generation(2, 1), True)
    store = ProjectionStore(connect(valkey_server.url), name)
    with valkey_server.client() as client:
        # The keys as a release with shape 1 wrote them, in its fourth generation.
        client.mset({f"{name}:generation": 4, f"{name}:4:last-event-ms": 5, f"{name}:4:document:7": '{"title":"old"}'})
        store.adopt()
        assert (store.live_generation(), store.is_current()) == (Generation(1, 4), False)
        assert store.documents("article", ["7"]) == [{"title": "old"}]
        assert [found.document for found in store.read("article", ["7"]).found] == [{"title": "old"}]
        store.merge("article", "7", lambda document: Change({"title": "new"}))
        assert client.get(f"{name}:4:document:7") == '{"title":"new"}'
        assert store.next_generation().swap() == Generation(1, 4)
        store.adopt()
    assert (store.live_generation(), store.is_current()) == (Generation(2, 5), True)


def test_release_with_a_newer_shape_reads_the_old_projection_until_it_is_rebuilt(valkey_server, name: str) -> None:
    client = connect(valkey_server.url)
    former, newer = ProjectionStore(client, name, shape=2), ProjectionStore(client, name, shape=3)
    # The former projection was never rebuilt, and its release wrote no pointer.
    former.begin([P0])
    former.apply(Step(*P0, 0, 1), "article", "7", lambda _: Change({"title": "former"}), 1000)
    newer.adopt()
    assert (newer.live_generation(), newer.is_current()) == (Generation(2, 1), False)
    assert newer.documents("article", ["7"]) == [{"title": "former"}]
    built = newer.next_generation()
    built.begin([P0])
    built.swap()
    assert (newer.live_generation(), newer.is_current()) == (Generation(3, 2), True)
    newer.clear_others()
    assert {key.split(":")[1] for key in client.scan_iter(f"{name}:*")} == {"live", "3.2"}


def test_older_release_does_not_write_to_a_newer_projection(valkey_server, name: str) -> None:
    """The older release would advance the positions while skipping the events that only the newer release handles."""
    client = connect(valkey_server.url)
    former, newer = ProjectionStore(client, name, shape=2), ProjectionStore(client, name, shape=3)
    former.adopt()
    former.begin([P0])
    built = newer.next_generation()
    built.begin([P0])
    built.swap()
    acts: list[Callable[[], object]] = [
        former.adopt,
        lambda: former.skip(Step(*P0, 0, 1)),
        lambda: former.apply(Step(*P0, 0, 1), "article", "7", lambda _: Change({"title": "former"}), 1000),
    ]
    for act in acts:
        with pytest.raises(NewerShape):
            act()
    # Data fetched from the owning service is returned, but not stored.
    assert former.merge("article", "7", lambda _: Change({"title": "former"})) == {"title": "former"}
    assert newer.documents("article", ["7"]) == [None]
    assert newer.positions([P0]) == {P0: 0}
