"""Which responses read-view lets the gateway cache, who may share them, and with which groups and lease."""

from typing import Any

import pytest
from board_rules.reading import lag
from django.test import Client
from event_histories import History
from fake_owners import FakeOwners
from noted_versions import notes
from private_reading import Reading, reading
from read_view import caching, results
from read_view import owners as owners_module
from read_view.projection import SHAPE
from reading_suite import Feed
from redis import Redis
from service_suite import client_of
from servicekit.outbox.watermarks import Watermarks
from servicekit.projections import reads
from servicekit.rest.caching import CONTROL, GROUPS, LEASE
from servicekit.runtime.valkey_names import CHANGES_CHANNEL

__all__ = ["notes", "reading"]
POST = "/v1/articles/100"
LISTS = ("/v1/articles", "/v1/articles?board_id=1", "/v1/articles?ids=100", "/v1/writers/5/articles")


@pytest.fixture(autouse=True)
def post(feed: Feed, store: Any, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch) -> History:
    """A post without likes, in a projection that has caught up."""
    monkeypatch.setattr(owners_module, "LIKED_SECONDS", 60.0)
    history = History("100")
    feed.deliver(history.create())
    owners.know(history)
    store.mark_ends(results.ALL_PARTITIONS)
    return history


def directives(path: str, client: Client | None = None) -> tuple[str | None, bool]:
    """Return who may share the response, or None if it is not cacheable, and whether it has a lease."""
    response = (client or Client()).get(path)
    assert response.status_code == 200
    return response.get(CONTROL), LEASE in response


def fall_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    now_ms = reads.now_ms()
    monkeypatch.setattr(reads, "now_ms", lambda: now_ms + 60_000)


def test_lists_are_shared_and_change_with_the_whole_projection() -> None:
    for path in LISTS:
        assert directives(path) == directives(path, client_of(7)) == ("shared", False)
        assert Client().get(path)[GROUPS] == "read_view article:noted-versions"


def test_lists_of_a_lagging_or_full_projection_are_not_cached(client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    client.set("read_view:full", 1)
    assert {directives(path) for path in LISTS} == {(None, False)}
    client.delete("read_view:full")
    fall_behind(monkeypatch)
    assert {directives(path) for path in LISTS} == {(None, False)}


def test_list_for_which_the_owner_was_asked_is_not_cached() -> None:
    assert directives("/v1/articles?ids=100,101") == (None, False)


def test_asking_for_a_version_that_does_not_exist_invalidates_nothing(client: Redis) -> None:
    Client().get("/v1/articles/100?at_least=999")  # The owners' first response may add parts to the document.
    with client.pubsub() as subscription:
        subscription.subscribe(CHANGES_CHANNEL)
        subscription.get_message(timeout=30)
        assert Client().get("/v1/articles/100?at_least=999")["X-Source"] == "origin"
        client.publish(CHANGES_CHANNEL, "end")
        assert subscription.get_message(timeout=30)["data"] == "end"


def test_post_changes_with_its_document_its_writer_and_its_subject() -> None:
    assert Client().get(POST)[GROUPS].split() == ["read_view:article:100", "read_view:user:5", "subject:100"]


def test_post_is_personal_only_for_members_and_only_if_it_has_likes(post: History, feed: Feed) -> None:
    assert directives(POST) == directives(POST, client_of(8)) == ("shared", True)
    feed.deliver(post.like(user_id="7"))
    assert directives(POST) == directives(f"{POST}?liked_known_at=1", client_of(7)) == ("shared", True)
    assert directives(POST, client_of(7)) == directives(POST, client_of(8)) == ("personal", True)


def test_post_for_which_the_owner_was_asked_has_no_lease(
    post: History, client: Redis, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    post.update()
    assert directives(f"{POST}?at_least=2") == ("shared", False)
    client.set("read_view:full", 1)
    assert directives(POST) == ("shared", False)
    client.delete("read_view:full")
    fall_behind(monkeypatch)
    assert (directives(POST), directives(POST, client_of(7))) == (("shared", False), ("personal", False))


def test_post_that_a_failure_left_incomplete_is_not_cached(
    client: Redis, owners: FakeOwners, monkeypatch: pytest.MonkeyPatch
) -> None:
    owners.is_down = True
    client.set("article:like-version:100", 1)
    assert directives(POST, client_of(7)) == (None, False)
    fall_behind(monkeypatch)
    assert directives(POST) == (None, False)


def test_post_of_an_older_releases_projection_has_no_lease(client: Redis) -> None:
    for key in client.keys(f"read_view:{SHAPE}.1:*"):
        client.rename(key, key.replace(f":{SHAPE}.1:", f":{SHAPE - 1}.1:"))
    client.set("read_view:live", f"{SHAPE - 1}.1")
    assert directives(POST) == ("shared", False)


@pytest.mark.usefixtures("notes")
def test_lease_changes_with_the_scope_and_the_eviction_and_reveals_neither(
    reading: Reading, client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lag, "_watermarks", Watermarks())
    Watermarks().store("article", reads.now_ms() / 1000)
    leases = [Client().get(POST)[LEASE]]
    assert Client().get(POST)[LEASE] == leases[0]
    for _ in range(2):  # The second call changes only the policy's revision, as the move of a post does.
        reading.set(boards={1: "everybody", 2: "staff"}, posts={100: 1})
        leases.append(Client().get(POST)[LEASE])
    client.set(f"read_view:{SHAPE}.1:cutoff:article", "50:0")
    leases.append(Client().get(POST)[LEASE])
    assert len(set(leases)) == 4
    assert {len(bytes.fromhex(lease.removeprefix("read_view:"))) for lease in leases} == {caching.LEASE_BYTES}
