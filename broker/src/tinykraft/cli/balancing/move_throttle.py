"""Sets and removes the replication throttle of `rebalance` and `decommission`, preserving the throttles that others have set.

Kafka's throttle is a leader and a follower rate on each broker, and two lists of `partition:broker` entries on each topic.
The commands mark their own changes in these settings, so that a later run on any machine can undo them:

- In a topic's lists of throttled replicas, their entries have a zero before the broker's id (`3:02`). Brokers read it as `3:2`.
- Beside each rate that they set, the same request stores a marker with that rate and the one before it. Both are in the marker's
  name, because brokers store settings with unknown names but never return their values.

A rate that somebody else has changed since is left as it is. Every change is repeated until the brokers report it.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.client import throttles
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import Moves, by_topic, joined, list_moves
from tinykraft.cli.client.retrying import through_failover
from tinykraft.cli.client.throttles import ALL_REPLICAS, APPEND, FOLLOWERS, LEADERS, RATES, SUBTRACT, Changes, ListEdit
from tinykraft.cli.failures import Unavailable
from tinykraft.config.entries import ConfigSource
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE

OWN_ENTRY = re.compile(r"([0-9]+):0[0-9]+")
MARKER = re.compile(r"tinykraft\.move\.(?P<side>leader|follower)\.rate\.(?P<rate>[0-9]+)\.was\.(?P<before>[0-9]+|unset)")
UNSET = "unset"
# The entries that the lists of throttled replicas need, by topic and setting.
Entries = Mapping[tuple[str, str], Collection[str]]


def rate_changes(settings: Mapping[str, str | None], rate: int | None) -> Changes:
    """Return the changes to a broker's `settings` that set `rate`, or for None restore the former rates. A None value deletes."""
    markers = [marker for name in settings if (marker := MARKER.fullmatch(name))]
    wanted: dict[str, str | None] = {marker.string: None for marker in markers}  # Old markers are deleted.
    for name in RATES:
        side, present = name.partition(".")[0], settings.get(name) or UNSET
        # The rate to restore is the one in the marker if these commands set the present rate, and otherwise the present rate.
        before = next((marker["before"] for marker in markers if (marker["side"], marker["rate"]) == (side, present)), present)
        if rate is None:
            wanted[name] = None if before == UNSET else before
        else:
            wanted |= {name: str(rate), f"tinykraft.move.{side}.rate.{rate}.was.{before}": "true"}
    return {  # Keep only real changes. A marker's value cannot be read, so only its presence is compared.
        name: value
        for name, value in wanted.items()
        if (value != settings.get(name) if name in RATES else (value is not None) != (name in settings))
    }


def list_changes(lists: Mapping[tuple[str, str], str], needed: Entries, moving: Collection[TopicPartition]) -> dict[str, Changes]:
    """The next changes of the topics' lists: remove own entries of partitions that are not `moving`, then add the `needed`."""
    changes: defaultdict[str, dict[str, ListEdit | None]] = defaultdict(dict)
    for topic, name in sorted({*lists, *needed}):
        present = _entries(lists.get((topic, name), ""))
        own = [entry for text in present if (entry := OWN_ENTRY.fullmatch(text))]
        if obsolete := [entry.string for entry in own if (topic, int(entry[1])) not in moving]:
            changes[topic][name] = None if obsolete == present else ListEdit(SUBTRACT, obsolete)
        elif ALL_REPLICAS not in present and (missing := sorted(set(needed.get((topic, name), ())) - set(present))):
            changes[topic][name] = ListEdit(APPEND, missing)
    return dict(changes)


def _entries(text: str) -> list[str]:
    return [entry.strip() for entry in text.split(",") if entry.strip()]


def _needed_entries(moves: Moves) -> Entries:
    needed: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for (topic, index), move in moves.items():
        needed[topic, LEADERS] += [f"{index}:0{broker}" for broker in move.replicas]
        needed[topic, FOLLOWERS] += [f"{index}:0{broker}" for broker in move.adding]
    return needed


