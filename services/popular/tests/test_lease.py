"""The lease: each process's short-lived cache of the policy of who may read which board (`board_rules.reading`, ADR 0099).

`lease.scope(audience)` returns what that audience (everybody, members or staff) may read, and renews the lease first if that is
due. Without a valid lease it raises Unavailable, except for staff. The article service owns the policy, and announces each change
in Valkey as "public <revision>" or "private <revision>".

The fixture `reading` fakes that service: `site` is the audience of the whole site, `asked` lists the requests, and `set` changes
the policy and its revision. The clock is fake.
"""

import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from board_rules.reading import announcements
from board_rules.reading import lease as leases
from board_rules.reading.announcements import announce, announce_closing, says_public
from board_rules.reading.lease import lease
from board_rules.reading.policy import EVERYBODY, MEMBERS, STAFF, Policy
from board_rules.valkey_names import READING, READING_CLOSING
from private_reading import Reading, reading
from redis import Redis, exceptions
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable
from waiting import wait_until

__all__ = ["reading"]


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    found = SimpleNamespace(now=0.0, monotonic=lambda: found.now)
    monkeypatch.setattr(leases, "time", found)
    return found


def test_a_lease_is_renewed_after_two_seconds_and_ends_after_six(reading: Reading, clock: SimpleNamespace) -> None:
    reading.site, asked_at = MEMBERS, []
    # Step through eight seconds. The last renewal that succeeds is at 2 s; failed ones are retried every half second.
    for clock.now in [quarter / 4 for quarter in range(32)]:
        reading.is_down = clock.now > 2
        assert lease.scope(MEMBERS).may_enter
        asked_at += [clock.now] * len(reading.asked)
        reading.asked.clear()
    assert asked_at == [0, 2, 4, 4.5, 5, 5.5, 6, 6.5, 7, 7.5]
    clock.now = 8
    with pytest.raises(Unavailable):
        lease.scope(MEMBERS)
    assert lease.scope(STAFF).policy.site == MEMBERS


