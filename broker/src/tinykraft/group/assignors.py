"""Computes the target assignment of a consumer group (KIP-848) from its members' subscriptions. The assignors are pure.

Each partition of a subscribed topic goes to exactly one subscriber, and the result does not depend on the order of the input. The
assignors are generators that yield now and then (`Steps`), so that they do not block the event loop. Source: ``UniformAssignor``,
``RangeAssignor``.
"""

import heapq
from collections.abc import Callable, Generator, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import UUID

from tinykraft.clock.slices import Steps

# Partitions by topic id. A topic without partitions is omitted.
Assignment = Mapping[UUID, frozenset[int]]
# How many partitions and members one step examines.
WORK_PER_STEP = 1000
# Balancing one `_Pool` of topics can unbalance another, so it is repeated, at most this often, as in Kafka.
ROUNDS_MAX = 16


class Subscriber(NamedTuple):
    """A member as an assignor sees it. `assignment` is its target so far, which may name topics that are gone."""

    topics: frozenset[UUID]
    assignment: Assignment
    instance_id: str | None = None


# Takes the members by id, and the number of partitions of each topic. Every member is in the result.
Assignor = Callable[[Mapping[str, Subscriber], Mapping[UUID, int]], Steps[dict[str, Assignment]]]
# A generator that yields the amount of work since its last yield.
Work = Generator[int, None, dict[str, Assignment]]


