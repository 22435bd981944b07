"""What can be seen of the cluster while it is broken: brokers, leaders, ISRs and lag, in short sentences.

`tinykraft_cluster` takes snapshots and compares them; here the changes become words. A cluster that is silent is reported too.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TypeVar

from tinykraft_cluster.changes import (
    BrokerStarted,
    BrokerStopped,
    Change,
    ControllerChanged,
    IsrChanged,
    LeaderChanged,
    changes,
)
from tinykraft_cluster.snapshots import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, NoResponse, take_snapshot
from tinykraft_cluster.values import Cluster

from board_cli.deployment import kafka_clients
from board_cli.drills import playground, texts
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import GROUPS, TOPICS
from board_cli.waiting import attempts

POLL_SECONDS = 0.1
SHOWN = frozenset({*TOPICS, *playground.TOPICS, OFFSETS_TOPIC, TRANSACTIONS_TOPIC})
KNOWN_SECONDS = 20.0
Place = tuple[str, int]
T = TypeVar("T")


class ClusterView:
    """Polls the board's topics, and reports what has changed."""

    def __init__(self, bootstrap_servers: str, tell: Callable[..., None], topic: str) -> None:
        """`tell` takes a text and its values. `topic`: the one whose leaders are told; a broker leads many partitions."""
        self._bootstrap_servers, self._topic = bootstrap_servers, topic
        self._tell = tell
        # The last snapshot for which a broker responded.
        self._last: Cluster | None = None
        self._silent = False

    def snapshot(self) -> Cluster:
        """With the partitions of the board, the playgrounds and the coordinators; without any broker when none answers."""
        return self._snapshot_of(self._bootstrap_servers)

    def all_say(self, so: Callable[[Cluster], bool]) -> bool:
        """Whether each broker that answers sees it so. One that has just been resumed still has the metadata from before."""
        return all(so(one) for one in map(self._snapshot_of, self._bootstrap_servers.split(",")) if one.brokers)

    def _snapshot_of(self, servers: str) -> Cluster:
        try:
            found = asyncio.run(take_snapshot(servers, with_seconds=False, security=kafka_clients.security(servers)))
        except NoResponse:
            return Cluster()
        return replace(found, partitions={key: one for key, one in found.partitions.items() if one.topic in SHOWN})

    def tell_changes(self) -> Cluster:
        """Take a snapshot, and report how it differs from the last one."""
        now, silent = self.snapshot(), self._silent
        self._silent = not now.brokers
        if self._silent != silent:
            self._tell(texts.SILENT if self._silent else texts.ANSWERED)
        if not self._silent:
            # While there is no controller, the last known one is compared with the next one.
            quorum = now.quorum or (self._last.quorum if self._last is not None else None)
            known = replace(now, quorum=quorum)
            if self._last is not None:
                self._tell_all(changes(self._last, known))
            self._last = known
        return now

    def skip_changes(self) -> None:
        """Do not report what has changed since the last snapshot: a new broker would read like one that is back."""
        self._last = None

    def _tell_all(self, found: Sequence[Change]) -> None:
        leaders: dict[tuple[int | None, int | None], list[str]] = defaultdict(list)
        left: Counter[int] = Counter()
        joined: Counter[int] = Counter()
        for one in found:
            if isinstance(one, BrokerStopped | BrokerStarted):
                self._tell(texts.BROKER_STOPPED if isinstance(one, BrokerStopped) else texts.BROKER_STARTED, broker=one.node_id)
            elif isinstance(one, ControllerChanged):
                self._tell(texts.CONTROLLER_CHANGED, before=one.before, after=one.after, epoch=one.epoch_after)
            elif isinstance(one, LeaderChanged) and one.topic == self._topic:
                leaders[one.before, one.after].append(f"{one.topic}-{one.partition}")
            elif isinstance(one, IsrChanged):
                left.update(one.left)
                joined.update(one.joined)
        for (before, after), partitions in leaders.items():
            self._tell(texts.LEADER_CHANGED, partitions=", ".join(partitions), before=before or "–", after=after or "–")
        for text, brokers in ((texts.LEFT_ISR, left), (texts.JOINED_ISR, joined)):
            for broker, count in sorted(brokers.items()):
                self._tell(text, broker=broker, count=count)

    def becomes(self, so: Callable[[Cluster], bool], seconds: float) -> Cluster | None:
        """Report every change until a snapshot satisfies `so`, and return that snapshot. Return None after `seconds`."""
        for _ in attempts(seconds, POLL_SECONDS):
            if so(snapshot := self.tell_changes()):
                return snapshot
        return None

    def watch(self, until: Callable[[Cluster], bool], timeout_seconds: float, what: str) -> Cluster:
        """Report every change until a snapshot satisfies the condition, and return it. Raises CliError if none does in time."""
        found = self.becomes(until, timeout_seconds)
        if found is None:
            raise CliError(f"after {timeout_seconds:.0f} s it is not so that {what}; see {PROGRAM} status and the logs")
        return found

    def ends(self, *topics: str) -> dict[Place, int]:
        """Where the next record of each partition will be."""
        return self._known(lambda snapshot: _ends(snapshot, topics), f"the ends of {', '.join(topics)}")

    def committed(self, group: str, place: Place) -> int:
        return self._known(
            lambda snapshot: _committed(snapshot, group).get(place), f"the offset of {group} in {place[0]}-{place[1]}"
        )

    def known_lag(self, *groups: str) -> int:
        return self._known(lambda snapshot: lag_of(snapshot, *groups), f"the lag of {', '.join(groups)}")

    def readers_of(self, place: Place, offset: int) -> set[str]:
        """The groups of the board that have read this record, as far as can be seen now."""
        snapshot = self.snapshot()
        return {group for group in GROUPS if _committed(snapshot, group).get(place, -1) > offset}

    def _known(self, find: Callable[[Cluster], T | None], what: str) -> T:
        """Take snapshots until `find` returns a value. Raises CliError if it returns none in time."""
        for _ in attempts(KNOWN_SECONDS, POLL_SECONDS):
            if (found := find(self.snapshot())) is not None:
                return found
        raise CliError(f"{what} cannot be read; see {PROGRAM} status")

    def watch_lag(self, timeout_seconds: float) -> None:
        """Tell how many of the present records the groups have not read, until they have. On a busy board the lag is never 0."""
        ends = self.ends(*TOPICS)
        shown: int | None = None
        for _ in attempts(timeout_seconds, POLL_SECONDS):
            if (lag := _lag_until(ends, self.snapshot())) == 0:
                return
            if lag is not None and lag != shown:
                self._tell(texts.LAG, lag=lag)
                shown = lag
        raise CliError(f"after {timeout_seconds:.0f} s the groups have not caught up; look at {PROGRAM} groups")


