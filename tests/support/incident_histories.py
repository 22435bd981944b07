"""Generates histories of groups whose members come and go and whose offsets jump, and compares `assess` with their truth.

A small model of Kafka's coordinator runs the consumers, so that a poll sees only what a broker would show.
`group_histories.py` prints the figures.
"""

import random
from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Iterator
from dataclasses import dataclass, field

from tinykraft_cluster.progress import Cause, Progress, Status, assess
from tinykraft_cluster.samples import Sample, sample_of, with_evidence
from tinykraft_cluster.values import CLASSIC, CONSUMER, Cluster, Group, Member, Position

TICKS = 4  # The steps of the simulation in a second.
SESSION_SECONDS = 45
FIRST_SECONDS, INCIDENT_SECONDS = 60, 600  # An incident's first minute is not scored.
INTERVALS = (0, 1, 5, 5, 5, 5, 10, 30, 60)  # The seconds between commits. Most consumers keep the default.
NEVER = float("inf")

# The status and the cause that each incident should get. None stands for any.
INCIDENTS = {
    "hung rebalance": (Status.STUCK, Cause.REBALANCE_STALLED),
    "max.poll.interval.ms loop": (None, Cause.CRASH_LOOP),
    "crash loop": (Status.STUCK, Cause.CRASH_LOOP),
    "loss to retention": (None, Cause.RECORDS_DELETED),
    "replay": (None, Cause.REPLAY),
    "unowned new partitions": (Status.STUCK, Cause.UNASSIGNED),
    "hot partition": (Status.FALLING_BEHIND, Cause.OVERLOADED_PARTITION),
    "abandoned group": (Status.NO_MEMBERS, None),
}
HARMLESS = ("left topic", "steady delay", "rolling restart", "deployment", "one reset", "retention behind the group")
SCENARIOS = (*INCIDENTS, *HARMLESS)


@dataclass
class Log:
    """A partition, with the group's place in it. `ends` has its end offset at each tick."""

    topic: str
    index: int
    share: float = 1
    ends: list[int] = field(default_factory=lambda: [0])
    start: int = 0
    read: float = 0
    committed: int | None = 0
    poison: float = NEVER
    owner: "Consumer | None" = None
    is_known: bool = True  # Whether the consumers have noticed that it exists.


@dataclass(eq=False)
class Consumer:
    """A member. It does nothing after `stopped_at`, but the coordinator keeps it until `leaves_at`."""

    member_id: str
    commit_at: float
    stopped_at: float = NEVER
    leaves_at: float = NEVER


