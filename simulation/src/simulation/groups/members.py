"""Simulated members of a consumer group, with the classic protocol or that of KIP-848.

They read and commit like every `Consumer`, and report their partitions to `ownership`, which checks that none has two owners. A
`ConsumerMember` imitates Java's client: heartbeats run concurrently with reading, and carry only the changed fields, or all
fields after an error. A `ClassicMember` gives up all its partitions before it joins. A member's `belief` holds the partitions
that it believes it owns, and `belief.let_go()` gives them all up. Its *lease* is the time until which the coordinator cannot have
removed it. It is *superseded* once one of its partitions has gone to another member.
"""

import contextlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment

from simulation.consumer import Consumer, Rejoin, Timeouts
from simulation.disk_view import PartitionKey
from simulation.groups.kinds import HEARTBEAT_MS, SESSION_MS
from simulation.groups.ownership import Belief, Ownership
from simulation.groups.process import JOIN_EPOCH, LEAVE_EPOCH, POLL_INTERVAL_MS, STATIC_LEAVE_EPOCH, Process
from simulation.oracle import InvariantBroken
from simulation.script import RETRY_MS, CheckedClient, Script  # a Script is a generator; `yield` waits like `await`

GROUP = "readers"
TIMEOUTS = Timeouts(session_ms=SESSION_MS, rebalance_ms=SESSION_MS, heartbeat_ms=HEARTBEAT_MS, fetch_wait_ms=400)
IDLE_MS = 100
# The probability that an unreliable member is slow to give up revoked partitions, and for how long.
CLINGS, CLINGS_MS = 0.15, (0, 2 * TIMEOUTS.rebalance_ms)


class Subscription(NamedTuple):
    """Topic names or a regular expression. Heartbeats send both fields, so that one replaces the other."""

    names: tuple[str, ...] = ()
    regex: str = ""


@dataclass
class GroupContext:
    """The state that all members share. `topics` maps the name of each topic that they read to its id and partition count."""

    team: CheckedClient  # the workload that runs the members
    topics: dict[str, tuple[UUID, int]]
    ownership: Ownership
    event_counts: Counter[str]
    on_delicate: Callable[[], None]  # called before a critical step, so that a fault can be timed to hit it
    # By generation of the classic protocol: the topics that its leader has assigned.
    assigned: dict[int, object] = field(default_factory=dict)


class Member(Process, Consumer):
    """The base of both protocols' members. With an `instance_id` it is a static member."""

    subscription: Subscription

    def __init__(self, context: GroupContext, name: str, instance_id: str | None) -> None:
        team = context.team
        super().__init__(team.simulation, team.oracle, name, team.brokers, group=GROUP, topics=context.topics)
        self.timeouts, self.coordinator, self.event_counts = TIMEOUTS, None, context.event_counts
        self.instance_id = instance_id
        self.belief = Belief(name)
        self._context = context
        context.ownership.beliefs.append(self.belief)

    def end(self, why: str = "dies") -> None:
        self.belief.let_go()
        super().end(why)

    def _ask(self, what: str, request: Request, *, version_max: int | None = None) -> Script:
        """Send a request to the coordinator, and check that it accepts no commit or heartbeat of a superseded member."""
        if hasattr(request, "group_instance_id"):
            request.group_instance_id = self.instance_id
        self.doing = what
        superseded = self.belief.superseded  # as of sending: None, or which partition has gone to whom
        response = yield from self.ask_coordinator(request, version_max)
        self.doing = "nothing"
        if superseded is None or response is None:
            return response
        if isinstance(request, OffsetCommitRequest):
            if any(not partition.error_code for topic in response.topics for partition in topic.partitions):
                raise InvariantBroken(f"{self.name} commits offsets after {superseded}")
            self.event_counts["a superseded member's commit is refused"] += 1
        elif isinstance(request, HeartbeatRequest | ConsumerGroupHeartbeatRequest) and not response.error_code:
            raise InvariantBroken(f"{self.name} is still a member after {superseded}")
        return response

    def _confirm(self, sent_ms: int, lease_ms: int) -> None:  # the coordinator accepted the request of `sent_ms`
        self.lease_ms = lease_ms
        self._context.ownership.confirmed(self.belief, sent_ms=sent_ms, now_ms=self.now_ms, lease_ms=lease_ms)