def test_a_slow_response_does_not_extend_the_lease(
    reading: Reading, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    def respond_slowly(path: str, is_optional: bool) -> dict[str, Any]:
        clock.now += 5  # The lease counts from the request, not from the response.
        return reading.respond(path)

    monkeypatch.setattr(leases, "_ask", respond_slowly)
    assert lease.scope(EVERYBODY).may_enter
    reading.site, clock.now = MEMBERS, 6
    assert not lease.scope(EVERYBODY).may_enter


@pytest.mark.parametrize(("now", "is_announced", "waits"), [(2, False, False), (6, False, True), (0, True, True)])
def test_readers_wait_for_another_threads_renewal_only_if_their_lease_is_unusable(
    reading: Reading, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, now: int, is_announced: bool, waits: bool
) -> None:
    lease.scope(STAFF)
    if is_announced:
        lease.expire()
    clock.now, taken_lock = now, Mock(**{"acquire.return_value": False})
    monkeypatch.setattr(lease, "_lock", taken_lock)
    lease.scope(STAFF)
    # The renewal may ask Valkey twice for a quarter of a second, and the article service for two seconds.
    taken_lock.acquire.assert_called_once_with(timeout=2.5 if waits else 0)
    assert reading.asked == ["reading"]


@pytest.mark.parametrize(
    ("site", "now", "announced", "is_optional"),
    [(EVERYBODY, 2, None, True), (EVERYBODY, 6, None, False), (EVERYBODY, 6, EVERYBODY, True), (MEMBERS, 2, EVERYBODY, False)],
)
def test_short_timeout_is_used_only_while_the_site_is_known_to_be_public(
    clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, site: str, now: int, announced: str | None, is_optional: bool
) -> None:
    """`announced` is the site's audience according to Valkey. `is_optional` means that the renewal has the short timeout."""
    monkeypatch.setenv("READING_CHECKS", "strict")
    article_service = Mock(**{"get.return_value": {"site": site, "boards": {}, "revision": "1"}})
    monkeypatch.setattr(leases, "_client", article_service)
    monkeypatch.setattr(leases, "_short_timeout_client", short_timeout_client := Mock(wraps=article_service))
    own = leases.Lease()
    own.scope(MEMBERS)
    if announced:
        announce(Policy(announced))
    clock.now = now
    own.scope(MEMBERS)
    assert (article_service.get.call_count, short_timeout_client.get.call_count) == (2, is_optional)


@pytest.mark.parametrize(
    ("variable", "announced", "is_read"),
    [("", EVERYBODY, True), ("", None, False), ("", MEMBERS, False), ("Members", EVERYBODY, False)],
)
def test_without_the_policy_a_site_is_public_only_if_valkey_says_so(
    reading: Reading, monkeypatch: pytest.MonkeyPatch, variable: str, announced: str | None, is_read: bool
) -> None:
    """`_ask` returns None for a 404, as from a wrong ARTICLE_URL."""
    monkeypatch.setattr(leases, "_ask", Mock(return_value=None))
    monkeypatch.setenv("BOARD_READING", variable)
    if announced:
        announce(Policy(announced))
    assert lease.scope(STAFF).policy.is_public == is_read


def test_the_audiences_of_posts_are_cached_up_to_a_bound_until_the_revision_changes(
    reading: Reading, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    def requests_for(*article_ids: int) -> int:
        """Look these posts up after a renewal, and return the number of requests that this took."""
        reading.asked.clear()
        clock.now += 2
        assert lease.scope(EVERYBODY).readable(article_ids) == set(article_ids)
        return reading.asked.count("reading/articles")

    page = range(1, PAGE_SIZE_MAX + 1)
    monkeypatch.setattr(leases, "CACHED_POSTS_MAX", PAGE_SIZE_MAX)
    reading.set(boards={1: EVERYBODY, 2: STAFF}, posts=dict.fromkeys([0, *page], 1))
    assert [requests_for(*page), requests_for(*page), requests_for(0), requests_for(1)] == [1, 0, 1, 1]
    reading.set()
    assert requests_for(0, *page) == 2
    monkeypatch.setattr(leases, "_ask", Mock(return_value=None))
    with pytest.raises(Unavailable):
        lease.scope(EVERYBODY).readable([1])


def test_a_process_that_follows_the_announcements_renews_at_once(reading: Reading, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leases, "threading", threads := Mock())
    lease.follow()
    started = threads.Thread.call_args.kwargs
    threads.Thread().start.assert_called_once()
    assert (started["target"], started["daemon"]) == (announcements.listen, True)
    (renew,) = started["args"]
    assert lease.scope(EVERYBODY).may_enter
    reading.site = MEMBERS
    assert (renew(), lease.scope(EVERYBODY).may_enter) == (True, False)
    reading.is_down = True
    assert renew() is False
    assert not lease._is_usable()


def test_the_listener_renews_after_each_message_and_every_few_seconds_while_anything_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    steps: list[object] = []
    messages: Iterator[str | None] = iter(["subscribed", "changed", None, "changed"])

    def get_message(timeout: float) -> str | None:
        steps.append(timeout)
        for message in messages:
            return message
        raise exceptions.ConnectionError

    valkey = MagicMock()
    valkey.pubsub().__enter__().configure_mock(subscribe=steps.append, get_message=get_message)
    renew, sleep = Mock(side_effect=[True, False, True, True, True]), Mock(side_effect=SystemExit)
    monkeypatch.setattr(announcements, "_client", lambda url: valkey)
    monkeypatch.setattr(announcements, "check_subscription", lambda changes: steps.append("checked"))
    monkeypatch.setattr(announcements, "time", SimpleNamespace(sleep=sleep))
    with pytest.raises(SystemExit):
        announcements.listen(renew)
    # The numbers are the timeouts of the waits: 5 s until a renewal has succeeded, and 60 s after one. After a wait without a
    # message, the subscription is checked.
    assert (steps, renew.call_count) == ([READING, 5, 60, 5, "checked", 60, 60], 5)
    sleep.assert_called_once_with(5)


def test_one_thread_at_a_time_repeats_the_announcement(monkeypatch: pytest.MonkeyPatch) -> None:
    may_end, calls = threading.Event(), []

    def hang(policy: Policy, may_be_outdated: bool) -> None:
        calls.append((policy.revision, may_be_outdated, threading.current_thread().daemon))
        may_end.wait(60)

    monkeypatch.setattr(announcements, "announce", hang)
    for revisions in ("ab", "cd"):
        may_end.clear()
        for revision in revisions:
            announcements.repeat(Policy(revision=revision))
        may_end.set()
        wait_until(lambda: not announcements._repeating.locked(), "the announcement to end")
    # "b" and "d" were dropped, because the thread for the previous revision was still running.
    assert calls == [("a", True, True), ("c", True, True)]


def test_private_policy_is_announced_even_while_the_closing_key_exists(client: Redis) -> None:
    """The closing key says that something is about to become private. It blocks only outdated "public" announcements."""
    assert announce_closing()
    assert 0 < client.ttl(READING_CLOSING) <= 30
    announce(Policy(MEMBERS, revision="7"), may_be_outdated=True)
    assert client.get(READING) == "private 7"


def test_public_announcement_is_never_trusted_behind_sentinel(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sentinel may promote a replica with an outdated announcement. None means "unknown"."""
    monkeypatch.setattr(announcements, "_client", lambda url: Mock(**{"eval.return_value": (b"public 7", 1)}))
    assert says_public() is True
    monkeypatch.setattr(announcements, "valkey_url", lambda: announcements.SENTINEL_SCHEMES[0])
    assert says_public() is None
