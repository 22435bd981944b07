"""Evens out the replicas across brokers for `planner`, copying as few as possible: a minimum-cost flow (primal-dual method).

The brokers are the nodes of a graph. There is an edge from A to B if a replica on A may move to B. The move costs 1 if it makes a
copy necessary, 0 if it only redirects a copy that is planned, and -1 if it undoes one. Each broker has a *potential* (its dual
variable). Invariant: a move from A to B costs at least potential(B) - potential(A). A move that costs exactly that is *tight*.
Tight moves keep the invariant, so no assignment with the same replica counts needs fewer copies. If several replicas can make a
move, topics and sizes decide. A topic's *surplus* is its number of replicas on the source minus its number on the target.

A set of partitions is a bitset in an integer, so a few operations find all candidates for a move among thousands. Bit i stands
for `items[i]`. The items are sorted by size, so the candidate nearest to a size is the nearest set bit.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

Rack = str | int  # A rack's name, or the id of a broker that has none.
# Two brokers have even bytes if the difference is at most this part of the larger amount.
BYTES_TOLERANCE = 0.1
# Balancing bytes exactly is NP-hard, so the search for swaps is bounded: in pairs of brokers, and in replicas for each pair.
MAX_PAIRS_TRIED, MAX_REPLICAS_TRIED = 1000, 8


class Item(NamedTuple):
    """A partition with its brokers `before` the plan. The balancer changes `brokers` in place, within `allowed` if given."""

    topic: str
    size: int
    before: Sequence[int]
    brokers: list[int]
    allowed: Sequence[int] | None = None


class _Load:
    """What one broker holds. `now`, `before`, `allowed` and the values of `by_topic_count` are bitsets of partitions."""

    def __init__(self, broker: int, rack: Rack) -> None:
        self.id, self.rack = broker, rack
        self.now = self.before = self.allowed = 0  # The partitions that are here, were here, and may come here.
        self.count = self.bytes = self.potential = 0
        self.topic_counts: Counter[str] = Counter()
        # For each n, the partitions of all topics that have n replicas here.
        self.by_topic_count: dict[int, int] = {}

    def regroup(self, partitions: int, old_count: int, new_count: int) -> None:
        """Record that the topic with these partitions has another number of replicas here."""
        if rest := self.by_topic_count.pop(old_count) ^ partitions:
            self.by_topic_count[old_count] = rest
        self.by_topic_count[new_count] = self.by_topic_count.get(new_count, 0) | partitions


class Balancer:
    """Moves replicas among the `usable` brokers, and never lowers the number of racks that a partition is in.

    `items` must be sorted by size and have no needless new broker. With `only_new`, only replicas that the plan adds may move.
    """

    def __init__(self, items: Sequence[Item], usable: Sequence[int], racks: Mapping[int, Rack], *, only_new: bool) -> None:
        self._items, self._only_new = items, only_new
        self._sizes = [item.size for item in items]
        self._topics: defaultdict[str, int] = defaultdict(int)  # The bitset of each topic's partitions.
        brokers = {*usable, *(broker for item in items for broker in (*item.before, *item.brokers, *(item.allowed or ())))}
        self._loads = {broker: _Load(broker, racks.get(broker, broker)) for broker in brokers}
        self._usable = [self._loads[broker] for broker in usable]
        self._uneven: dict[tuple[_Load, _Load], tuple[int, int]] = {}  # Cached results of `_most_uneven`.
        unrestricted = 0
        for index, item in enumerate(items):
            self._add(1 << index, item)
            if item.allowed is None:
                unrestricted |= 1 << index
        # Bitsets by rack: the partitions with exactly one replica there (`_once`), and with at least one (`_in_rack`).
        self._once: defaultdict[Rack, int] = defaultdict(int)
        self._in_rack: defaultdict[Rack, int] = defaultdict(int)
        for load in self._loads.values():
            self._once[load.rack] = _without(self._once[load.rack], load.now) | _without(load.now, self._in_rack[load.rack])
            self._in_rack[load.rack] |= load.now
            load.allowed |= unrestricted
            load.by_topic_count[0] = (1 << len(items)) - 1
            for topic, count in load.topic_counts.items():
                load.regroup(self._topics[topic], 0, count)

    def _add(self, bit: int, item: Item) -> None:
        self._topics[item.topic] |= bit
        for broker in item.before:
            self._loads[broker].before |= bit
        for broker in item.allowed or ():
            self._loads[broker].allowed |= bit
        for broker in item.brokers:
            load = self._loads[broker]
            load.now |= bit
            load.count += 1
            load.bytes += item.size
            load.topic_counts[item.topic] += 1

    def even_counts(self) -> None:
        """Make the brokers' numbers of replicas as equal as possible, with the fewest copies."""
        remaining = list(self._usable)
        while remaining:
            remaining.sort(key=_fullness)
            reached = self._relieve_fullest(remaining)
            if not reached:  # A replica was shifted.
                continue
            others = [load for load in remaining if load not in reached]
            if any(self._movable(source, target) for source in reached for target in others):
                # Only more expensive moves lead further. This brings each of them one step nearer to being tight.
                for load in reached:
                    load.potential -= 1
            else:
                # Nothing can leave these brokers, and they are even among themselves.
                remaining = others

    def _relieve_fullest(self, loads: list[_Load]) -> list[_Load]:
        """Relieve a fullest broker by a path of tight moves and return []. If no path helps, return the brokers reached.

        The search is breadth-first, because the moves of a path without shortcuts cannot conflict with each other.
        """
        fullest = _fullness(loads[-1])
        cut = bisect_left(loads, fullest, key=_fullness)
        queue, unreached = loads[cut:], loads[:cut]
        came_from: dict[_Load, tuple[_Load, int]] = {}
        for source in queue:
            for target in unreached:
                if target in came_from or not (candidates := self._tight(source, target)):
                    continue
                came_from[target] = source, candidates
                # The target has at least two replicas fewer, or it has one fewer and the path saves a copy.
                if (target.count + 1, target.potential) < fullest:
                    self._move_along_path(target, came_from)
                    return []
                queue.append(target)
        return queue

    def _move_along_path(self, target: _Load, came_from: Mapping[_Load, tuple[_Load, int]]) -> None:
        while target in came_from:
            source, candidates = came_from[target]
            self._move(self._choose(source, target, candidates), source, target)
            target = source

    def _choose(self, source: _Load, target: _Load, candidates: int) -> int:
        """Pick a replica of the topics with the largest surplus. Finding those is slow, so they are cached until it halves."""
        # Replicas of this size close the gap in bytes just when they close the gap in counts.
        size = (source.bytes - target.bytes) // max(2, source.count - target.count)
        surplus, uneven = self._uneven.get((source, target), (0, 0))
        if surplus > 1 and (cached := uneven & candidates):
            index = self._nearest(cached, size)
            topic = self._items[index].topic
            if 2 * (source.topic_counts[topic] - target.topic_counts[topic]) > surplus:
                return index
        _, uneven = self._uneven[source, target] = _most_uneven(source, target, candidates)
        return self._nearest(uneven, size)

    def even_bytes(self, *, extra_moves: bool) -> None:
        """Swap large replicas for small ones. Without `extra_moves`, only in ways that need no further copy."""
        tried = 0
        while tried < MAX_PAIRS_TRIED:
            loads = sorted(self._usable, key=lambda load: load.bytes)
            pairs = [(loads[-1], light) for light in loads[:-1]] + [(heavy, loads[0]) for heavy in reversed(loads[1:-1])]
            for heavy, light in pairs:
                tried += 1
                if light.bytes < heavy.bytes * (1 - BYTES_TOLERANCE) and self._swap(heavy, light, extra_moves):
                    break
            else:
                return

    def _swap(self, heavy: _Load, light: _Load, extra_moves: bool) -> bool:
        """Make one swap that narrows the gap, if one is found. The costs of two opposite tight moves add up to zero."""
        candidates = self._movable if extra_moves else self._tight
        outgoing, incoming = candidates(heavy, light), candidates(light, heavy)
        surplus, uneven = _most_uneven(light, heavy, incoming)
        gap = heavy.bytes - light.bytes
        for _ in range(min(MAX_REPLICAS_TRIED, outgoing.bit_count())):
            large = self._nearest(outgoing, gap)
            outgoing ^= 1 << large
            topic = self._items[large].topic
            # No topic may get less even: both replicas are of one topic, or each goes to where its topic has fewer.
            partners = incoming & self._topics[topic]
            if surplus > 0 and heavy.topic_counts[topic] > light.topic_counts[topic]:
                partners |= uneven
            if not partners:
                continue
            small = self._nearest(partners, self._sizes[large] - gap // 2)
            gain = gap - abs(gap - 2 * (self._sizes[large] - self._sizes[small]))  # How much the swap narrows the gap.
            # A swap that may need extra copies must gain more than a fraction of the large replica's size.
            if gain > (self._sizes[large] * BYTES_TOLERANCE if extra_moves else 0):
                self._move(large, heavy, light)
                self._move(small, light, heavy)
                return True
        return False

    def _movable(self, source: _Load, target: _Load) -> int:
        """Return the bitset of the partitions that may move from `source` to `target` without losing a rack."""
        found = _without(source.now & target.allowed, target.now)
        if found and source.rack != target.rack:
            found = _without(found, self._once[source.rack] & self._in_rack[target.rack])
        return _without(found, source.before) if self._only_new else found

    def _tight(self, source: _Load, target: _Load) -> int:
        """Return the bitset of the movable partitions whose move costs exactly the difference of the potentials."""
        cost = target.potential - source.potential
        if abs(cost) > 1 or not (found := self._movable(source, target)):
            return 0
        was_on_one = found & (source.before ^ target.before)  # Were on just one of the two, so the move costs 1 or -1.
        if cost == 0:
            return found ^ was_on_one
        return was_on_one & (source.before if cost == 1 else target.before)

    def _nearest(self, candidates: int, size: int) -> int:
        """Return the index of the candidate whose size is closest to `size`."""
        cut = bisect_left(self._sizes, size)
        larger = candidates >> cut
        below = (candidates ^ (larger << cut)).bit_length() - 1  # The highest set bit below `cut`, or -1.
        if not larger:
            return below
        above = cut + (larger ^ (larger - 1)).bit_length() - 1  # The lowest set bit from `cut` on.
        return above if below < 0 or self._sizes[above] - size <= size - self._sizes[below] else below

    def _move(self, index: int, source: _Load, target: _Load) -> None:
        item, bit = self._items[index], 1 << index
        item.brokers[item.brokers.index(source.id)] = target.id
        racks = [self._loads[broker].rack for broker in item.brokers]
        for load, step in ((source, -1), (target, 1)):
            load.now ^= bit
            load.count += step
            load.bytes += step * item.size
            of_topic = load.topic_counts[item.topic]
            load.topic_counts[item.topic] = of_topic + step
            load.regroup(self._topics[item.topic], of_topic, of_topic + step)
            if source.rack != target.rack:
                # The bit in `_in_rack` flips when the rack's replica count reaches or leaves 0; the bit in `_once`, for 1.
                in_rack = racks.count(load.rack)
                if 0 in (in_rack, in_rack - step):
                    self._in_rack[load.rack] ^= bit
                if 1 in (in_rack, in_rack - step):
                    self._once[load.rack] ^= bit


def _fullness(load: _Load) -> tuple[int, int]:
    return load.count, load.potential


def _without(bits: int, removed: int) -> int:
    """The difference of two bitsets. It avoids `~`, because Python is slow with long negative integers."""
    return bits ^ (bits & removed)


def _most_uneven(source: _Load, target: _Load, candidates: int) -> tuple[int, int]:
    """The largest surplus that a candidate's topic has on `source` over `target`, and the candidates of such topics."""
    surplus, found = -target.count, 0
    at_target = sorted(target.by_topic_count)
    for here in sorted(source.by_topic_count, reverse=True):
        if here - at_target[0] < surplus:
            break
        on_source = candidates & source.by_topic_count[here]
        for there in at_target:
            if not on_source or here - there < surplus:
                break
            if both := on_source & target.by_topic_count[there]:
                surplus, found = here - there, both | found if here - there == surplus else both
    return surplus, found
