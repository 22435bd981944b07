"""Plans the replica placement for `rebalance` and `decommission`. It is pure: the same brokers and partitions give the same plan.

The goals, in order of priority:

1. Every partition has its replication factor, and no replica on a broker that leaves or is not registered.
2. Every partition is in as many racks as possible.
3. The brokers have equal numbers of replicas.
4. As few replicas as possible are copied.
5. Each topic, and then the bytes, are spread evenly.
6. The brokers are the preferred leaders of equal numbers of partitions. This only reorders replicas.

This file meets the first two goals, `balancer` the others. A fenced or cordoned broker keeps its replicas and gets no new ones.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from tinykraft.cli.balancing.balancer import Balancer, Item, Rack
from tinykraft.cli.failures import Failure

# The replicas of partitions by topic and index, the preferred leader first.
Assignment = dict[tuple[str, int], tuple[int, ...]]


class Broker(NamedTuple):
    """A registered broker."""

    id: int
    rack: str | None = None
    fenced: bool = False  # Not serving: starting, or considered dead.
    cordoned: bool = False  # An operator has barred new replicas from it.


class Partition(NamedTuple):
    """A partition as it is assigned now. `size` is that of one replica, in bytes."""

    topic: str
    partition: int
    replicas: tuple[int, ...]
    size: int = 0

    @property
    def key(self) -> tuple[str, int]:
        return self.topic, self.partition


def plan(
    brokers: Sequence[Broker],
    partitions: Sequence[Partition],
    *,
    replication_factor: int | None = None,
    leaving: int | None = None,
    even_bytes: bool = False,
) -> Assignment:
    """Return the new replicas of the partitions that change. Raises Failure if a partition has too few brokers.

    With `leaving`, a broker id, only that broker's partitions move. `even_bytes` allows extra copies to balance the bytes.
    """
    ordered = sorted(partitions, key=lambda partition: (partition.size, partition.key))
    placer = _Placer(brokers, ordered, leaving)
    # The largest are placed first, so that the small ones can fill the gaps.
    replicas = [placer.place(partition, replication_factor or len(partition.replicas)) for partition in reversed(ordered)][::-1]
    balancer = Balancer(replicas, placer.usable, placer.racks, only_new=leaving is not None)
    balancer.even_counts()
    balancer.even_bytes(extra_moves=False)
    if even_bytes:
        balancer.even_bytes(extra_moves=True)
    leaders = _leaders(replicas, placer.usable, only_new=leaving is not None)
    changed = {}
    for partition, item, leader in zip(ordered, replicas, leaders, strict=True):
        kept = [broker for broker in partition.replicas if broker in item.brokers]
        target = tuple(dict.fromkeys([leader, *kept, *item.brokers]))
        if target != partition.replicas:
            changed[partition.key] = target
    return dict(sorted(changed.items()))


def _leaders(replicas: list[Item], usable: list[int], *, only_new: bool) -> list[int]:
    """Choose each partition's preferred leader. `Balancer` spreads leaderships as single replicas, kept among the replicas."""
    items = []
    for item in replicas:
        leader = item.before[0]
        if leader not in item.brokers:  # The former leader's replica moves away: prefer a usable broker, then a new one.
            leader = max(item.brokers, key=lambda broker: (broker in usable, broker not in item.before))
        items.append(Item(item.topic, item.size, before=item.before[:1], brokers=[leader], allowed=item.brokers))
    if not only_new:
        # Writes often go to few topics, so the leaders of each topic that moves are first spread by themselves.
        moving: dict[str, list[Item]] = {item.topic: [] for item in replicas if set(item.before) != set(item.brokers)}
        for item in items:
            moving.get(item.topic, []).append(item)
        for of_topic in moving.values():
            if len({item.brokers[0] for item in of_topic}) < len(of_topic):  # Some broker leads several of them.
                holders = {broker for item in of_topic for broker in item.allowed or ()}
                Balancer(of_topic, sorted(holders.intersection(usable)), {}, only_new=False).even_counts()
        items = [item._replace(before=tuple(item.brokers)) for item in items]
    Balancer(items, usable, {}, only_new=only_new).even_counts()
    return [item.brokers[0] for item in items]


