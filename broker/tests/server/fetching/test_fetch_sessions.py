"""Unit tests of the cache of incremental fetch sessions (KIP-227): session ids, epochs and eviction.

`FetchSessions(slots, ...)` is the cache. `open(partitions, now_ms)` returns the new session's id, or 0 if there is no room.
`resume(id, epoch, now_ms)` continues a session. `by_id` says whether the client names topics by id. A session may be evicted once
it is unused for `EVICTION_MS`, or is that old and smaller than the new one.
"""

import uuid

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.replication.follower_session import PartitionKey
from tinykraft.server.fetching.fetch_sessions import EPOCH_MAX, EVICTION_MS, FetchSessions, Wanted
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

ZERO = uuid.UUID(int=0)


def partitions(count: int) -> dict[PartitionKey, Wanted]:
    """Map (topic id, topic name, index) to the (fetch offset, max bytes, leader epoch) of each partition."""
    return {(ZERO, "t", index): Wanted(0, 1000, -1) for index in range(count)}


def code_of(sessions: FetchSessions, session_id: int, epoch: int, *, by_id: bool = False) -> ErrorCode:
    """Resume a session, and return the error code."""
    try:
        sessions.resume(session_id, epoch, 0, by_id=by_id)
    except KafkaError as error:
        return error.code
    return ErrorCode.NONE


def test_epoch_increments_and_wraps_around() -> None:
    sessions = FetchSessions(10, Randomness(1))
    session_id = sessions.open(partitions(1), 0, by_id=False)
    assert [code_of(sessions, session_id, epoch).name for epoch in (0, 2, 1, 1, 2)] == [
        "INVALID_FETCH_SESSION_EPOCH",
        "INVALID_FETCH_SESSION_EPOCH",
        "NONE",
        "INVALID_FETCH_SESSION_EPOCH",
        "NONE",
    ]
    session = sessions.resume(session_id, 3, 0, by_id=False)
    session.epoch = EPOCH_MAX
    assert code_of(sessions, session_id, EPOCH_MAX) is ErrorCode.NONE
    # 0 begins a session, so the epoch after the largest is 1.
    assert session.epoch == 1


def test_session_cannot_switch_between_topic_names_and_ids() -> None:
    sessions = FetchSessions(10, Randomness(1))
    session_id = sessions.open(partitions(1), 0, by_id=True)
    assert code_of(sessions, session_id, 1) is ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
    assert code_of(sessions, session_id, 1, by_id=True) is ErrorCode.NONE


def test_session_ids_differ_after_a_restart() -> None:
    first, second = (FetchSessions(100, Randomness(seed)) for seed in (1, 2))
    ids = [{sessions.open(partitions(1), 0, by_id=False) for _ in range(50)} for sessions in (first, second)]
    assert [len(session_ids) for session_ids in ids] == [50, 50]
    assert not ids[0] & ids[1]
    assert all(0 < session_id <= EPOCH_MAX for session_id in ids[0])


def test_closed_session_is_not_found() -> None:
    sessions = FetchSessions(10, Randomness(1))
    session_id = sessions.open(partitions(1), 0, by_id=False)
    sessions.close(session_id)
    sessions.close(session_id)
    assert code_of(sessions, session_id, 1) is ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    assert len(sessions) == 0


def test_full_cache_evicts_the_least_recently_used_session() -> None:
    sessions = FetchSessions(2, Randomness(1))
    old, used = (sessions.open(partitions(1), 0, by_id=False) for _ in range(2))
    assert sessions.open(partitions(9), EVICTION_MS, by_id=False) == 0
    sessions.resume(used, 1, EVICTION_MS, by_id=False)
    assert sessions.open(partitions(1), EVICTION_MS + 1, by_id=False) > 0
    assert code_of(sessions, old, 1) is ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    assert code_of(sessions, used, 2) is ErrorCode.NONE


def test_old_session_is_evicted_for_a_larger_one() -> None:
    sessions = FetchSessions(2, Randomness(1))
    small, large = (sessions.open(partitions(count), 0, by_id=False) for count in (2, 5))
    now = EVICTION_MS + 1
    for session_id in (small, large):
        sessions.resume(session_id, 1, now - 10, by_id=False)
    assert sessions.open(partitions(2), now, by_id=False) == 0
    assert sessions.open(partitions(3), now, by_id=False) > 0
    assert code_of(sessions, small, 2) is ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    # The session of 3 partitions is too young to be evicted, and the one of 5 is larger than the new one.
    assert sessions.open(partitions(4), now, by_id=False) == 0
    assert code_of(sessions, large, 2) is ErrorCode.NONE


def test_cache_without_slots_opens_no_session() -> None:
    assert FetchSessions(0, Randomness(1)).open(partitions(1), 0, by_id=False) == 0


@pytest.mark.parametrize("served", [0, 1, 2])
def test_served_partition_moves_to_the_end(served: int) -> None:
    sessions = FetchSessions(1, Randomness(1))
    session = sessions.resume(sessions.open(partitions(3), 0, by_id=False), 1, 0, by_id=False)
    session.serve_last((ZERO, "t", served))
    session.serve_last((ZERO, "unknown", 0))
    order = [index for _, _, index in session.partitions]
    assert order == [*(index for index in range(3) if index != served), served]
