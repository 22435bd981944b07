"""Generates histories of a producer and a consumer whose true state is known, and compares `assess` with that truth.

`python tests/support/group_histories.py FIRST COUNT` prints the figures for COUNT seeds, also for `incident_histories`.
"""

import random
import sys
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from incident_histories import incident_score, progresses
from tinykraft_cluster.progress import Status
from tinykraft_cluster.values import Group, Member, Position

TICKS = 10  # The steps of the simulation in a second.
BEHAVIOURS = ("healthy", "blocked", "slow", "crashed", "restarted")
TRAFFIC = ("steady", "bursty", "nightly", "rare")
INTERVALS = (0, 0.1, 1, 2, 5, 10, 17, 30, 45, 60, 90, 120)  # In seconds. With 0, the consumer commits only after a record.
SESSION_SECONDS = 45


@dataclass
class Log:
    """A partition. `ends` has its end offset at each tick."""

    ends: list[int] = field(default_factory=lambda: [0])
    read: float = 0
    committed: int = 0


class History:
    """A consumer that is healthy until `fault_at`. Sampling begins at a random moment between two of its commits."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.behaviour = BEHAVIOURS[seed % len(BEHAVIOURS)]
        self.traffic = self.random.choice(TRAFFIC[:2] if self.behaviour == "slow" else TRAFFIC)
        self.interval = self.random.choice(INTERVALS)
        self.rate = self.random.choice((2, 10, 500))
        self.burst_period = self.random.uniform(15, 70)
        self.timestamp_age = self.random.choice((0, 0, 0, 3600))
        self.logs = [Log() for _ in range(self.random.randint(1, 3))]
        self.first_sample_at = self.random.uniform(0, 120)
        self.fault_at = self.first_sample_at + 4 * self.interval + self.random.uniform(100, 200)
        self.deadline = 3 * self.interval + 15
        self.blocked_at: float | None = None  # When the consumer met the record that blocks it.

    def snapshots(self) -> Iterator[tuple[float, Group]]:
        sample_at, step = self.first_sample_at, self.random.choice((1, 1, 5))
        commit_at = 0.0
        for tick in range(int((self.fault_at + self.deadline + 200) * TICKS)):
            now = tick / TICKS
            for log in self.logs:
                log.ends.append(log.ends[-1] + int(self._arrival_rate(now) / TICKS + self.random.random()))
                log.read = min(log.ends[-2], log.read + self._capacity(now, log) / TICKS)
            if not self.is_running(now):
                commit_at = now + self.interval
            elif now >= commit_at:
                commit_at = now + self.interval * self.random.uniform(1, 1.03)
                for log in self.logs:
                    log.committed = int(log.read)
            is_blocked = self.behaviour == "blocked" and now >= self.fault_at and self.logs[0].read < self.logs[0].ends[-1]
            if is_blocked and self.blocked_at is None:
                self.blocked_at = now
            if now >= sample_at:
                has_gap = self.random.random() < 0.002 * step
                sample_at += self.random.uniform(10, 60) if has_gap else step
                yield now, self._group(now)

    def is_running(self, now: float) -> bool:
        downtime = {"crashed": float("inf"), "restarted": 20}.get(self.behaviour, 0)
        return not self.fault_at <= now < self.fault_at + downtime

    def _arrival_rate(self, now: float) -> float:
        if self.traffic == "bursty":
            return self.rate * self.burst_period / 3 if now % self.burst_period < 3 else 0
        if self.traffic == "nightly":  # The day is shortened to five minutes.
            return self.rate * 5 if now % 300 < 60 else 0
        return self.rate if self.traffic == "steady" else 0.03

    def _capacity(self, now: float, log: Log) -> float:
        if not self.is_running(now) or (self.behaviour == "blocked" and now >= self.fault_at and log is self.logs[0]):
            return 0
        return self.rate * (0.5 if self.behaviour == "slow" and now >= self.fault_at else 6)

    def _member(self, now: float) -> str | None:
        if self.behaviour == "restarted" and now >= self.fault_at:
            return "second" if self.is_running(now) else None
        return None if self.behaviour == "crashed" and now >= self.fault_at + SESSION_SECONDS else "first"

    def _group(self, now: float) -> Group:
        member = self._member(now)
        positions = []
        for index, log in enumerate(self.logs):
            age = (len(log.ends) - bisect_right(log.ends, log.committed)) / TICKS
            seconds_behind = age + self.timestamp_age if age else 0.0
            positions.append(Position("g", "t", index, log.committed, log.ends[-1], member, seconds_behind=seconds_behind))
        members = (Member(member, "client", "host"),) if member else ()
        return Group("g", "Stable" if member else "Empty", 1, members, tuple(positions))


def statuses(history: History) -> Iterator[tuple[float, Status]]:
    return ((now, progress.status) for now, progress in progresses(history.snapshots()))


def score(seed: int) -> Counter[str]:
    """Count one history's samples by truth and by status. The keys that begin with "block" count histories instead."""
    history = History(seed)
    counts: Counter[str] = Counter()
    was_stuck = False
    for now, status in statuses(history):
        if now < history.fault_at or (history.behaviour in ("healthy", "restarted") and history.is_running(now)):
            counts["healthy"] += 1
            counts["healthy, but alarm"] += status in (Status.STUCK, Status.FALLING_BEHIND)
            counts["healthy, but unknown"] += status == Status.UNKNOWN
        elif history.blocked_at is not None:
            counts["blocks"] = 1
            counts["blocks found late"] |= now > history.blocked_at + history.deadline and status != Status.STUCK
            counts["blocks that flicker"] |= was_stuck and status != Status.STUCK
            was_stuck = status == Status.STUCK
        elif history.behaviour in ("slow", "crashed") and now > history.fault_at + history.deadline + SESSION_SECONDS:
            truth = f"slow, {history.traffic}" if history.behaviour == "slow" else "crashed"
            counts[truth] += 1
            counts[f"{truth}, and found"] += status == (Status.NO_MEMBERS if truth == "crashed" else Status.FALLING_BEHIND)
    return counts


def total_score(seeds: range) -> Counter[str]:
    return sum(map(score, seeds), Counter())


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    seeds = range(first, first + count)
    for title, counts in ("Consumers", total_score(seeds)), ("Incidents", sum(map(incident_score, seeds), Counter())):
        print(title)
        for name, number in sorted(counts.items()):
            print(f"{number:8} {name}")
