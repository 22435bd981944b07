"""The assignor of share groups, in which a partition may have several members. Pure, and in steps.

Invariants: every partition goes to as few members as leave none idle, the same number each; the members' numbers of partitions
differ by one at most. That holds for all topics together if all members subscribe alike, and else for each topic.
Source: ``SimpleAssignor``.
"""

from collections import deque
from collections.abc import Mapping, Sequence
from uuid import UUID

from tinykraft.clock.slices import Steps
from tinykraft.group.assignors import WORK_PER_STEP, Assignment, Subscriber

Partition = tuple[UUID, int]


def assign_simply(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Steps[dict[str, Assignment]]:
    """An `Assignor`. Members keep what they have where the invariants allow it."""
    subscriptions = {member.topics for member in members.values()}
    subscribed = frozenset[UUID]().union(*subscriptions)
    topics = sorted(topic for topic in subscribed if partition_counts.get(topic, 0) > 0)
    given: dict[str, dict[UUID, set[int]]] = {member_id: {} for member_id in members}
    for pool in [topics] if topics and len(subscriptions) == 1 else [[topic] for topic in topics]:
        subscribers = {member_id: members[member_id] for member_id in sorted(members) if pool[0] in members[member_id].topics}
        held = yield from _share_out(subscribers, {topic: partition_counts[topic] for topic in pool})
        for member_id, partitions in held.items():
            for topic, index in partitions:
                given[member_id].setdefault(topic, set()).add(index)
        yield
    result: dict[str, Assignment] = {}
    for member_id, member in members.items():
        assignment = {topic: frozenset(indexes) for topic, indexes in given[member_id].items()}
        result[member_id] = member.assignment if assignment == member.assignment else assignment
    return result


def _share_out(members: Mapping[str, Subscriber], counts: Mapping[UUID, int]) -> Steps[dict[str, list[Partition]]]:
    """These members all subscribe to these topics."""
    holders: dict[Partition, list[str]] = {(topic, index): [] for topic, count in counts.items() for index in range(count)}
    sharing = -(-len(members) // len(holders))
    each, extra = divmod(sharing * len(holders), len(members))
    had = {member_id: _partitions(member.assignment, counts) for member_id, member in members.items()}
    # Those who have the most get the larger quota, so that they give up the least.
    order = sorted(members, key=lambda member_id: -len(had[member_id]))
    quotas = {member_id: each + (number < extra) for number, member_id in enumerate(order)}
    held: dict[str, list[Partition]] = {member_id: [] for member_id in members}
    # All keep one partition before any keeps a second.
    for limit in (1, len(holders)):
        for member_id, quota in quotas.items():
            mine = held[member_id]
            for partition in had[member_id]:
                if len(mine) < min(quota, limit) and len(holders[partition]) < sharing and member_id not in holders[partition]:
                    mine.append(partition)
                    holders[partition].append(member_id)
        yield
    vacant = deque(partition for seat in range(sharing) for partition, its in holders.items() if len(its) <= seat)
    for member_id, quota in quotas.items():
        while len(held[member_id]) < quota:
            _seat(member_id, vacant.popleft(), held, holders)
            if len(vacant) % WORK_PER_STEP == 0:
                yield
    return held


def _partitions(assignment: Assignment, counts: Mapping[UUID, int]) -> Sequence[Partition]:
    return sorted((topic, index) for topic, indexes in assignment.items() for index in indexes if index < counts.get(topic, 0))


def _seat(member_id: str, partition: Partition, held: dict[str, list[Partition]], holders: dict[Partition, list[str]]) -> None:
    """If the member has this partition already, another member takes it and hands over one of its own."""
    if member_id in holders[partition]:
        other_id = next((one for one, its in held.items() if its and partition not in its), None)
        if other_id is None:
            # Then one has nothing yet. It takes this partition, and the member the next that is vacant.
            other_id = next(one for one, its in held.items() if not its)
        else:
            handed = held[other_id].pop()
            holders[handed][holders[handed].index(other_id)] = member_id
            held[member_id].append(handed)
        member_id = other_id
    held[member_id].append(partition)
    holders[partition].append(member_id)