class _Placer:
    """Gives each partition valid replicas with the fewest copies, which is the start that `Balancer` needs."""

    def __init__(self, brokers: Sequence[Broker], partitions: Sequence[Partition], leaving: int | None) -> None:
        self._leaving = leaving
        self._staying = {broker.id: broker for broker in sorted(brokers) if broker.id != leaving}
        self.usable = [broker.id for broker in self._staying.values() if not broker.fenced and not broker.cordoned]
        # A broker without a rack is not known to fail with any other, so it is a rack of its own.
        self.racks: dict[int, Rack] = {broker.id: broker.rack or broker.id for broker in self._staying.values()}
        self._counts: Counter[int] = Counter()
        self._topic_counts: defaultdict[str, dict[int, int]] = defaultdict(dict)
        for partition in partitions:
            self._count(partition.topic, partition.replicas, 1)

    def place(self, partition: Partition, factor: int) -> Item:
        """Return an `Item`: the partition's replicas `before` the plan, and the `factor` `brokers` chosen for it."""
        present = [broker for broker in partition.replicas if broker in self._staying]
        valid = factor == len(partition.replicas) == len({self.racks[broker] for broker in present})
        if valid or self._leaving not in (None, *partition.replicas):  # Fine as it is, or not on the leaving broker.
            return Item(partition.topic, partition.size, partition.replicas, list(partition.replicas))
        self._count(partition.topic, partition.replicas, -1)
        chosen = self._fixed(present, factor)
        movable = [broker for broker in present if broker in self.usable]
        of_topic = self._topic_counts[partition.topic]
        while len(chosen) < factor:
            used = {self.racks[broker] for broker in chosen}
            candidates = (  # Prefer an unused rack, and then a broker that already has the replica.
                [broker for broker in movable if self.racks[broker] not in used]
                or [broker for broker in self.usable if self.racks[broker] not in used]
                or [broker for broker in movable if broker not in chosen]
                or [broker for broker in self.usable if broker not in chosen]
            )
            if not candidates:
                raise Failure(self._too_few(partition, factor, chosen))
            chosen.append(min([(of_topic.get(broker, 0), self._counts[broker], broker) for broker in candidates])[-1])
        self._count(partition.topic, chosen, 1)
        return Item(partition.topic, partition.size, partition.replicas, chosen)

    def _fixed(self, present: list[int], factor: int) -> list[int]:
        """The replicas that do not move. A lower replication factor drops those on fenced brokers first, then on cordoned."""
        if self._leaving is not None:
            return present[:factor]
        fixed = [broker for broker in present if broker not in self.usable]
        return sorted(fixed, key=lambda broker: not self._staying[broker].fenced)[max(0, len(present) - factor) :]

    def _count(self, topic: str, brokers: Sequence[int], step: int) -> None:
        of_topic = self._topic_counts[topic]
        for broker in brokers:
            self._counts[broker] += step
            of_topic[broker] = of_topic.get(broker, 0) + step

    def _too_few(self, partition: Partition, factor: int, chosen: list[int]) -> str:
        others = [broker for broker in self._staying.values() if broker.id not in chosen]
        reasons = "".join(f"; broker {broker.id} is {'fenced' if broker.fenced else 'cordoned'}" for broker in others)
        lower = f", or run tinykraft rebalance --topic {partition.topic} --replication-factor {len(chosen)}" if chosen else ""
        free = ", start a fenced one or lift a cordon" if others else ""
        name, count = f"{partition.topic}-{partition.partition}", len(chosen)
        return f"{name} needs {factor} replica(s), but only {count} broker(s) can hold one{reasons}. Add a broker{free}{lower}"
