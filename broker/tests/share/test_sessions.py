"""Tests of `ShareSessions`, the fetch sessions of share consumers: their size limits, epochs and replacement.

`ShareSessions(limit, ...)` is the cache. `open(group, member, on_close)` starts a session and registers it in its connection's
close callbacks. `update(session, added, forgotten)` changes its partitions, and `resume(group, member, epoch)` continues it;
epoch -1 is the final one. A session's `supersede` is the callback that ends its waiting fetch.
"""

from unittest.mock import Mock

import pytest
from tinykraft.share import sessions
from tinykraft.share.sessions import OnClose, ShareSessions
from tinykraft_wire.protocol.errors import KafkaError

from .stage import KEY

KEYS = [KEY._replace(partition=index) for index in range(3)]  # three partitions of one topic in one share group


def test_partitions_are_bounded_for_each_session_and_for_all(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "PARTITIONS_MAX", 2)
    monkeypatch.setattr(sessions, "ALL_PARTITIONS_MAX", 3)
    cache = ShareSessions(2, Mock())
    first, second = cache.open("g", "a", {}), cache.open("g", "b", {})
    for _ in range(2):
        cache.update(first, dict.fromkeys(KEYS[:2]), [])
    cache.update(second, {KEYS[0]: None}, [])
    with pytest.raises(KafkaError, match="at most 2 partitions"):
        cache.update(first, {KEYS[2]: None}, [])
    with pytest.raises(KafkaError, match="3 partitions already"):
        cache.update(second, {KEYS[2]: None}, [])
    cache.update(first, {}, KEYS[1:])
    cache.update(second, {KEYS[2]: None}, [])
    cache.remove(second)
    assert (list(first.partitions), cache.count, cache.partition_count) == (KEYS[:1], 1, 1)


def test_a_session_expects_the_next_epoch_or_the_final_one() -> None:
    cache = ShareSessions(1, Mock())
    session = cache.open("g", "a", {})
    assert [cache.resume("g", "a", epoch) for epoch in (1, 2, -1)] == [session] * 3
    for member_id, epoch, code, message in (
        ("a", 2, "INVALID_SHARE_SESSION_EPOCH", f"the share session expects epoch {session.epoch}"),
        ("b", 1, "SHARE_SESSION_NOT_FOUND", "the member has no share session here: open one with epoch 0"),
        ("b", 0, "INVALID_SHARE_SESSION_EPOCH", "only a ShareFetch opens a share session"),
    ):
        with pytest.raises(KafkaError) as refusal:
            cache.resume("g", member_id, epoch)
        assert (refusal.value.code.name, refusal.value.message) == (code, message)


def test_a_replaced_session_ends_its_fetch_and_leaves_its_connection() -> None:
    cache, connection, end_fetch = ShareSessions(1, Mock()), OnClose(), Mock()
    old = cache.open("g", "a", connection)
    old.supersede = end_fetch
    new = cache.open("g", "a", {})
    assert (old in cache, new in cache, connection, end_fetch.call_count) == (False, True, {}, 1)
    cache.remove(new)
    assert cache.groups == {}
