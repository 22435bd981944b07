"""Polls the cluster during a drill (failure experiment), waits for states, and reports changes of brokers, leaders and ISRs."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import replace
from typing import TypeVar

from tinykraft_cluster.changes import BrokerStarted, BrokerStopped, Change, ControllerChanged, IsrChanged, LeaderChanged, changes
from tinykraft_cluster.snapshots import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, NoResponse, take_snapshot
from tinykraft_cluster.values import Broker, Cluster

from board_cli.deployment import kafka_clients
from board_cli.drills import playground, texts
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import BUILT_IN_GROUPS, TOPICS
from board_cli.waiting import StallTimeout, attempts

POLL_SECONDS = 0.1
SHOWN = frozenset({*TOPICS, *playground.TOPICS, OFFSETS_TOPIC, TRANSACTIONS_TOPIC})  # The topics that a snapshot keeps.
MISSES_MIN = 2  # On a busy machine a healthy broker may miss one snapshot, so it takes this many in a row to be reported.
KNOWN_SECONDS = 20.0  # How long to wait for a snapshot that has a requested offset or lag.
Place = tuple[str, int]  # A topic and a partition number.
T = TypeVar("T")


class ClusterView:
    def __init__(self, bootstrap_servers: str, report: Callable[..., None], topic: str, groups_off: Container[str] = ()) -> None:
        """`report` takes a text and its values. To keep the output short, leader changes are reported only for `topic`."""
        self._bootstrap_servers, self._topic = bootstrap_servers, topic
        self.groups = [group for group in BUILT_IN_GROUPS if group not in groups_off]  # The board's groups that run.
        self._report = report
        self._last: Cluster | None = None  # The last snapshot for which a broker responded.
        self._silences = 0  # For how many polls in a row no broker has responded.
        self._misses: Counter[int] = Counter()  # How many snapshots in a row each broker has missed.
        self._touched: set[int] = set()
        self.on_snapshot: Callable[[Cluster], None] = lambda snapshot: None

    def expect_failure(self, broker_id: int) -> None:
        """Report this broker's next missed snapshot at once, because the drill has ended or suspended it."""
        self._touched.add(broker_id)

    def snapshot(self) -> Cluster:
        """Return a snapshot with only the topics in SHOWN. It is empty if no broker responds."""
        return _only_shown(self._whole_snapshot())

    def all_brokers_agree(self, predicate: Callable[[Cluster], bool]) -> bool:
        """Return whether the predicate holds for each responding broker's snapshot. A resumed broker may have stale metadata."""
        snapshots = map(_snapshot_of, self._bootstrap_servers.split(","))
        return all(predicate(_only_shown(snapshot)) for snapshot in snapshots if snapshot.brokers)

    def _whole_snapshot(self) -> Cluster:
        snapshot = _snapshot_of(self._bootstrap_servers)
        self.on_snapshot(_only_shown(snapshot))
        return snapshot

    def report_changes(self) -> Cluster:
        """Return what `snapshot` does. The changes are those of all topics, so that their counts agree with the console's."""
        snapshot = self._whole_snapshot()
        if not snapshot.brokers:
            self._silences += 1
            if self._silences == MISSES_MIN:
                self._report(texts.SILENT)
        else:
            if self._silences >= MISSES_MIN:
                self._report(texts.ANSWERED)
            self._silences = 0
            # A snapshot during an election has no quorum. Keep the last one, so that the new controller is seen as a change.
            quorum = snapshot.quorum or (self._last.quorum if self._last is not None else None)
            baseline = replace(snapshot, quorum=quorum, brokers=self._without_single_misses(snapshot.brokers))
            if self._last is not None:
                self._report_all(changes(self._last, baseline))
            self._last = baseline
        return _only_shown(snapshot)

    def _without_single_misses(self, brokers: Mapping[int, Broker]) -> dict[int, Broker]:
        """Count the misses, and return the brokers as if those had responded that are untouched and have missed too few."""
        self._misses = Counter({node: self._misses[node] + 1 for node, broker in brokers.items() if not broker.answers})
        excused = {node for node, misses in self._misses.items() if misses < MISSES_MIN} - self._touched
        return {node: replace(broker, answers=True) if node in excused else broker for node, broker in brokers.items()}

    def skip_changes(self) -> None:
        """Forget the last snapshot, so that a newly added broker is not reported as a broker that has recovered."""
        self._last = None

    def _report_all(self, new_changes: Sequence[Change]) -> None:
        """Report the changes, with one line per pair of old and new leader, and one per broker that left or joined ISRs."""
        leaders: dict[tuple[int | None, int | None], list[str]] = defaultdict(list)
        isr_exits: Counter[int] = Counter()
        isr_entries: Counter[int] = Counter()
        for change in new_changes:
            if isinstance(change, BrokerStopped):
                self._report(texts.BROKER_STOPPED, broker=change.node_id)
            elif isinstance(change, BrokerStarted):
                self._touched.discard(change.node_id)
                self._report(texts.BROKER_STARTED, broker=change.node_id)
            elif isinstance(change, ControllerChanged):
                self._report(texts.CONTROLLER_CHANGED, before=change.before, after=change.after, epoch=change.epoch_after)
            elif isinstance(change, LeaderChanged) and change.topic == self._topic:
                leaders[change.before, change.after].append(f"{change.topic}-{change.partition}")
            elif isinstance(change, IsrChanged):
                isr_exits.update(change.left)
                isr_entries.update(change.joined)
        for (before, after), partitions in leaders.items():
            text = texts.LEADER_LOST if after is None else texts.LEADER_ELECTED if before is None else texts.LEADER_CHANGED
            self._report(text, partitions=", ".join(partitions), before=before, after=after)
        for text, brokers in ((texts.LEFT_ISR, isr_exits), (texts.JOINED_ISR, isr_entries)):
            for broker, count in sorted(brokers.items()):
                self._report(text, broker=broker, count=count)

    def poll_until(self, predicate: Callable[[Cluster], bool], seconds: float) -> Cluster | None:
        """Report every change until a snapshot satisfies the predicate, and return it. Return None after `seconds`."""
        for _ in attempts(seconds, POLL_SECONDS):
            if predicate(snapshot := self.report_changes()):
                return snapshot
        return None

    def watch(self, until: Callable[[Cluster], bool], timeout_seconds: float, what: str) -> Cluster:
        """Report every change until a snapshot satisfies the condition, and return it. Raises CliError if none does in time."""
        snapshot = self.poll_until(until, timeout_seconds)
        if snapshot is None:
            raise CliError(f"after {timeout_seconds:.0f} s it is not so that {what}; see {PROGRAM} status and the logs")
        return snapshot

    def ends(self, *topics: str) -> dict[Place, int]:
        return self._wait_for_value(lambda snapshot: _ends(snapshot, topics), f"the ends of {', '.join(topics)}")

    def committed(self, group: str, place: Place) -> int:
        return self._wait_for_value(
            lambda snapshot: _committed(snapshot, group).get(place), f"the offset of {group} in {place[0]}-{place[1]}"
        )

    def known_lag(self, *groups: str) -> int:
        return self._wait_for_value(lambda snapshot: lag_of(snapshot, *groups), f"the lag of {', '.join(groups)}")

    def readers_of(self, place: Place, offset: int) -> set[str]:
        """Return the board's consumer groups that have committed past this record.

        A group without members does not count, because a tool may have reset its offset.
        """
        snapshot = self.snapshot()
        active = [name for name, group in snapshot.groups.items() if name in self.groups and group.members]
        return {name for name in active if _committed(snapshot, name).get(place, -1) > offset}

    def _wait_for_value(self, find: Callable[[Cluster], T | None], what: str) -> T:
        """Take snapshots until `find` returns a value. Raises CliError if it returns none in time."""
        for _ in attempts(KNOWN_SECONDS, POLL_SECONDS):
            if (value := find(self.snapshot())) is not None:
                return value
        raise CliError(f"{what} cannot be read; see {PROGRAM} status")

    def watch_lag(self, timeout_seconds: float) -> None:
        """Report the lag until the groups have read the records that exist now. On a busy board the total lag is never 0.

        Raises CliError if the lag does not fall for `timeout_seconds`.
        """
        ends = self.ends(*TOPICS)
        reported_lag: int | None = None
        timeout = StallTimeout(timeout_seconds)
        for _ in timeout.attempts(POLL_SECONDS):
            if (lag := _lag_until(ends, self.snapshot(), self.groups)) == 0:
                return
            if lag is not None and lag != reported_lag:
                self._report(texts.LAG, lag=lag)
                reported_lag = lag
                timeout.note(lag)
        raise CliError(f"the lag of the groups has not fallen for {timeout_seconds:.0f} s; look at {PROGRAM} groups")