class Incident:
    """A group that is healthy until `fault_at`. Some histories are sampled only from a later time, as by a new monitor."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        choice, uniform = self.random.choice, self.random.uniform
        self.scenario = SCENARIOS[seed % len(SCENARIOS)]
        self.protocol = choice((CLASSIC, CLASSIC, CONSUMER))
        self.interval = choice(INTERVALS)
        self.rate = choice((2, 10, 500))
        self.burst_period = choice((0, 0, uniform(10, 40)))
        self.poll_seconds = choice((1, 1, 4, 5))
        self.rebalance_seconds = choice((0, 0.5, 3))
        self.fault_at = uniform(150, 250)
        is_late = self.scenario == "abandoned group" or self.random.random() < 0.2
        self.first_sample_at = self.fault_at + uniform(30, 90) if is_late else uniform(10, 60)
        self.period = uniform(15, 60)  # Of deletions, replays and restarts.
        self.pause = choice((1, 10, 10, 30, 60))  # From a crash to the next start.
        self.is_killed = self.random.random() < 0.3  # Whether a crash leaves the group without a word.
        self.max_poll_seconds = uniform(10, 45)
        self.delay = choice((30, 60, 120)) if self.scenario == "steady delay" else 0
        size = {"crash loop": 1, "hung rebalance": 1, "max.poll.interval.ms loop": 3, "hot partition": 3}
        self.size = size.get(self.scenario, self.random.randint(1, 3))
        self.logs = [Log("t", index) for index in range(max(self.size, self.random.randint(1, 3)))]
        if self.scenario == "left topic":
            self.logs.append(Log("old", 0))
        self.topics = {log.topic for log in self.logs}
        self.members: list[Consumer] = []
        self.starts = [0.0] * self.size  # When consumers will start.
        self.epoch = 0
        self.rebalancing_since: float | None = None
        self.step, self.step_at = 0, self.fault_at
        self.began_at = NEVER  # When the incident first had an effect.

    def snapshots(self) -> Iterator[tuple[float, Group]]:
        sample_at = self.first_sample_at
        for tick in range(int((max(self.fault_at, self.first_sample_at) + INCIDENT_SECONDS) * TICKS)):
            now = tick / TICKS
            if now >= self.step_at:
                self._act(now)
            for log in self.logs:
                log.ends.append(log.ends[-1] + int(log.share * self._arrival_rate(now) / TICKS + self.random.random()))
                self._read(now, log)
            self._coordinate(now)
            if now >= sample_at:
                sample_at += self.poll_seconds * self.random.uniform(1, 1.2)
                yield now, self._group(now)

    def _act(self, now: float) -> None:
        """Take the scenario's next step. Only those that set `step_at` have another."""
        first = self.logs[0]
        self.step, self.step_at = self.step + 1, NEVER
        match self.scenario:
            case "hung rebalance" | "max.poll.interval.ms loop" | "crash loop":
                first.poison = first.ends[-1]
                return
            case "loss to retention" | "retention behind the group":
                self.step_at = now + self.period
                for log in self.logs:
                    kept_seconds = 20 if self.scenario in INCIDENTS else 100
                    log.start = log.ends[-kept_seconds * TICKS]
                if all(log.start <= log.read for log in self.logs):
                    return
            case "replay" | "one reset":
                self.step_at = now + self.period + self.interval if self.scenario == "replay" else NEVER
                first.read = first.committed = 0
            case "unowned new partitions":
                self.logs.append(Log("t", len(self.logs), ends=[0] * len(first.ends), committed=None, is_known=False))
            case "hot partition":
                first.share = self.random.uniform(9, 20)
            case "rolling restart":
                self.step_at = now + self.period / 2 if self.step < 4 * self.size else NEVER
                self._close(self.members[0], now, self.random.uniform(0, 6))
            case "abandoned group" | "deployment" | "left topic":
                self.topics = {"t"}
                for member in self.members:
                    self._close(member, now, NEVER if self.scenario in INCIDENTS else self.random.uniform(1, 15))
        self.began_at = min(self.began_at, now)

    def _arrival_rate(self, now: float) -> float:
        if self.burst_period:
            return self.rate * self.burst_period / 3 if now % self.burst_period < 3 else 0
        return self.rate

    def _read(self, now: float, log: Log) -> None:
        owner = log.owner
        if owner is None or now >= owner.stopped_at:
            return
        is_slow = self.scenario == "loss to retention" and now >= self.fault_at
        due = log.ends[max(0, len(log.ends) - 2 - self.delay * TICKS)]
        log.read = min(due, log.poison, log.read + self.rate * (0.4 if is_slow else 6) / TICKS)
        if log.read < log.start:  # With `auto.offset.reset=earliest`, the consumer goes on with the oldest record.
            log.read = min(due, log.start + 1)
        if log.read == log.poison < due:
            self._meet_poison(now, owner)

    def _meet_poison(self, now: float, member: Consumer) -> None:
        self.began_at = min(self.began_at, now)
        if self.scenario == "hung rebalance":
            member.stopped_at = now
            self.starts.append(now + self.random.uniform(1, 10))
        elif self.scenario == "max.poll.interval.ms loop":
            member.stopped_at, member.leaves_at = now, now + self.max_poll_seconds
            self.starts.append(member.leaves_at + self.random.uniform(0, 10))
        elif self.is_killed:
            member.stopped_at, member.leaves_at = now, now + SESSION_SECONDS
            self.starts.append(now + self.pause)
        else:
            self._close(member, now, self.pause)

    def _close(self, member: Consumer, now: float, pause: float) -> None:
        self._commit(member)
        member.stopped_at, member.leaves_at = now, now + self.random.uniform(0.1, 1)
        self.starts.append(member.leaves_at + pause)

    def _commit(self, member: Consumer) -> None:
        for log in self.logs:
            if log.owner is member:
                log.committed = int(log.read)

    def _coordinate(self, now: float) -> None:
        staying = [member for member in self.members if now < member.leaves_at]
        joining = [Consumer(f"m{self.epoch}-{n}", now + self.interval) for n, at in enumerate(self.starts) if at <= now]
        if joining or staying != self.members:
            self.members, self.starts = staying + joining, [at for at in self.starts if at > now]
            self.epoch += 1
            self.rebalancing_since = self.rebalancing_since or now
        running = [member for member in self.members if now < member.stopped_at]
        # In the classic protocol, all members commit and give up their partitions for a rebalance.
        is_revoked = self.rebalancing_since is not None and self.protocol == CLASSIC
        for member in running:
            if is_revoked or now >= member.commit_at:
                self._commit(member)
            if now >= member.commit_at:
                member.commit_at = now + self.interval * self.random.uniform(1, 1.03)
        for log in self.logs:
            if is_revoked or log.owner not in self.members:
                log.owner = None
        # A rebalance waits for every member, also for one that is dead or blocked.
        is_ready = self.rebalancing_since is not None and running == self.members
        if is_ready and (now >= self.rebalancing_since + self.rebalance_seconds or not self.members):
            self._assign()

    def _assign(self) -> None:
        self.rebalancing_since = None
        for member in self.members:
            self._commit(member)
        for index, log in enumerate(self.logs):
            is_read = self.members and log.is_known and log.topic in self.topics
            log.owner = self.members[index % len(self.members)] if is_read else None
            log.read = log.committed or 0

    def _group(self, now: float) -> Group:
        is_classic = self.protocol == CLASSIC
        state = "Stable" if self.members else "Empty"
        if self.members and self.rebalancing_since is not None:
            state = "PreparingRebalance" if is_classic else "Reconciling"
        positions = []
        for log in self.logs:
            age = (len(log.ends) - bisect_right(log.ends, max(log.committed or 0, log.start))) / TICKS
            owner_id = log.owner and log.owner.member_id
            place = log.topic, log.index, log.committed, log.ends[-1]
            positions.append(Position("g", *place, owner_id, seconds_behind=age, log_start=log.start))
        members = tuple(Member(member.member_id, "client", "host") for member in self.members)
        topics = None if state in ("Empty", "PreparingRebalance") else tuple(sorted(self.topics))
        epoch = None if is_classic else self.epoch
        return Group("g", state, 1, members, tuple(positions), self.protocol, epoch, subscribed_topics=topics)