class MoveThrottle:
    """Sets and removes the throttle of one command. `rate` is in bytes per second; with None it only removes."""

    def __init__(self, cluster: Cluster, rate: int | None) -> None:
        self._cluster, self._rate = cluster, rate
        # What this run has throttled.
        self._partitions: set[TopicPartition] = set()
        self._brokers: set[int] = set()

    def check(self, moves: Moves) -> None:
        """Raises KafkaError if the user may not read or change a setting that these moves need. It changes nothing."""
        if self._rate is None or not moves:
            return
        node, topics = self._cluster.any(), by_topic(moves)
        throttles.describe(node, TOPIC_RESOURCE, topics, [LEADERS], strict=True)
        throttles.alter_topics(node, {topic: {LEADERS: None} for topic in topics}, validate_only=True)
        for broker in self._running_brokers(moves):
            changes = rate_changes(self._own_settings(broker), self._rate) or dict.fromkeys(RATES, str(self._rate))
            throttles.alter(self._cluster.node(broker), BROKER_RESOURCE, {str(broker): changes}, validate_only=True)

    def apply(self, moves: Moves) -> None:
        """Throttle these moves, and return when the throttle is in force."""
        if self._rate is None or not moves:
            return
        self._partitions |= moves.keys()
        self._settle(lambda: self._change_lists(moves))
        self._settle(lambda: self._change_rates(self._running_brokers(moves), self._rate))

    def remove(self) -> bool:
        """Remove what this run or an earlier one has set, as far as no move needs it. Returns whether a move still does."""
        has_changed = self._settle(lambda: self._change_lists({}))
        if through_failover(self._is_needed, self._cluster.clock):
            return True
        if self._settle(lambda: self._change_rates(self._cluster.node_ids(), None)) or has_changed:
            print("Removed the throttle.")
        if down := self._brokers - set(through_failover(self._cluster.node_ids, self._cluster.clock)):
            print(f"Broker {joined(sorted(down))} is down, and keeps the throttle's rate until a run that finds it up.")
        return False

    def _settle(self, change: Callable[[], bool]) -> bool:
        """Repeat `change` until it finds nothing to change, since metadata reaches brokers late. Returns whether it found any."""
        has_changed = False

        def attempt() -> None:
            nonlocal has_changed
            if change():
                has_changed = True
                raise Unavailable("the brokers do not show the changed throttle")  # Makes `through_failover` retry.

        through_failover(attempt, self._cluster.clock)
        return has_changed

    def _running_brokers(self, moves: Moves) -> list[int]:
        return sorted({broker for move in moves.values() for broker in move.replicas}.intersection(self._cluster.node_ids()))

    def _change_lists(self, moves: Moves) -> bool:
        """Add the entries for `moves` to the topics' lists, and drop those of finished moves. Returns whether any changed."""
        lists = throttles.topic_values(self._cluster)
        changes = list_changes(lists, _needed_entries(moves), {*moves, *list_moves(self._cluster.any())})
        existing = {topic.name for topic in self._cluster.metadata(None).topics}
        changes = {topic: values for topic, values in changes.items() if topic in existing}
        throttles.alter_topics(self._cluster.any(), changes)
        return bool(changes)

    def _is_needed(self) -> bool:
        """Whether a throttled move still runs. A topic that lists `*` gets no entries, so `_partitions` is checked too."""
        lists = throttles.topic_values(self._cluster).values()
        has_entries = any(OWN_ENTRY.fullmatch(entry) for text in lists for entry in _entries(text))
        return has_entries or not self._partitions.isdisjoint(list_moves(self._cluster.any()))

    def _change_rates(self, brokers: Collection[int], rate: int | None) -> bool:
        has_changed = False
        for broker in brokers:
            try:
                changes = rate_changes(self._own_settings(broker), rate)
            except KafkaError as error:
                # A user who sets no throttle needs no access to the brokers' settings.
                if self._rate is None and error.code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
                    return False
                raise
            if changes:
                self._brokers.add(broker)
                throttles.alter_brokers(self._cluster, [broker], changes)
                has_changed = True
            elif rate is None:
                self._brokers.discard(broker)
        return has_changed

    def _own_settings(self, broker: int) -> dict[str, str | None]:
        found = throttles.describe(self._cluster.node(broker), BROKER_RESOURCE, [str(broker)], None, strict=True)
        return {name: entry.value for (_, name), entry in found.items() if entry.config_source == ConfigSource.DYNAMIC_BROKER}
