"""A member of the share group (KIP-932) of one topic: it sends heartbeats, and keeps a share session with each leader.

It fetches from all partitions and not only from those assigned to it, which brokers allow. Otherwise the tasks in a busy worker's
partitions would wait while other workers are idle. It runs in background threads, independently of the worker's own.
"""

import base64
import os
import threading
import time
from contextlib import suppress

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from tinykraft_wire.protocol.types import UUID

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import TransportError, Unavailable, check
from tinykraft_celery.kafka.groups import Limits, prepare_group
from tinykraft_celery.kafka.locks import LINGER_S, Locks, Position
from tinykraft_celery.kafka.session import Holder, Membership, Session
from tinykraft_celery.link import REQUEST_TIMEOUT_S, time_left, within
from tinykraft_celery.loop import NEVER, Loop
from tinykraft_celery.options import Address
from tinykraft_celery.topics import Topic

JOIN, LEAVE = 0, -1  # The member epochs with which a heartbeat joins or leaves the group.
# The first assignment shows that the group is ready. Until then heartbeats are sent at this interval, for a limited time.
QUICK_BEAT_S, QUICK_FOR_S = 0.1, 5.0
BEAT_TIMEOUT_S = 3.0  # An unresponsive coordinator must not keep the member from following a new leader for long.


class Member:
    """One share group membership. Call `join`, `start`, and finally `close`. `holder` receives the fetched records."""

    def __init__(self, cluster: Cluster, topic: Topic, holder: Holder, mutex: threading.Condition) -> None:
        self.topic, self._cluster = topic, cluster
        self.locks, self.limits = Locks(), Limits()
        member_id = base64.urlsafe_b64encode(os.urandom(16)).decode().rstrip("=")
        self.membership = Membership(cluster, topic.name, member_id, self.locks, holder, mutex)
        self.sessions: dict[tuple[Address, UUID, tuple[int, ...]], Session] = {}  # By leader, topic id and partitions.
        self._epoch, self._is_assigned = JOIN, False
        self._joined_at = self._heartbeat_at = 0.0
        # The loop's thread calls both methods. Each returns the seconds until its next call; NEVER means only when woken.
        self._loop = Loop(f"{topic.name} (member)", cluster, self._heartbeat_if_due, self._follow_leaders)

    def join(self) -> None:
        """Try once to join the group. This runs in the caller's thread, so that the caller gets the error."""
        self._heartbeat_if_due()

    def start(self) -> None:
        self._loop.start()

    @property
    def is_starting(self) -> bool:
        """Whether the member has joined only just now, and still waits for its first sessions."""
        return not self.sessions and time.monotonic() < self._joined_at + QUICK_FOR_S

    def settle(self, position: Position, kind: AcknowledgeType) -> None:
        """Queue an acknowledgement. The caller must hold the mutex."""
        self.locks.settle(position, kind, time.monotonic())
        for session in self.sessions.values():
            session.loop.wake(LINGER_S)

    def close(self) -> None:
        """Stop the threads and leave the group. The brokers release the records that are still held."""
        self._loop.stop()
        with self.membership.mutex:
            sessions = list(self.sessions.values())
        for session in sessions:
            session.stop()
        for loop in (self._loop, *(session.loop for session in sessions)):
            loop.join(time_left())
        with suppress(TransportError):
            self._heartbeat(LEAVE)

    def _heartbeat(self, epoch: int) -> ShareGroupHeartbeatResponse:
        request = ShareGroupHeartbeatRequest(
            group_id=self.topic.name,
            member_id=self.membership.member_id,
            member_epoch=epoch,
            # Naming the topic asks for the assignment again, which Kafka does not otherwise repeat after a lost response.
            subscribed_topic_names=[self.topic.name] if epoch == JOIN or not self._is_assigned else None,
        )
        # A coordinator may hold a join for 3 s, while it prepares the partitions.
        with within(REQUEST_TIMEOUT_S if epoch == JOIN else BEAT_TIMEOUT_S):
            return self._cluster.ask(self._cluster.coordinator(self.topic.name), request, ShareGroupHeartbeatResponse)

    def _heartbeat_if_due(self) -> float:
        if time.monotonic() >= self._heartbeat_at:
            if self._epoch == JOIN:
                # Configure the group at every join, because a cluster that has lost its data has lost those settings too.
                self.limits = prepare_group(self._cluster, self.topic)
                self._joined_at = time.monotonic()
            response = self._heartbeat(self._epoch)
            rejoin_errors = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.GROUP_ID_NOT_FOUND)
            if self._epoch != JOIN and response.error_code in rejoin_errors:
                self._epoch = JOIN
                return 0
            check(response.error_code, "Read", f"group {self.topic.name}", response.error_message)
            self._epoch = response.member_epoch
            if response.assignment and response.assignment.topic_partitions:
                self._is_assigned = True
                self._cluster.forget()  # Drops the cached metadata, since the topic may have new partitions.
            is_quick = not self._is_assigned and self.is_starting
            self._heartbeat_at = time.monotonic() + (QUICK_BEAT_S if is_quick else response.heartbeat_interval_ms / 1000)
        return self._heartbeat_at - time.monotonic()

    def _follow_leaders(self) -> float:
        """Keep one session for each partition leader. The metadata is fetched again only after an error or a new assignment."""
        if not self._is_assigned:
            if self.is_starting:
                return NEVER
            raise Unavailable(
                "the group gives out no partition; with fewer than three brokers, lower their "
                "share.coordinator.state.topic.replication.factor and share.coordinator.state.topic.min.isr"
            )
        placement = self._cluster.place(self.topic)  # The topic's id and the leader of each partition, from a cache.
        session_keys = [
            (leader, placement.id, tuple(index for index, address in enumerate(placement.leaders) if address == leader))
            for leader in dict.fromkeys(placement.leaders)
            if leader is not None
        ]
        with self.membership.mutex:
            if set(session_keys) != set(self.sessions) and not self._loop.stopping:
                self.locks.keep_only(placement.id)
                for key in set(self.sessions) - set(session_keys):
                    self.sessions.pop(key).stop()
                for key in set(session_keys) - set(self.sessions):
                    self.sessions[key] = Session(self.membership, self._refresh_metadata, *key)
                    self.sessions[key].loop.start()
        if None in placement.leaders:
            raise Unavailable(f"a partition of topic {self.topic.name} has no leader")
        return NEVER

    def _refresh_metadata(self) -> None:
        self._cluster.forget()
        self._loop.wake()
