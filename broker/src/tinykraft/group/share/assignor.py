"""Assigns partitions in a share group, where a partition may have several members, as Kafka's ``SimpleAssignor`` does.

All partitions get the same number of members, the smallest that leaves no member idle, and the members' partition counts differ
by at most one. This holds across all topics if all members have the same subscription, and otherwise for each topic. `Steps` is a
generator that yields to let the event loop run; its return value is the result.
"""

from collections import deque
from collections.abc import Mapping, Sequence
from uuid import UUID

from tinykraft.clock.slices import Steps
from tinykraft.group.assignors import WORK_PER_STEP, Assignment, Subscriber

Partition = tuple[UUID, int]  # A topic id and a partition index.


def assign_simply(members: Mapping[str, Subscriber], partition_counts: Mapping[UUID, int]) -> Steps[dict[str, Assignment]]:
    """Return each member's partitions by topic id. Members keep their previous partitions where the rules above allow it."""
    subscriptions = {member.topics for member in members.values()}
    subscribed = frozenset[UUID]().union(*subscriptions)
    topics = sorted(topic for topic in subscribed if partition_counts.get(topic, 0) > 0)
    given: dict[str, dict[UUID, set[int]]] = {member_id: {} for member_id in members}
    # A pool is a list of topics that are balanced together: all of them with one subscription, else each topic alone.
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
    """Distribute the partitions of topics to which all these members subscribe."""
    holders: dict[Partition, list[str]] = {(topic, index): [] for topic, count in counts.items() for index in range(count)}
    members_each = -(-len(members) // len(holders))  # Members per partition: a division that rounds up.
    per_member, extra = divmod(members_each * len(holders), len(members))
    previous = {member_id: _partitions(member.assignment, counts) for member_id, member in members.items()}
    # `extra` members get one partition more: those that had the most, so that they lose the fewest.
    order = sorted(members, key=lambda member_id: -len(previous[member_id]))
    quotas = {member_id: per_member + (number < extra) for number, member_id in enumerate(order)}
    held: dict[str, list[Partition]] = {member_id: [] for member_id in members}
    # Every member keeps one partition before any keeps a second.
    for limit in (1, len(holders)):
        for member_id, quota in quotas.items():
            kept = held[member_id]
            for partition in previous[member_id]:
                if (
                    len(kept) < min(quota, limit)
                    and len(holders[partition]) < members_each
                    and member_id not in holders[partition]
                ):
                    kept.append(partition)
                    holders[partition].append(member_id)
        yield
    # Each partition once for every member that it still lacks, those with the fewest members first.
    vacant = deque(
        partition for seat in range(members_each) for partition, its_members in holders.items() if len(its_members) <= seat
    )
    for member_id, quota in quotas.items():
        while len(held[member_id]) < quota:
            _give_partition(member_id, vacant.popleft(), held, holders)
            if len(vacant) % WORK_PER_STEP == 0:
                yield
    return held


def _partitions(assignment: Assignment, counts: Mapping[UUID, int]) -> Sequence[Partition]:
    return sorted((topic, index) for topic, indexes in assignment.items() for index in indexes if index < counts.get(topic, 0))


def _give_partition(
    member_id: str, partition: Partition, held: dict[str, list[Partition]], holders: dict[Partition, list[str]]
) -> None:
    """Give a member a partition. If it has that one already, another member takes it and hands over one of its own."""
    if member_id in holders[partition]:
        other_id = next((candidate for candidate, partitions in held.items() if partitions and partition not in partitions), None)
        if other_id is None:
            # Then some member has nothing yet. It takes this partition, and this member gets the next vacant one.
            other_id = next(candidate for candidate, partitions in held.items() if not partitions)
        else:
            handed = held[other_id].pop()
            holders[handed][holders[handed].index(other_id)] = member_id
            held[member_id].append(handed)
        member_id = other_id
    held[member_id].append(partition)
    holders[partition].append(member_id)