def assign_uniformly(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Steps[dict[str, Assignment]]:
    """Balance the members' partition counts, and move no partition for any other reason.

    With equal subscriptions the counts differ by at most one, after the fewest possible moves. With different ones, no member
    keeps a partition that could go to a member with at least two fewer.
    """
    return _in_steps(_Uniform(members, partition_counts).assign())


def assign_ranges(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Steps[dict[str, Assignment]]:
    """Split each topic into ranges, so that a member gets the same partitions of topics with equal size and subscribers."""
    return _in_steps(_ranges(members, partition_counts))


ASSIGNORS: Mapping[str, Assignor] = {"uniform": assign_uniformly, "range": assign_ranges}


def _in_steps(work: Work) -> Steps[dict[str, Assignment]]:
    """Run `work`, and pause only after each `WORK_PER_STEP` units of it."""
    done = 0
    while True:
        try:
            done += next(work)
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        if done >= WORK_PER_STEP:
            done = 0
            yield


@dataclass(slots=True)
class _Pool:
    """Topics that have the same subscribers. A group whose members all subscribe members_by_topics has one pool."""

    subscribers: list[str]
    topics: list[UUID]
    # The (topic, partition) pairs of each member. The last one is given away first.
    held: dict[str, list[tuple[UUID, int]]] = field(default_factory=dict)


def _pools(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Generator[int, None, list[_Pool]]:
    """Group the topics by their set of subscribers. Each yielded number is the work done since the last yield."""
    members_by_topics: dict[frozenset[UUID], list[str]] = {}
    for member_id in sorted(members):
        members_by_topics.setdefault(members[member_id].topics, []).append(member_id)
        yield 1
    subscriptions_of: dict[UUID, list[int]] = {}  # For each topic, the indexes of the subscriptions that include it.
    for number, topics in enumerate(members_by_topics):
        for topic in topics:
            subscriptions_of.setdefault(topic, []).append(number)
        yield len(topics)
    subscribers = list(members_by_topics.values())
    pools: dict[tuple[int, ...], _Pool] = {}
    for topic in sorted(subscriptions_of, key=lambda topic: topic.int):
        if partition_counts.get(topic, 0) > 0:
            numbers = tuple(subscriptions_of[topic])
            if numbers not in pools:
                pools[numbers] = _Pool([member_id for number in numbers for member_id in subscribers[number]], [])
            pools[numbers].topics.append(topic)
            yield len(numbers)
    return list(pools.values())


def _result(members: Mapping[str, Subscriber], given: Mapping[str, Mapping[UUID, list[int] | range]]) -> Work:
    """Build the result, reusing the old assignment object of each member whose target is unchanged."""
    result: dict[str, Assignment] = {}
    for member_id, member in members.items():
        assignment = {topic: frozenset(partitions) for topic, partitions in given[member_id].items()}
        result[member_id] = member.assignment if assignment == member.assignment else assignment
        yield 1 + sum(map(len, assignment.values()))
    return result


def _ranges(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Work:
    def place(member_id: str) -> tuple[bool, str]:
        """Sort by instance id, so that a static member keeps its position when it returns with another member id."""
        instance_id = members[member_id].instance_id
        return (True, member_id) if instance_id is None else (False, instance_id)

    given: dict[str, dict[UUID, range]] = {member_id: {} for member_id in members}
    for pool in (yield from _pools(members, partition_counts)):
        subscribers = sorted(pool.subscribers, key=place)
        yield len(subscribers)
        for topic in pool.topics:
            count = partition_counts[topic]
            per_member, extra = divmod(count, len(subscribers))
            for number, member_id in enumerate(subscribers[:count]):
                start = number * per_member + min(number, extra)
                given[member_id][topic] = range(start, start + per_member + (number < extra))
                yield 1
    return (yield from _result(members, given))


class _Uniform:
    """The uniform assignor: keep the valid assignments, give unowned partitions to the least loaded members, then balance."""

    def __init__(self, members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> None:
        self.members = members
        self.partition_counts = partition_counts
        # How many partitions each member has, of all pools.
        self.loads = dict.fromkeys(members, 0)
        self.moves = 0

    def assign(self) -> Work:
        pools = yield from _pools(self.members, self.partition_counts)
        # Pools with the most partitions per subscriber leave the least choice, so they go first.
        pools.sort(key=lambda pool: -sum(self.partition_counts[topic] for topic in pool.topics) / len(pool.subscribers))
        unowned = yield from self._keep(pools)
        for pool in pools:
            yield from self._hand_out(pool, unowned)
        for _ in range(ROUNDS_MAX):
            moves_before = self.moves
            for pool in pools:
                yield from self._balance(pool)
            if self.moves == moves_before:
                break
        given: dict[str, dict[UUID, list[int]]] = {member_id: {} for member_id in self.members}
        for pool in pools:
            for member_id, held in pool.held.items():
                for topic, partition in held:
                    given[member_id].setdefault(topic, []).append(partition)
                yield len(held)
        return (yield from _result(self.members, given))

    def _keep(self, pools: list[_Pool]) -> Generator[int, None, dict[UUID, set[int]]]:
        """Let members keep the partitions that still exist and that they still subscribe to. Return the remaining ones."""
        pool_of = {topic: pool for pool in pools for topic in pool.topics}
        unowned = {topic: set(range(self.partition_counts[topic])) for topic in pool_of}
        for member_id in sorted(self.members):
            member = self.members[member_id]
            kept: list[tuple[int, int, int, UUID]] = []  # Sort keys: rank within the topic, topic id, partition.
            for topic, partitions in member.assignment.items():
                if topic in member.topics and (free := unowned.get(topic)):
                    kept += [(rank, topic.int, partition, topic) for rank, partition in enumerate(sorted(partitions & free))]
                    free -= partitions
            # The last partition is given away first. This order takes it from the member's largest topic, to balance topics too.
            for _, _, partition, topic in sorted(kept):
                pool_of[topic].held.setdefault(member_id, []).append((topic, partition))
            self.loads[member_id] = len(kept)
            yield 1 + len(kept)
        return unowned

    def _hand_out(self, pool: _Pool, unowned: Mapping[UUID, set[int]]) -> Iterator[int]:
        takers = self._least_loaded_first(pool)
        yield len(takers)
        for topic in pool.topics:
            for partition in sorted(unowned[topic]):
                self._give(pool, takers, (topic, partition))
                yield 1

    def _balance(self, pool: _Pool) -> Iterator[int]:
        """Move partitions from the member with the most to the one with the fewest, until they differ by at most one.

        The two heaps need not be kept in sync, because a member that has given never needs to receive, and vice versa.
        """
        takers = self._least_loaded_first(pool)
        givers = sorted((-self.loads[member_id], member_id) for member_id, held in pool.held.items() if held)
        yield len(takers)
        while givers and -givers[0][0] - takers[0][0] > 1:
            _, giver = heapq.heappop(givers)
            self.loads[giver] -= 1
            self._give(pool, takers, pool.held[giver].pop())
            self.moves += 1
            if pool.held[giver]:
                heapq.heappush(givers, (-self.loads[giver], giver))
            yield 1

    def _least_loaded_first(self, pool: _Pool) -> list[tuple[int, str]]:
        """Return a heap of the subscribers by load. A sorted list is a valid heap."""
        return sorted((self.loads[member_id], member_id) for member_id in pool.subscribers)

    def _give(self, pool: _Pool, takers: list[tuple[int, str]], partition: tuple[UUID, int]) -> None:
        _, taker = takers[0]
        pool.held.setdefault(taker, []).append(partition)
        self.loads[taker] += 1
        heapq.heapreplace(takers, (self.loads[taker], taker))
