"""Incremental fetch sessions (KIP-227): the broker remembers a client's partitions, so that requests need not repeat them.

A session has an epoch that grows with each request; a client with another epoch is refused and opens a new session. The cache is
bounded; when it is full, it evicts a session that was unused for `EVICTION_MS`, or else an old one that is smaller than the new
one. This corresponds to Kafka's ``FetchSession`` and ``FetchSessionCacheShard``.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import FetchRequest

from tinykraft.clock.randomness import Randomness
from tinykraft.replication.follower_session import FollowerSession, PartitionKey

NO_SESSION = 0
INITIAL_EPOCH = 0  # A request with this epoch opens a new session.
FINAL_EPOCH = -1  # A request with this epoch closes its session, or uses none.
EVICTION_MS = 120_000
EPOCH_MAX = 2**31 - 1
# The value of `Wanted.told` before the first response.
UNTOLD = (-2, -2)


@dataclass(slots=True)
class Wanted:
    """A fetch's parameters for one partition. `told` is the high watermark and log start offset last sent to the client."""

    fetch_offset: int
    max_bytes: int
    current_leader_epoch: int
    last_fetched_epoch: int = -1
    log_start_offset: int = -1
    told: tuple[int, int] = UNTOLD
    # The name that the topic id had when it was first resolved. It outlives the topic.
    topic_name: str | None = None


@dataclass(slots=True)
class FetchSession:
    """One client's partitions, in the order in which they are served. With `by_id` the client names topics by their ids."""

    session_id: int
    epoch: int
    by_id: bool
    created_at_ms: int
    used_at_ms: int
    partitions: dict[PartitionKey, Wanted] = field(default_factory=dict)
    # For a follower, this tracks which partitions have changed.
    follower: FollowerSession | None = None

    def serve_last(self, key: PartitionKey) -> None:
        """Move a partition whose data was sent to the end, so that none starves."""
        wanted = self.partitions.pop(key, None)
        if wanted is not None:
            self.partitions[key] = wanted
        if self.follower is not None:
            self.follower.unread.pop(key, None)
            self.follower.unread[key] = None


class FetchContext(NamedTuple):
    """The partitions that one request asks for."""

    partitions: dict[PartitionKey, Wanted]
    # The partitions that the request itself lists; the others come from its session.
    named: dict[PartitionKey, Wanted]
    session: FetchSession | None
    # The response to an incremental fetch has only what has changed.
    is_incremental: bool = False


class FetchSessions:
    """The cache of all fetch sessions of a broker."""

    def __init__(self, slots: int, randomness: Randomness) -> None:
        self._slots = slots  # The most sessions that the cache holds.
        self._randomness = randomness
        self._sessions: dict[int, FetchSession] = {}

    def __len__(self) -> int:
        return len(self._sessions)

    def take(self, request: FetchRequest, now_ms: int, *, by_id: bool) -> FetchContext:
        """Open, update or close the request's session, and return the partitions to read. Raises KafkaError like `resume`."""
        named = _named(request)
        if request.session_epoch in (INITIAL_EPOCH, FINAL_EPOCH):
            self.close(request.session_id)
            begins = request.session_epoch == INITIAL_EPOCH
            return FetchContext(named, named, self._sessions.get(self.open(named, now_ms, by_id=by_id)) if begins else None)
        session = self.resume(request.session_id, request.session_epoch, now_ms, by_id=by_id)
        is_follower = max(request.replica_id, request.replica_state.replica_id) >= 0
        for key, wanted in named.items():
            known = session.partitions.get(key)
            # Keep what the client was last sent, except across a leader epoch change: a follower may have ignored that response.
            if known is not None and (known.current_leader_epoch == wanted.current_leader_epoch or not is_follower):
                wanted.told = known.told
            if known is not None:
                wanted.topic_name = known.topic_name
            session.partitions[key] = wanted
        for topic in request.forgotten_topics_data:
            for index in topic.partitions:
                session.partitions.pop((topic.topic_id, topic.topic, index), None)
        if not session.partitions:
            self.close(session.session_id)
            return FetchContext(named, named, None)
        return FetchContext(session.partitions, named, session, is_incremental=True)

    def open(self, partitions: dict[PartitionKey, Wanted], now_ms: int, *, by_id: bool) -> int:
        """Open a session for a full fetch; returns its id, or 0 when the cache has no room."""
        if len(self._sessions) >= self._slots and not self._evict(len(partitions), now_ms):
            return NO_SESSION
        session = FetchSession(self._new_id(), 1, by_id, now_ms, now_ms, partitions)  # The next request has epoch 1.
        self._sessions[session.session_id] = session
        return session.session_id

    def _new_id(self) -> int:
        # Random, so that a client from before a restart does not continue another client's session.
        while (session_id := self._randomness.randint(1, EPOCH_MAX)) in self._sessions:
            pass
        return session_id

    def _evict(self, size: int, now_ms: int) -> bool:
        """Evict a session to make room for one of `size` partitions. Return False if none may be evicted."""
        oldest = min(self._sessions.values(), key=lambda session: session.used_at_ms, default=None)
        if oldest is None:
            return False
        if now_ms - oldest.used_at_ms > EVICTION_MS:
            del self._sessions[oldest.session_id]
            return True
        old = (session for session in self._sessions.values() if now_ms - session.created_at_ms > EVICTION_MS)
        smallest = min(old, key=lambda session: len(session.partitions), default=None)
        if smallest is None or len(smallest.partitions) >= size:
            return False
        del self._sessions[smallest.session_id]
        return True

    def resume(self, session_id: int, epoch: int, now_ms: int, *, by_id: bool) -> FetchSession:
        """The session of an incremental fetch; raises KafkaError if it is gone, or the epoch is not the next one."""
        session = self._sessions.get(session_id)
        if session is None:
            raise KafkaError(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        if session.epoch != epoch:
            raise KafkaError(ErrorCode.INVALID_FETCH_SESSION_EPOCH)
        if session.by_id != by_id:
            raise KafkaError(ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR)
        session.epoch = 1 if epoch == EPOCH_MAX else epoch + 1
        session.used_at_ms = now_ms
        return session

    def close(self, session_id: int) -> None:
        self._sessions.pop(session_id, None)


def _named(request: FetchRequest) -> dict[PartitionKey, Wanted]:
    named = {}
    for topic in request.topics:
        for p in topic.partitions:
            epoch = p.current_leader_epoch if p.current_leader_epoch >= 0 else -1  # In a Fetch, any negative epoch means none.
            named[topic.topic_id, topic.topic, p.partition] = Wanted(
                p.fetch_offset, p.partition_max_bytes, epoch, p.last_fetched_epoch, p.log_start_offset
            )
    return named
