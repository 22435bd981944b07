"""The base of the simulation's workloads for consumer groups and share groups.

A `Team` creates a topic, starts a producer and three members, and replaces members that end. Each member runs in one of three
slots, called places. Methods that return a `Script` are generators that yield the steps they wait for (see `script`).
"""

from abc import ABC, abstractmethod
from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from typing import Generic, TypeVar

from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions

from simulation.admin import Admin
from simulation.groups.process import REQUEST_TIMEOUT_MS, Process
from simulation.groups.reloading import check_reloading
from simulation.producer import Pace, Producer
from simulation.script import RETRY_MS, CheckedClient, Script
from simulation.world import Host

PLACES = 3
SUPERVISED_EVERY_MS = 300  # the mean interval at which members that have ended are replaced
RELOADED_EVERY_MS = 1500  # the mean interval at which the coordinators' memory is compared with their logs
STARTUP_POLL_MS = 20
M = TypeVar("M", bound=Process)


class Team(CheckedClient, ABC, Generic[M]):
    """A group's workload. `members` has the newest member of each place, and `everybody` all that were ever started."""

    group: str
    topic: str
    partitions: int
    partitions_max: int
    pace: Pace  # the producer's write load

    def __init__(self, admin: Admin, hosts: Sequence[Host]) -> None:
        super().__init__(admin.simulation, admin.oracle, "team", admin.brokers)
        self.request_timeout_ms = admin.request_timeout_ms = REQUEST_TIMEOUT_MS
        self.admin = admin
        self.hosts = hosts
        self.event_counts: Counter[str] = Counter()
        self.members: list[M] = []
        self.everybody: list[M] = []
        # Whether a member that has ended is replaced automatically, and whether members misbehave at random.
        self.is_supervised = True
        self.is_unreliable = False
        # Called before a member's critical step, such as a commit, so that a fault can be timed to hit it.
        self.on_delicate: Callable[[], None] = lambda: None
        self.is_done = False
        self._jobs: deque[Script] = deque()

    def set_up(self) -> Script:
        """Create the topic and start the clients; returns the producer."""
        # With all brokers ready, the partitions of the topic get different leaders.
        while not all(host.ready for host in self.hosts):
            yield self.sleep(STARTUP_POLL_MS)
        self.topic_id = yield from self.admin.create_topic(self.topic, self.partitions, {"segment.ms": "2000"})
        yield from self._prepare()
        self.producer = Producer(
            self.simulation,
            self.oracle,
            "source",
            self.brokers,
            topic=self.topic,
            topic_id=self.topic_id,
            partitions=self.partitions,
            idempotent=True,
            pace=self.pace,
        )
        self.producer.request_timeout_ms = REQUEST_TIMEOUT_MS
        self.members = [self._start(place) for place in range(PLACES)]
        self._supervise()
        self._reload()
        return self.producer

    @abstractmethod
    def _prepare(self) -> Script:
        """Set up what must exist before the first member starts."""

    @abstractmethod
    def strikes(self) -> Mapping[str, Callable[[int], object]]:
        """Return the faults that only this kind of group has, by name. Each function takes the place of a member."""

    @abstractmethod
    def _make(self, name: str, place: int) -> M:
        """Create a member, which starts running by itself."""

    def _start(self, place: int) -> M:
        member = self._make(f"member-{len(self.everybody)}", place)
        member.is_unreliable, member.request_timeout_ms = self.is_unreliable, REQUEST_TIMEOUT_MS
        self.everybody.append(member)
        return member

    def replace(self, place: int) -> M:
        """Start a new member in this place, whether the old one is alive or not."""
        self.members[place] = self._start(place)
        return self.members[place]

    @property
    def living(self) -> list[M]:
        return [member for member in self.everybody if not member.left]

    def _supervise(self) -> None:
        for place, member in enumerate(self.members):
            if member.left and self.is_supervised:
                self.replace(place)
        self.simulation.later(self.rng.randint(0, 2 * SUPERVISED_EVERY_MS), self._supervise)

    def _reload(self) -> None:  # checks periodically that replaying each coordinator's log gives its current state
        self.event_counts["coordinator reloaded"] += check_reloading(self.hosts)
        self.simulation.later(self.rng.randint(0, 2 * RELOADED_EVERY_MS), self._reload)

    def queue_admin_job(self, errand: Script) -> None:
        """Queue a script for the admin client, which runs them one after the other."""
        self._jobs.append(errand)
        if len(self._jobs) == 1:
            self.admin.spawn(self._run_jobs())

    def _run_jobs(self) -> Script:
        while self._jobs:
            yield from self._jobs[0]
            self._jobs.popleft()

    def grow(self) -> Script:
        """Add a partition to the topic, and write to it."""
        if self.partitions < self.partitions_max:
            yield from self.admin.add_partitions(self.topic_id, self.partitions + 1)
            self.partitions += 1
            self.producer.add_partition()
            self.event_counts["topic grown"] += 1

    def elect_preferred(self, topic: str | None = None) -> Script:
        """Request a preferred leader election once, for one topic or all. It moves leaders without closing connections."""
        named = None if topic is None else [TopicPartitions(topic=topic, partitions=list(range(self.partitions)))]
        yield self.admin.send_request(ElectLeadersRequest(topic_partitions=named, timeout_ms=REQUEST_TIMEOUT_MS))

    def finish(self) -> None:
        """Let the group finish its work after the faults. Until `is_done`, `doing` describes what is missing."""
        self.is_supervised, self.is_unreliable = True, False
        for member in self.everybody:
            member.is_unreliable, member.is_stalled, member.response_loss_rate = False, False, 0
        self.spawn(self._finish())

    def _finish(self) -> Script:
        yield from self.wait_for(lambda: f"the admin waits for {self.admin.doing}" if self._jobs else None)
        yield from self._settle()
        self.event_counts["coordinator reloaded"] += check_reloading(self.hosts)
        self.is_done = True

    @abstractmethod
    def _settle(self) -> Script:
        """Stop the producer, and wait until the group has done all its work."""

    def wait_for(self, missing: Callable[[], str | None]) -> Script:  # waits until `missing` describes nothing more
        while (what := missing()) is not None:
            self.doing = what
            yield self.sleep(*RETRY_MS)