class ClassicMember(Member):
    """A member with the classic rebalance protocol. It subscribes to all topics, and rejoins when they change."""

    _has_stale_assignment = False

    def _join(self) -> Script:
        self.belief.let_go()
        self.lease_ms = 0
        self.topics = dict(self._context.topics)
        self.subscription = Subscription(tuple(self.topics))
        self._has_stale_assignment = False
        yield from super()._join()

    def _assign(self, joined: Any) -> list[SyncGroupRequestAssignment]:
        """Compute the assignment as the group's leader. If the assignment in force is for other topics, rejoin later.

        A static member that replaces the leader causes no rebalance (KIP-814), so the group keeps the old leader's assignment.
        """
        if not joined.skip_assignment:
            self._context.assigned[self.generation] = self.topics
        self._has_stale_assignment = self._context.assigned.get(self.generation, self.topics) != self.topics
        return super()._assign(joined)

    def _ask(self, what: str, request: Request, *, version_max: int | None = None) -> Script:
        sent_ms = self.now_ms
        response = yield from super()._ask(what, request, version_max=version_max)
        if response is not None and isinstance(request, SyncGroupRequest):
            self._synced_ms = sent_ms  # the lease of the new assignment is counted from here
        elif response is not None and isinstance(request, HeartbeatRequest):
            if not response.error_code:
                self._confirm(sent_ms, sent_ms + SESSION_MS)
            elif response.error_code == ErrorCode.UNKNOWN_MEMBER_ID:
                self.must_join_again(ErrorCode.UNKNOWN_MEMBER_ID)
        return response

    def _check(self, code: int, what: str, *, passing: bool = False) -> bool:
        if code == ErrorCode.FENCED_INSTANCE_ID:
            self.member_id = ""
        return super()._check(code, what, passing=passing)

    def _find_positions(self, assigned: list[tuple[str, int]]) -> Script:
        self.belief.owned = {(self.topics[topic][0], index) for topic, index in assigned}
        self._confirm(self._synced_ms, self._synced_ms + SESSION_MS)
        self.event_counts["classic member assigned"] += 1
        yield from super()._find_positions(assigned)

    def _send_heartbeat(self) -> Script:
        yield from super()._send_heartbeat()
        if self.topics != self._context.topics or self._has_stale_assignment:
            raise Rejoin("the topics have changed")

    def _leave(self) -> Script:
        self.belief.let_go()
        yield from super()._leave()