def has_left(look: Cluster, broker_id: int) -> bool:
    """The ISR of every partition that has other replicas."""
    return bool(look.partitions) and all(broker_id not in one.isr for one in look.partitions.values() if len(one.replicas) > 1)


def lag_of(look: Cluster, *groups: str) -> int | None:
    """How many records these groups have not read; None when it is not known."""
    if not look.lag_is_known or not set(groups) <= look.groups.keys():
        return None
    positions = [one for name in groups for one in look.groups[name].positions]
    return sum((one.log_end or 0) if one.lag is None else one.lag for one in positions)


def _lag_until(ends: Mapping[Place, int], snapshot: Cluster) -> int | None:
    """How many records before these ends the groups of the board have not read; None when it is not known."""
    if not snapshot.groups_complete or not set(GROUPS) <= snapshot.groups.keys():
        return None
    positions = [one for name in GROUPS for one in snapshot.groups[name].positions]
    return sum(max(0, ends.get((one.topic, one.partition), 0) - (one.committed or 0)) for one in positions)


def _committed(snapshot: Cluster, group: str) -> dict[Place, int]:
    positions = snapshot.groups[group].positions if group in snapshot.groups else ()
    return {(one.topic, one.partition): one.committed for one in positions if one.committed is not None}


def _ends(snapshot: Cluster, topics: Sequence[str]) -> dict[Place, int] | None:
    found = {key: one.log_end for key, one in snapshot.partitions.items() if one.topic in topics}
    known = {key: end for key, end in found.items() if end is not None}
    return known if known and len(known) == len(found) else None
