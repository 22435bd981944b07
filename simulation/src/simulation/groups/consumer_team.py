"""The simulation's workload for a consumer group: members join and leave, and topics are added and deleted.

After the faults, every subscribed partition must get exactly one owner, and every record must be read. A `Team` runs a producer
and three members, each in a slot (`place`). `member.belief.owned` is the set of partitions that a member believes it owns.
`ConsumerMember` uses the protocol of KIP-848, and `ClassicMember` the older one.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from uuid import UUID

from simulation.admin import Admin
from simulation.disk_view import PartitionKey
from simulation.groups.members import GROUP, ClassicMember, ConsumerMember, GroupContext, Member, Subscription
from simulation.groups.ownership import Ownership
from simulation.groups.team import PLACES, Team
from simulation.producer import Pace
from simulation.script import Script  # a Script is a generator; `yield` waits like `await`
from simulation.world import Host

EVENTS, LATER_EVENTS = "events", "events-later"
SUBSCRIPTIONS = (Subscription((EVENTS, LATER_EVENTS)), Subscription((EVENTS,)), Subscription(regex="events(-.+)?"))
# Probabilities that a new member uses the classic protocol (one is drawn per run), and that a slot has a static member.
CLASSIC, STATIC = (0, 0.3, 0.6), 0.4
OVERLAP_MS = (0, 2500)  # how long a replaced member keeps running beside its successor
RECORDS_MIN = 30  # a run continues after the faults until it has written this number of records


class ConsumerTeam(Team[Member]):
    """Runs the members of one consumer group. `classic` is the probability that the next one uses the classic protocol."""

    group, topic, partitions, partitions_max = GROUP, EVENTS, 3, 4
    pace = Pace(records_max=4, pause_ms_max=2000, long_every=10**9, filler_max=0)  # the producer's load: few, small records

    def __init__(self, admin: Admin, hosts: Sequence[Host]) -> None:
        super().__init__(admin, hosts)
        self.ownership = Ownership(self.oracle)
        self.classic: float = self.rng.choice(CLASSIC)
        self.instance_ids = [f"instance-{place}" if self.rng.random() < STATIC else None for place in range(PLACES)]
        self.subscriptions: Sequence[Subscription] = SUBSCRIPTIONS
        # `on_delicate` times a fault to hit a member's critical step. It is replaced later, so the lambda looks it up each time.
        self._context = GroupContext(self, {}, self.ownership, self.event_counts, lambda: self.on_delicate())  # noqa: PLW0108
        # A topic that only the regular expression matches, and that is deleted again.
        self._temporary_topic: UUID | None = None

    def _prepare(self) -> Script:
        self._context.topics[EVENTS] = self.topic_id, self.partitions
        yield from ()  # makes this method a generator

    def _make(self, name: str, place: int) -> Member:
        is_classic, instance_id = self.rng.random() < self.classic, self.instance_ids[place]
        # If the old or the new member is classic, the coordinator replaces a static member at once, although the old member
        # still counts as an owner. That would look like two owners, so the new member does not share the instance id then.
        if any(other.instance_id == instance_id and (is_classic or isinstance(other, ClassicMember)) for other in self.living):
            instance_id = None
        if is_classic:
            return ClassicMember(self._context, name, instance_id)
        return ConsumerMember(self._context, name, instance_id, self.rng.choice(self.subscriptions))

    def strikes(self) -> Mapping[str, Callable[[int], object]]:  # this group's own faults by name; each takes a member's slot
        return {
            "member-is-replaced": self._overlap,
            "subscription-changes": self._resubscribe,
            "topics-change": lambda place: self.queue_admin_job(self._change_topics()),
            "protocol-changes": lambda place: self._change_protocol(),
        }

    def _overlap(self, place: int) -> None:  # starts a successor while the old member keeps running for a while
        old_member = self.members[place]
        self.replace(place)
        self.simulation.later(self.rng.randint(*OVERLAP_MS), lambda: setattr(old_member, "leaving", True))

    def _resubscribe(self, place: int) -> None:
        if isinstance(member := self.members[place], ConsumerMember):
            member.subscribe(self.rng.choice(self.subscriptions))

    def _change_protocol(self) -> None:
        """Begin a rolling restart into the protocol that fewer members use."""
        classic_count = sum(isinstance(member, ClassicMember) for member in self.members)
        self.classic = int(classic_count * 2 < PLACES)  # 1 or 0: every new member is classic, or none is
        for member in self.members:
            if isinstance(member, ClassicMember) != self.classic:  # it leaves, and `Team` starts a successor
                self.simulation.later(self.rng.randint(*OVERLAP_MS), lambda member=member: setattr(member, "leaving", True))  # type: ignore[misc]

    def _change_topics(self) -> Script:  # creates the second subscribed topic, or creates or deletes the temporary one
        if LATER_EVENTS not in self._context.topics and self.rng.randrange(2):
            self._context.topics[LATER_EVENTS] = (yield from self.admin.create_topic(LATER_EVENTS, 1)), 1
        elif self._temporary_topic is None:
            self._temporary_topic = yield from self.admin.create_topic(f"{EVENTS}-{len(self.oracle.topics)}", 1)
        else:
            yield from self.admin.delete_topic(self._temporary_topic)
            self._temporary_topic = None

    def grow(self) -> Script:
        yield from super().grow()
        self._context.topics[EVENTS] = self.topic_id, self.partitions

    @property
    def has_enough(self) -> bool:  # whether the run has written enough to end
        return self.producer.written >= RECORDS_MIN

    def _settle(self) -> Script:
        self.producer.stopping = True
        for member in self.living:
            if isinstance(member, ConsumerMember):
                member.clings = False  # from now on it gives up revoked partitions
            member.leaving |= member not in self.members  # a member that already has a successor must leave
        yield from self.wait_for(lambda: self.unsettled() or self._unread())

    def unsettled(self) -> str | None:
        """Describe why the partitions are not yet distributed among the running members, or return None."""
        owned: set[PartitionKey] = set()
        wanted: set[PartitionKey] = set()
        for member in (*self.members, *self.living):
            if member.leaving or member.left or member.lease_ms <= self.simulation.clock.now_ms:
                return f"{member.name} is no member, and waits for {member.doing}"
            subscribed = self._partitions_of(member.subscription)
            if strays := member.belief.owned - subscribed:
                return f"{member.name} owns {self.oracle.where(*min(strays))}, which it does not subscribe to"
            if isinstance(member, ConsumerMember) and member.belief.owned != member.assigned:
                return f"{member.name} has partitions to give up"
            owned |= member.belief.owned
            wanted |= subscribed
        return f"{self.oracle.where(*min(wanted - owned))} has no owner" if wanted - owned else None

    def _partitions_of(self, subscription: Subscription) -> set[PartitionKey]:
        """List the subscribed partitions. Use the brokers' metadata, as a late request may have recreated a deleted topic."""
        images = [host.broker.metadata.image for host in self.hosts if host.broker is not None]
        topics = max(images, key=lambda image: image.offset).topics if images else {}
        return {
            (topic.topic_id, index)
            for name, topic in topics.items()
            if name in subscription.names or re.fullmatch(subscription.regex, name)
            for index in topic.partitions
        }

    def _unread(self) -> str | None:
        if self.producer.unanswered:
            return "the source has batches without an answer"
        missed = self.oracle.missed(GROUP, [self.topic_id])
        return f"group {GROUP} has not got {missed[0]} and {len(missed) - 1} more" if missed else None

    def check_end(self) -> None:  # only adds statistics: `ownership` checks during the run
        self.event_counts["partition handed over"] = self.ownership.hand_overs
        self.event_counts["member superseded"] = self.ownership.supersessions
