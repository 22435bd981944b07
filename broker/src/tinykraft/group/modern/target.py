"""Computes the target assignment of a group in steps, and writes it as one batch. Source: ``TargetAssignmentBuilder``.

The target says which partitions each member should own. `Steps` is a generator that yields so that the event loop can run, so
members may come and go meanwhile. That raises the group epoch, and another assignment follows. The `Shard` holds the groups of
one partition of `__consumer_offsets`, and its `journal` appends to that partition.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.clock.port import Clock
from tinykraft.clock.slices import Steps
from tinykraft.coordinator.runtime import RECORDS_PER_STEP
from tinykraft.group.assignors import WORK_PER_STEP, Assignment, Assignor, Subscriber
from tinykraft.group.modern.group import NO_ASSIGNMENT, ModernGroup, Subscription
from tinykraft.group.shard import Shard
from tinykraft.metadata.image import MetadataImage


def assign(shard: Shard, group: ModernGroup[Any], assignor: Assignor, image: MetadataImage, clock: Clock) -> Steps[ErrorCode]:
    """Compute and write the target assignment. Return NONE, or the error with which the write was rejected."""
    epoch = group.epoch
    subscribers, partition_counts = yield from _subscribers(group, image)
    targets = yield from assignor(subscribers, partition_counts)
    records = {}  # Encoded ahead, in steps, because the final batch must be built without a yield.
    for member_id, target in targets.items():
        if target != group.targets.get(member_id):
            records[member_id] = group.target_record(member_id, target)
            if len(records) % RECORDS_PER_STEP == 0:
                yield
    present: object = shard.groups.get(group.group_id)
    if present is not group:  # The group was deleted or replaced meanwhile.
        return ErrorCode.NONE
    changed = _changed_targets(group, subscribers, targets)
    now = clock.wall_ms()

    def apply() -> None:  # Updates memory after the append, so that the journal need not decode the records again.
        group.targets.update(changed)
        group.assignment_epoch, group.assigned_at_ms = epoch, now

    batch = [records.get(member_id) or group.target_record(member_id, target) for member_id, target in changed.items()]
    return shard.journal.write([*batch, group.target_epoch_record(epoch, now)], apply=apply)


def _subscribers(group: ModernGroup[Any], image: MetadataImage) -> Steps[tuple[dict[str, Subscriber], dict[UUID, int]]]:
    """The members as an assignor sees them, and the sizes of their topics."""
    members, targets = dict(group.members), dict(group.targets)
    partition_counts: dict[UUID, int] = {}
    ids: dict[Subscription, frozenset[UUID]] = {}
    work = 0
    for subscription in list(group.subscriptions):
        if work >= WORK_PER_STEP:
            work = 0
            yield
        topics = [image.topics[name] for name in sorted(group.existing_topics([subscription], image))]
        work += 1 + len(topics)
        partition_counts.update((topic.topic_id, len(topic.partitions)) for topic in topics)
        ids[subscription] = frozenset(topic.topic_id for topic in topics)
    subscribers = {
        member_id: Subscriber(ids[member.subscription], targets.get(member_id, NO_ASSIGNMENT), member.instance_id)
        for member_id, member in members.items()
    }
    return subscribers, partition_counts


def _changed_targets(
    group: ModernGroup[Any], subscribers: Mapping[str, Subscriber], targets: Mapping[str, Assignment]
) -> dict[str, Assignment]:
    """Return the current members' targets that change. A static member that rejoined under a new id gets its old id's target."""
    former_ids = {
        subscriber.instance_id: member_id for member_id, subscriber in subscribers.items() if subscriber.instance_id is not None
    }
    changed = {}
    for member_id, member in group.members.items():  # Such a rejoin does not raise the epoch, so no other assignment follows.
        target = targets.get(member_id if member_id in targets else former_ids.get(member.instance_id, ""))
        if target is not None and target != group.targets.get(member_id):
            changed[member_id] = target
    return changed