def _snapshot_of(servers: str) -> Cluster:
    try:
        return asyncio.run(take_snapshot(servers, with_seconds=False, security=kafka_clients.security(servers)))
    except NoResponse:
        return Cluster()


def _only_shown(snapshot: Cluster) -> Cluster:
    partitions = {key: partition for key, partition in snapshot.partitions.items() if partition.topic in SHOWN}
    return replace(snapshot, partitions=partitions)


def has_left_isr(snapshot: Cluster, broker_id: int) -> bool:
    """Return whether the broker is outside the ISR of every partition that has several replicas."""
    replicated = [partition for partition in snapshot.partitions.values() if len(partition.replicas) > 1]
    return bool(snapshot.partitions) and all(broker_id not in partition.isr for partition in replicated)


def lag_of(snapshot: Cluster, *groups: str) -> int | None:
    """Return these groups' unread records, or None if unknown. A partition without a committed offset counts in full."""
    if not snapshot.lag_is_known or not set(groups) <= snapshot.groups.keys():
        return None
    positions = [position for name in groups for position in snapshot.groups[name].positions]
    return sum((position.log_end or 0) if position.lag is None else position.lag for position in positions)


def _lag_until(ends: Mapping[Place, int], snapshot: Cluster, groups: list[str]) -> int | None:
    """Return how many records before these end offsets the groups have not read, or None if that is unknown."""
    if not snapshot.groups_complete or not set(groups) <= snapshot.groups.keys():
        return None
    positions = [position for name in groups for position in snapshot.groups[name].positions]
    return sum(max(0, ends.get((position.topic, position.partition), 0) - (position.committed or 0)) for position in positions)


def _committed(snapshot: Cluster, group: str) -> dict[Place, int]:
    positions = snapshot.groups[group].positions if group in snapshot.groups else ()
    return {(position.topic, position.partition): position.committed for position in positions if position.committed is not None}


def _ends(snapshot: Cluster, topics: Sequence[str]) -> dict[Place, int] | None:
    ends = {key: partition.log_end for key, partition in snapshot.partitions.items() if partition.topic in topics}
    known_ends = {key: end for key, end in ends.items() if end is not None}
    return known_ends if known_ends and len(known_ends) == len(ends) else None
