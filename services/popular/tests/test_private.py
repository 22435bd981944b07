"""The popular list with private boards, and how the cached reading policy (the lease) behaves in outages.

The reading policy says who may read which board. The article service owns it, and announces in Valkey whether anything is
private. `says_public()` reads that announcement, and returns None if it is missing or may be outdated. `Policy()` is a public
site. A process renews its lease after RENEW_SECONDS, and loses it after VALID_SECONDS. The service key is a secret with which
services read everything from each other.

Setting `reading.site` changes the policy without notice.
"""

import time
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_rules.reading.announcements import announce, announce_closing, says_public
from board_rules.reading.lease import RENEW_SECONDS, VALID_SECONDS, lease
from board_rules.reading.policy import EVERYBODY, MEMBERS, STAFF, Policy
from board_rules.reading.routes import NEW_TOKEN_SECONDS, Rule, credentials_of, rule_of
from board_rules.valkey_names import READING
from django.test import Client, RequestFactory
from django.urls import resolve
from event_histories import BEGIN, History
from noted_versions import notes
from peers.valkey import replicate, valkey
from popular import selectors
from popular.ranking import Span
from private_reading import Reading, reading
from reading_suite import Feed
from redis import Redis
from service_suite import bearer, client_of
from servicekit.projections import configured_projection
from servicekit.rest import revocations, service_key
from servicekit.rest.problems import Unavailable
from servicekit.runtime.valkey_names import SERVICE_KEY
from tinykraft.testing.ports import free_ports

__all__ = ["notes", "reading"]
# The statuses that a guest, a member and staff get. IN_DOUBT means that the policy is unknown.
OPEN, MEMBERS_ONLY, IN_DOUBT = [200, 200, 200], [401, 200, 200], [503, 503, 200]


def statuses() -> list[int]:
    return [client.get("/v1/popular").status_code for client in (Client(), client_of(7), client_of(9, staff=True))]


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    found = SimpleNamespace(now=0.0, monotonic=lambda: found.now)
    monkeypatch.setattr("board_rules.reading.lease.time", found)
    return found


@pytest.mark.ci
@pytest.mark.usefixtures("notes")
def test_private_posts_are_replaced_by_the_next_readable_ones(reading: Reading, feed: Feed, store) -> None:
    posts = {number: "1" if number < 13 else "2" for number in range(1, 40)}
    for number, board_id in posts.items():
        post = History(str(number), board_id)
        feed.deliver(post.create(), post.like())
    store.mark_ends(configured_projection().partitions)
    # All scores are equal, so higher ids rank first. Post 12 has moved to the private board, but its event has not arrived.
    reading.set(boards={1: EVERYBODY, 2: MEMBERS}, posts=posts | {12: "2"})
    found = selectors.best(Span(BEGIN, BEGIN + timedelta(days=1)), lease.scope(EVERYBODY)).items
    assert [(item["rank"], int(item["article_id"])) for item in found] == [(rank, 12 - rank) for rank in range(1, 11)]


def test_policy_change_applies_when_the_lease_expires_even_without_an_announcement(
    reading: Reading, clock: SimpleNamespace
) -> None:
    assert statuses() == OPEN
    reading.site = MEMBERS
    clock.now += RENEW_SECONDS
    assert statuses() == MEMBERS_ONLY
    reading.is_down = True
    # A "public" announcement does not extend the lease of a site that was last known as private.
    announce(Policy())
    clock.now += VALID_SECONDS
    assert statuses() == IN_DOUBT
    reading.is_down = False
    clock.now += RENEW_SECONDS
    assert statuses() == MEMBERS_ONLY


@pytest.mark.parametrize("was_public", [True, False])
@pytest.mark.parametrize(("announced", "expected"), [(EVERYBODY, OPEN), (MEMBERS, IN_DOUBT), (None, IN_DOUBT)])
def test_while_the_article_service_is_down_only_a_site_announced_as_public_is_readable(
    reading: Reading, clock: SimpleNamespace, client: Redis, was_public: bool, announced: str | None, expected: list[int]
) -> None:
    if was_public:
        statuses()
    if announced:
        announce(Policy(announced))
    reading.is_down = True
    for _ in range(2):
        clock.now += 3600
        assert statuses() == expected
    client.flushall()
    clock.now += VALID_SECONDS
    assert statuses() == IN_DOUBT


def test_public_lease_expires_when_both_valkey_and_the_article_service_are_down(
    reading: Reading, clock: SimpleNamespace, settings: Any
) -> None:
    settings.VALKEY_URL = f"redis://127.0.0.1:{free_ports(1)[0]}"
    for _ in range(3):
        assert lease.scope(EVERYBODY).sees_all
        reading.is_down = True
        clock.now += VALID_SECONDS / 3
    with pytest.raises(Unavailable):
        lease.scope(MEMBERS)
    assert not lease.scope(STAFF).policy.is_public
    reading.is_down = False
    clock.now += RENEW_SECONDS
    assert lease.scope(EVERYBODY).sees_all


