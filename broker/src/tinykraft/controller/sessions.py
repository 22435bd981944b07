"""Tracks which brokers are alive, from their heartbeats to the active controller. This state exists only in memory.

A new controller has received no heartbeats yet, so it gives every registered broker a full session timeout. A broker sends its
next request only after the last response, so its session does not expire while that response waits for the controller's disk.
Times are monotonic milliseconds. This corresponds to Kafka's ``BrokerHeartbeatManager`` and ``BrokerHeartbeatTracker``.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.protocol.messages.broker_heartbeat import ReplicaLogEnd
from tinykraft_wire.protocol.types import UUID

from tinykraft.metadata.image import BrokerImage, MetadataImage

UNKNOWN_OFFSET = -1


class LogEnd(NamedTuple):
    """The leader epoch of a log's last record, and the log end offset."""

    epoch: int
    offset: int


@dataclass(slots=True)
class BrokerSession:
    """The session of one incarnation (process run) of a broker. `epoch` is its broker epoch; the timeout runs from `heard_ms`."""

    epoch: int
    heard_ms: int
    # Whether the session is confirmed: the broker has registered with this controller or sent it a heartbeat, and no connection
    # with it has ended since.
    heard: bool = True
    unanswered: int = 0  # How many responses to this broker are waiting for a commit.
    metadata_offset: int = UNKNOWN_OFFSET
    # In controlled shutdown, the offset of the last record that moved leadership away from this broker.
    shutdown_offset: int = UNKNOWN_OFFSET
    # For unclean elections: its log ends of leaderless partitions, by topic id, index and leader epoch. Kafka brokers send None.
    log_ends: dict[tuple[UUID, int, int], LogEnd] | None = field(default_factory=dict)

    def report(self, ends: Iterable[ReplicaLogEnd] | None) -> None:
        """Replace the reported log ends; every heartbeat carries all of them."""
        self.log_ends = None
        if ends is not None:
            self.log_ends = {
                (end.topic_id, end.partition_index, end.current_leader_epoch): LogEnd(end.last_epoch, end.end_offset)
                for end in ends
            }


class BrokerSessions:
    """The sessions of all brokers, by broker id. A session expires after `timeout_ms` without a heartbeat."""

    def __init__(self, timeout_ms: int) -> None:
        self._timeout_ms = timeout_ms
        self._sessions: dict[int, BrokerSession] = {}

    def begin(self, brokers: Iterable[BrokerImage], now_ms: int) -> None:
        """Give every registered broker a new, unconfirmed session, because this controller has just become active."""
        self._sessions = {broker.broker_id: BrokerSession(broker.epoch, now_ms, heard=False) for broker in brokers}

    def open(self, broker_id: int, epoch: int, now_ms: int) -> BrokerSession:
        session = self._sessions[broker_id] = BrokerSession(epoch, now_ms)
        return session

    def touch(self, broker_id: int, epoch: int, metadata_offset: int, now_ms: int) -> BrokerSession:
        """Renew a broker's session for a heartbeat, or open one if there is none for this broker epoch."""
        session = self._sessions.get(broker_id)
        if session is None or session.epoch != epoch:
            session = self.open(broker_id, epoch, now_ms)
        session.heard, session.heard_ms, session.metadata_offset = True, now_ms, metadata_offset
        return session

    def doubt(self, broker_id: int) -> None:
        """Mark a session as unconfirmed after a lost connection, so that it no longer blocks a new incarnation's registration."""
        session = self._sessions.get(broker_id)
        if session is not None:
            session.heard = False

    def close(self, broker_id: int) -> None:
        """Forget the session of a broker that was fenced, unregistered or shut down. Its next heartbeat opens a new one."""
        self._sessions.pop(broker_id, None)

    def hold(self, broker_id: int) -> BrokerSession | None:
        """Suspend a session's timeout while a response to the broker waits for a commit. The caller must end the hold."""
        session = self._sessions.get(broker_id)
        if session is not None:
            session.unanswered += 1
        return session

    def response_sent(self, session: BrokerSession, now_ms: int) -> None:
        """End a `hold` because the response was sent, and restart the session's timeout."""
        session.unanswered -= 1
        session.heard_ms = now_ms

    def _is_silent(self, session: BrokerSession, now_ms: int) -> bool:
        return not session.unanswered and now_ms - session.heard_ms >= self._timeout_ms

    def is_valid(self, broker_id: int, epoch: int, now_ms: int) -> bool:
        """Return whether the broker with this epoch is known to be alive: its session is confirmed and has not expired."""
        session = self._sessions.get(broker_id)
        if session is None or session.epoch != epoch or not session.heard:
            return False
        return not self._is_silent(session, now_ms)

    def heard_since(self, broker_id: int, since_ms: int) -> bool:
        session = self._sessions.get(broker_id)
        return session is not None and session.heard and session.heard_ms >= since_ms

    def awaits_any(self, image: MetadataImage, but: int, since_ms: int) -> bool:
        """Return whether any unfenced broker except `but` has an unconfirmed session whose timeout began after `since_ms`."""
        others = (
            self._sessions.get(broker.broker_id)
            for broker in image.brokers.values()
            if not broker.fenced and broker.broker_id != but
        )
        return any(session is not None and not session.heard and session.heard_ms > since_ms for session in others)

    def may_report(self, broker_id: int) -> bool:
        """Return False if the broker's heartbeats have shown that it does not report log ends."""
        session = self._sessions.get(broker_id)
        return session is None or session.log_ends is not None

    def log_end(self, broker_id: int, topic_id: UUID, index: int, leader_epoch: int) -> LogEnd | None:
        """Return the log end that the broker's current incarnation has reported for a partition in this leader epoch, or None."""
        session = self._sessions.get(broker_id)
        return session.log_ends.get((topic_id, index, leader_epoch)) if session is not None and session.log_ends else None

    def expired(self, now_ms: int) -> list[int]:
        return sorted(broker_id for broker_id, session in self._sessions.items() if self._is_silent(session, now_ms))

    def next_deadline(self) -> int | None:
        """Return the earliest time at which a session can expire, or None if no timeout is running."""
        waited_for = (session for session in self._sessions.values() if not session.unanswered)
        return min((session.heard_ms + self._timeout_ms for session in waited_for), default=None)

    def lowest_active_offset(self, image: MetadataImage) -> int:
        """Return the metadata offset that all brokers have replayed, except those that are fenced or shutting down."""
        active = (
            broker.broker_id for broker in image.brokers.values() if not broker.fenced and not broker.in_controlled_shutdown
        )
        return min((self._sessions[node].metadata_offset for node in active if node in self._sessions), default=2**63 - 1)
