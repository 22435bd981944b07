"""Tests of `BrokerSessions`, with which the controller tracks heartbeats and decides which brokers have timed out.

`open(broker_id, epoch, now_ms)` starts a session at a registration, and `touch(broker_id, epoch, metadata_offset, now_ms)` renews
it at a heartbeat. The epoch identifies one run of the broker's process, an incarnation. `is_valid(broker_id, epoch, now_ms)` is
true if the session is confirmed and has not expired; then no other process may register with that id. A session is unconfirmed
until the next heartbeat after `begin` (a new controller takes over) or `doubt` (a connection ended). `hold` suspends the timeout
until `response_sent`.
"""

from dataclasses import replace

from tinykraft.controller.sessions import BrokerSessions
from tinykraft.metadata.image import BrokerImage, MetadataImage
from tinykraft_wire.protocol.types import UUID

TIMEOUT_MS = 9000


def broker(broker_id: int, epoch: int = 5, **settings: bool) -> BrokerImage:
    return BrokerImage(broker_id, epoch, UUID(int=1), (), **({"fenced": False} | settings))


def test_registration_opens_a_session_and_heartbeats_extend_it() -> None:
    sessions = BrokerSessions(TIMEOUT_MS)
    assert not sessions.is_valid(1, 5, 0)
    sessions.open(1, 5, 0)
    assert sessions.is_valid(1, 5, TIMEOUT_MS - 1)
    assert not sessions.is_valid(1, 5, TIMEOUT_MS)
    assert not sessions.is_valid(1, 4, 0), "the session belongs to one broker epoch"
    sessions.touch(1, 5, 7, 4000)
    assert sessions.is_valid(1, 5, TIMEOUT_MS + 3999)


def test_expired_sessions_are_listed_by_broker_id() -> None:
    sessions = BrokerSessions(TIMEOUT_MS)
    assert sessions.next_deadline() is None
    for broker_id, now_ms in ((3, 0), (1, 1), (2, 500)):
        sessions.open(broker_id, 5, now_ms)
    assert sessions.next_deadline() == TIMEOUT_MS
    assert sessions.expired(TIMEOUT_MS - 1) == []
    assert sessions.expired(TIMEOUT_MS + 1) == [1, 3]
    sessions.close(3)
    sessions.touch(1, 5, 0, TIMEOUT_MS)
    assert sessions.next_deadline() == TIMEOUT_MS + 500


def test_new_controller_starts_full_but_unconfirmed_sessions() -> None:
    """A broker that stopped while there was no controller may therefore register again at once."""
    sessions = BrokerSessions(TIMEOUT_MS)
    sessions.open(9, 1, 0)
    sessions.begin([broker(1), broker(2)], 1000)
    assert sessions.expired(TIMEOUT_MS + 999) == []
    assert sessions.expired(TIMEOUT_MS + 1000) == [1, 2]
    assert not sessions.is_valid(1, 5, 1000)
    assert not sessions.heard_since(1, 1000)
    sessions.touch(1, 5, -1, 1200)
    assert sessions.is_valid(1, 5, 1200)
    assert sessions.heard_since(1, 1000)
    assert not sessions.heard_since(1, 1201)


def test_session_needs_a_new_heartbeat_after_the_connection_ended() -> None:
    sessions = BrokerSessions(TIMEOUT_MS)
    sessions.doubt(1)
    sessions.open(1, 5, 0)
    sessions.doubt(1)
    assert not sessions.is_valid(1, 5, 1)
    assert sessions.next_deadline() == TIMEOUT_MS, "an unconfirmed session keeps its deadline"
    sessions.touch(1, 5, 0, 2)
    assert sessions.is_valid(1, 5, 2)


def test_lowest_active_offset_ignores_fenced_and_stopping_brokers() -> None:
    """This is the metadata offset that all active brokers have replayed, or the largest int64 if none has a session."""
    sessions = BrokerSessions(TIMEOUT_MS)
    brokers = [broker(1), broker(2), broker(3, fenced=True), broker(4, in_controlled_shutdown=True)]
    image = MetadataImage(brokers={known.broker_id: known for known in brokers})
    assert sessions.lowest_active_offset(MetadataImage()) == sessions.lowest_active_offset(image) == 2**63 - 1
    for broker_id, offset in ((1, 20), (2, 10), (3, 1), (4, 2)):
        sessions.touch(broker_id, 5, offset, 0)
    assert sessions.lowest_active_offset(image) == 10


def test_session_does_not_expire_while_the_broker_waits_for_a_response() -> None:
    """The broker sends its next heartbeat only after the response, so the timeout starts then."""
    sessions = BrokerSessions(TIMEOUT_MS)
    assert sessions.hold(1) is None
    sessions.open(1, 5, 0)
    held = sessions.hold(1)
    again = sessions.hold(1)
    assert held is not None
    assert again is held
    assert (sessions.expired(10 * TIMEOUT_MS), sessions.next_deadline()) == ([], None)
    assert sessions.is_valid(1, 5, 10 * TIMEOUT_MS), "nobody else gets its id meanwhile"
    sessions.response_sent(held, 20 * TIMEOUT_MS)
    assert sessions.expired(30 * TIMEOUT_MS) == [], "the second hold is still in force"
    sessions.response_sent(held, 31 * TIMEOUT_MS)
    assert sessions.expired(32 * TIMEOUT_MS - 1) == []
    assert sessions.expired(32 * TIMEOUT_MS) == [1]


def test_response_to_an_old_incarnation_does_not_extend_the_new_session() -> None:
    sessions = BrokerSessions(TIMEOUT_MS)
    sessions.open(1, 5, 0)
    held = sessions.hold(1)
    assert held is not None
    sessions.close(1)
    sessions.open(1, 6, 0)
    sessions.response_sent(held, TIMEOUT_MS)
    assert sessions.expired(TIMEOUT_MS) == [1]


def test_only_another_unfenced_broker_with_a_recent_unconfirmed_session_is_awaited() -> None:
    """`awaits_any` says whether a broker other than `but` has an unconfirmed session that began after `since_ms`."""
    brokers = {1: broker(1), 2: broker(2), 3: broker(3, fenced=True)}
    image = replace(MetadataImage(), brokers=brokers)
    sessions = BrokerSessions(TIMEOUT_MS)
    sessions.begin(brokers.values(), 1000)
    sessions.touch(1, 5, 0, 1100)
    assert sessions.awaits_any(image, but=1, since_ms=999)
    assert not sessions.awaits_any(image, but=1, since_ms=1000), "the session of broker 2 is too old"
    assert not sessions.awaits_any(image, but=2, since_ms=999), "broker 1 was heard, and broker 3 is fenced"
    sessions.close(2)
    assert not sessions.awaits_any(image, but=1, since_ms=999)