@pytest.mark.ci
def test_public_announcement_is_not_trusted_after_a_valkey_restart(settings: Any, tmp_path: Path) -> None:
    with valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        announce(Policy())
        assert says_public() is True
        server.kill()
        server.start()
        with server.client() as restarted:
            assert restarted.get(READING).startswith("public")
        assert says_public() is None
        announce(Policy(), may_be_outdated=True)
        assert says_public() is True


@pytest.mark.ci
def test_public_announcement_is_not_trusted_on_either_side_of_a_failover(
    settings: Any, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with (
        valkey(tmp_path_factory.mktemp("first")) as first,
        valkey(tmp_path_factory.mktemp("second")) as second,
        first.client() as primary,
        second.client() as replica,
    ):
        settings.VALKEY_URL = first.url
        announce(Policy())
        replicate(replica, first)
        announce(Policy())
        replica.replicaof("NO", "ONE")  # Promote the replica.
        for server, client in ((first, primary), (second, replica)):
            settings.VALKEY_URL = server.url
            assert client.get(READING).startswith("public")
            assert says_public() is None


@pytest.mark.parametrize(("site", "expected"), [(EVERYBODY, 200), (MEMBERS, 503)])
def test_without_the_list_of_revoked_tokens_only_a_new_token_reads_anything_private(
    reading: Reading, client: Redis, monkeypatch: pytest.MonkeyPatch, site: str, expected: int
) -> None:
    monkeypatch.setattr(revocations, "known", revocations.Revocations())
    reading.set(site)
    member = client_of(7)
    revocations.known.refresh()
    assert member.get("/v1/popular").status_code == 200
    monkeypatch.setattr("board_rules.reading.routes.time", SimpleNamespace(time=lambda: time.time() + NEW_TOKEN_SECONDS))
    assert member.get("/v1/popular").status_code == expected
    revocations.announce({})
    revocations.known.refresh()
    assert member.get("/v1/popular").status_code == 200


def test_a_service_without_any_setting_shows_nothing_while_the_policy_is_unknown(
    reading: Reading, clock: SimpleNamespace, client: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("READING_CHECKS")
    reading.is_down = True
    assert statuses() == IN_DOUBT


def test_outdated_public_announcement_does_not_overwrite_a_closing_one(client: Redis) -> None:
    """A closing announcement says that something is about to become private."""
    assert announce_closing()
    announce(Policy(), may_be_outdated=True)
    assert says_public() is False
    announce(Policy())
    assert says_public() is True


def test_full_valkey_still_stores_the_announcement_and_the_service_key(client: Redis) -> None:
    before = client.config_get("maxmemory")["maxmemory"]
    client.config_set("maxmemory", 1)
    try:
        announce(Policy(MEMBERS))
        assert says_public() is False
        assert service_key.headers()[service_key.HEADER] == client.get(SERVICE_KEY)
    finally:
        client.config_set("maxmemory", before)


def test_a_route_without_a_rule_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(resolve("/v1/popular").func, "reading_rule")
    assert statuses() == [403] * 3


@pytest.mark.parametrize(
    ("key", "public", "private"), [(None, 200, 401), ("", 200, 401), ("wrong", 200, 503), ("right", 200, 200)]
)
def test_a_wrong_service_key_never_gets_a_guests_view(reading: Reading, key: str | None, public: int, private: int) -> None:
    """`public` and `private` are the expected statuses while the site is for everybody, and for members only."""
    headers = service_key.headers() if key == "right" else {} if key is None else {service_key.HEADER: key}
    response = Client().get("/v1/popular", headers=headers)
    assert (response.status_code, response.get("Cache-Control")) == (public, "private, no-cache")
    reading.set(MEMBERS)
    response = Client().get("/v1/popular", headers=headers)
    assert response.status_code == private
    assert response.get("WWW-Authenticate") == ("Bearer" if private == 401 else None)
    assert response.has_header("Retry-After") == (private == 503)


def test_a_site_for_members_keeps_its_probes_open_and_its_lists_out_of_shared_caches(reading: Reading) -> None:
    reading.set(MEMBERS)
    assert Client().get("/livez").status_code == 200
    assert rule_of(resolve("/v1/openapi").func) is Rule.OPEN
    for response in (client_of(7).get("/v1/popular"), client_of(7).post("/v1/popular")):
        assert response["Cache-Control"] == "private, no-cache"


def test_credentials_of_passes_on_the_readers_own_token_or_service_key(reading: Reading) -> None:
    member = bearer(7)
    requests = [RequestFactory().get("/", headers=sent) for sent in ({}, member, service_key.headers())]
    assert [credentials_of(request) for request in requests] == [None, member["Authorization"], service_key.AS_SERVICE]