def progresses(snapshots: Iterator[tuple[float, Group]]) -> Iterator[tuple[float, Progress]]:
    samples: deque[Sample] = deque(maxlen=12)
    for now, group in snapshots:
        sample = sample_of(Cluster(), round(now * 1000), [group])
        samples.append(with_evidence(sample, samples[-1] if samples else None))
        yield now, assess(group, samples)


def is_right(scenario: str, progress: Progress) -> bool:
    """Return whether the progress says what a reader should learn about a scenario."""
    if scenario in INCIDENTS:
        status, cause = INCIDENTS[scenario]
        is_named = status in (None, progress.status) and cause == progress.cause
        return is_named and progress.is_in_trouble and progress.is_abandoned == (scenario == "abandoned group")
    if scenario == "steady delay":
        return progress.cause == Cause.STEADY_DELAY and not progress.is_in_trouble
    if scenario == "left topic":
        return progress.partitions[-1].cause == Cause.UNSUBSCRIBED and not progress.is_in_trouble
    return not progress.is_in_trouble


def incident_score(seed: int) -> Counter[str]:
    """Count one history's samples. An alarm is any trouble in a healthy group, unless it has no members at that moment."""
    incident = Incident(seed)
    scenario = incident.scenario
    counts: Counter[str] = Counter()
    for now, progress in progresses(incident.snapshots()):
        if now < incident.fault_at or scenario in HARMLESS:
            counts["healthy"] += 1
            counts["healthy, but alarm"] += progress.is_in_trouble and progress.status != Status.NO_MEMBERS
        began_at = incident.fault_at if scenario in HARMLESS else incident.began_at
        if now > max(began_at, incident.first_sample_at) + FIRST_SECONDS:
            counts[scenario] += 1
            counts[f"{scenario}, and right"] += is_right(scenario, progress)
    return counts