class ConsumerMember(Member):
    """A member with the protocol of KIP-848. `generation` is its member epoch. In version 0 the coordinator picks its id."""

    def __init__(self, context: GroupContext, name: str, instance_id: str | None, subscription: Subscription) -> None:
        super().__init__(context, name, instance_id)
        self.subscription = subscription
        self.generation = JOIN_EPOCH
        # The coordinator's latest assignment. The member owns more than this until it has given up the revoked partitions.
        self.assigned: set[PartitionKey] = set()
        self.clings = False  # while this is set, the member does not give up revoked partitions
        # The heartbeat version. 0 has no regular expression, which a static member must send to clear its predecessor's.
        self._version = 1 if subscription.regex or self.rng.randrange(4) or instance_id else 0
        self.member_id = f"{name}-id" if self._version else ""
        self._assignor = self.rng.choice((None, "uniform", "range"))
        # The values last sent to the coordinator.
        self._sent_subscription: Subscription | None = None
        self._sent_owned: set[PartitionKey] | None = None
        # The send time of the last heartbeat whose response revoked nothing. The coordinator's rebalance timeout for giving up
        # partitions cannot have started earlier, so the lease is counted from this time.
        self._last_unrevoked_ms = 0
        self._has_stopped_reading = False

    def subscribe(self, subscription: Subscription) -> None:
        if self._version or not subscription.regex:  # version 0 cannot send a regular expression
            self.subscription = subscription

    def _run(self) -> Script:
        self.spawn(self._read())
        while not self._has_stopped_reading:  # sends heartbeats until `_read` has ended, and then leaves the group
            pause_ms = yield from self._send_heartbeat()
            until_ms = self.now_ms + pause_ms
            yield self.sleep(min(pause_ms, POLL_INTERVAL_MS))
            while self.now_ms < until_ms and not self._has_update():
                yield self.sleep(min(until_ms - self.now_ms, IDLE_MS))
        self.belief.let_go()
        if self.generation != JOIN_EPOCH:
            self.generation = STATIC_LEAVE_EPOCH if self.instance_id and self.rng.randrange(4) else LEAVE_EPOCH
            response = yield from self._ask("to leave", self._heartbeat(), version_max=self._version)
            self.event_counts[f"left with epoch {self.generation}"] += response is not None and not response.error_code
        self.end("has left")

    def _has_update(self) -> bool:  # whether to send the next heartbeat early: to leave, or to confirm the assignment
        is_reconciled = self.belief.owned == self.assigned
        return self._has_stopped_reading or (
            is_reconciled and not self.has_failed_heartbeat and self._sent_owned != self.assigned
        )

    def _heartbeat(self) -> ConsumerGroupHeartbeatRequest:
        request = ConsumerGroupHeartbeatRequest(
            group_id=GROUP, member_id=self.member_id, member_epoch=self.generation, instance_id=self.instance_id
        )
        is_full = (
            self.has_failed_heartbeat or self.generation == JOIN_EPOCH
        )  # send all fields after a failed heartbeat, and when joining
        owned = self.belief.owned
        if is_full:
            request.rebalance_timeout_ms, request.server_assignor = TIMEOUTS.rebalance_ms, self._assignor
        if is_full or self._sent_subscription != self.subscription:
            request.subscribed_topic_names = list(self.subscription.names)
            # Send the regular expression even if it is empty, or the coordinator keeps this member's or instance id's old one.
            if self._version:
                request.subscribed_topic_regex = self.subscription.regex
        if is_full or (self._sent_owned != owned and owned == self.assigned):
            request.topic_partitions = [
                TopicPartitions(topic_id=topic_id, partitions=sorted(index for owned_id, index in owned if owned_id == topic_id))
                for topic_id in sorted({topic_id for topic_id, _ in owned})
            ]
            self._sent_owned = set(owned)
        self._sent_subscription = self.subscription
        return request

    def _send_heartbeat(self) -> Script:
        """Send one heartbeat, and return the milliseconds until the next."""
        sent_ms, owned_then, request = self.now_ms, set(self.belief.owned), self._heartbeat()
        response = yield from self._ask("a heartbeat", request, version_max=self._version)
        if response is not None and not response.error_code:
            self._apply_response(response, sent_ms, owned_then)
            return response.heartbeat_interval_ms
        if response is None:
            self.has_failed_heartbeat = True
        elif response.error_code == ErrorCode.GROUP_ID_NOT_FOUND and self.generation == JOIN_EPOCH:
            raise InvariantBroken(f"{self.name} cannot join: {response.error_message}")
        elif response.error_code == ErrorCode.UNRELEASED_INSTANCE_ID and f"owned by {self.member_id} " in response.error_message:
            raise InvariantBroken(f"{self.name} is refused because of its own instance id")
        elif self.must_join_again(error_of(response.error_code)):
            self.belief.let_go()
            self.generation, self.assigned, self.has_failed_heartbeat = JOIN_EPOCH, set(), True
        return self.rng.randint(*RETRY_MS)

    def _apply_response(self, response: Any, sent_ms: int, owned_then: set[PartitionKey]) -> None:
        """Adopt the epoch and assignment of a successful heartbeat, and renew the lease. `owned_then` is as of `sent_ms`."""
        if response.member_epoch < max(self.generation, 1):
            raise InvariantBroken(f"{self.name}: after epoch {self.generation} it is given {response.member_epoch}")
        if response.assignment is None and (self.has_failed_heartbeat or self.generation == JOIN_EPOCH):
            raise InvariantBroken(f"{self.name}: a full heartbeat is answered without an assignment")
        self.member_id, self.generation, self.has_failed_heartbeat = (
            response.member_id or self.member_id,
            response.member_epoch,
            False,
        )
        if response.assignment is not None:
            assigned = {(topic.topic_id, index) for topic in response.assignment.topic_partitions for index in topic.partitions}
            if assigned != self.assigned:
                self.note(f"epoch {self.generation}: {', '.join(self.oracle.where(*key) for key in sorted(assigned))}")
                self.assigned, self._sent_owned = assigned, None
                self.belief.owned |= assigned
        if owned_then <= self.assigned:
            self._last_unrevoked_ms = sent_ms
        self._confirm(sent_ms, min(sent_ms + SESSION_MS, self._last_unrevoked_ms + TIMEOUTS.rebalance_ms))

    def _read(self) -> Script:
        while not self.leaving:
            try:
                yield from self._reconcile()
                yield from self._fetch() if self.positions else self._idle()
                if self.rng.randrange(3) == 0:
                    yield from self._commit_owned()
            except Rejoin:
                # Only a heartbeat can tell whether it is still a member, so it does not rejoin here.
                yield self.sleep(*RETRY_MS)
        self._has_stopped_reading = True

    def _idle(self) -> Script:
        yield self.sleep(IDLE_MS)

    def _reconcile(self) -> Script:  # commits and gives up revoked partitions, then finds the offsets of new ones
        if self.belief.owned - self.assigned:
            if self.is_unreliable and self.rng.random() < CLINGS:
                yield self.sleep(*CLINGS_MS)
            while self.clings:
                yield self.sleep(POLL_INTERVAL_MS)
            self._context.on_delicate()
            try:
                yield from self._commit_owned()
            finally:
                self.event_counts["partitions revoked"] += 1
                self.belief.owned &= self.assigned
        kept_positions = {key: self.positions[key] for key in self._readable_partitions() if key in self.positions}
        self.positions = kept_positions
        if new_keys := [key for key in self._readable_partitions() if key not in kept_positions]:
            try:
                yield from self._find_positions(new_keys)
            finally:
                self.positions |= kept_positions  # `_find_positions` has cleared them

    def _readable_partitions(self) -> list[tuple[str, int]]:
        """Return the topic name and index of each owned partition that it reads."""
        owned = sorted(self.belief.owned)
        return [(name, index) for name, (topic_id, _) in self.topics.items() for owned_id, index in owned if owned_id == topic_id]

    def commit_everything(self) -> Script:
        """Commit all positions now, whether they have moved or not."""
        self._uncommitted |= self.positions.keys()
        with contextlib.suppress(Rejoin):
            yield from self._commit_owned()

    def _commit_owned(self) -> Script:
        self._uncommitted &= self.positions.keys() & self._readable_partitions()
        if self._uncommitted:
            yield from self._commit()

    def _ask(self, what: str, request: Request, *, version_max: int | None = None) -> Script:
        if isinstance(request, OffsetFetchRequest):
            request.groups[0].member_id, request.groups[0].member_epoch = self.member_id, self.generation
        return (yield from super()._ask(what, request, version_max=version_max))

    def _check(self, code: int, what: str, *, passing: bool = False) -> bool:
        if code in (ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID):
            raise Rejoin(f"{what}: {error_of(code).name}")
        return super()._check(code, what, passing=passing)
