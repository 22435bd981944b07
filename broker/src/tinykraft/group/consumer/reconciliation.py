"""The next step of one member towards its target. Pure. Source: ``CurrentAssignmentBuilder``.

A member first gives up what it is to lose, and keeps its epoch until it has confirmed that. Then it enters the epoch of the
target and gets what nobody else owns; the rest follows as the others give it up.
Invariant: a partition never has two owners.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.member import ConsumerMember, Holdings
from tinykraft.group.modern.group import NO_ASSIGNMENT, MemberState
from tinykraft.metadata.image import MetadataImage

# The partitions that a member says it has, by topic id. None: the same as it said last.
Owned = Mapping[UUID, Collection[int]] | None
MUST_REJOIN = "The member must abandon all its partitions and rejoin."


def reconciled(
    group: ConsumerGroup, member: ConsumerMember, owned: Owned, image: MetadataImage, *, resubscribed: bool
) -> ConsumerMember:
    """The member after its next step. `resubscribed`: its subscription has just changed."""
    if member.state is MemberState.UNKNOWN:
        if owned is None or owned:
            raise KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, f"The consumer group member is in a unknown state. {MUST_REJOIN}")
        member = replace(member, epoch=group.assignment_epoch)
    stays = is_revoking(member, owned) or member.is_reconciled_to(group.assignment_epoch)
    if stays and not resubscribed:
        return member
    topics = group.topics_of(member.subscription)

    def is_subscribed(topic_id: UUID) -> bool:
        return image.names_by_id.get(topic_id) in topics

    if stays:
        return _without_unsubscribed(member, owned, is_subscribed)
    # The target may be older than the subscription.
    target = group.targets.get(member.member_id, NO_ASSIGNMENT)
    return _towards(group, member, {topic_id: one for topic_id, one in target.items() if is_subscribed(topic_id)}, owned)


def is_revoking(member: ConsumerMember, owned: Owned) -> bool:
    """Whether it has yet to confirm that it has given partitions up, even after it has said `owned`."""
    return member.state is MemberState.UNREVOKED_PARTITIONS and _has_any(owned, member.revoking)


def _towards(group: ConsumerGroup, member: ConsumerMember, target: Mapping[UUID, frozenset[int]], owned: Owned) -> ConsumerMember:
    kept: dict[UUID, dict[int, int]] = {}
    lost: dict[UUID, dict[int, int]] = {}
    for topic_id, epochs in member.assigned.items():
        wanted = target.get(topic_id, frozenset())
        for partition, since in epochs.items():
            (kept if partition in wanted else lost).setdefault(topic_id, {})[partition] = since
    if lost and _has_any(owned, lost):
        return replace(member, state=MemberState.UNREVOKED_PARTITIONS, previous_epoch=member.epoch, assigned=kept, revoking=lost)
    state, epoch = MemberState.STABLE, group.assignment_epoch
    for topic_id, wanted in target.items():
        for partition in sorted(wanted.difference(kept.get(topic_id, ()))):
            if group.owner_of(topic_id, partition) in (None, member.member_id):
                kept.setdefault(topic_id, {})[partition] = epoch
            else:
                state = MemberState.UNRELEASED_PARTITIONS
    return replace(member, state=state, epoch=epoch, previous_epoch=member.epoch, assigned=kept, revoking={})


def _without_unsubscribed(member: ConsumerMember, owned: Owned, is_subscribed: Callable[[UUID], bool]) -> ConsumerMember:
    """A member gives up the topics that it has left without waiting for a new target."""
    kept = {topic_id: epochs for topic_id, epochs in member.assigned.items() if is_subscribed(topic_id)}
    if len(kept) == len(member.assigned):
        return member
    revoking = dict(member.revoking)
    for topic_id, epochs in member.assigned.items():
        if topic_id not in kept:
            revoking[topic_id] = {**revoking.get(topic_id, {}), **epochs}
    member = replace(member, previous_epoch=member.epoch, assigned=kept)
    return replace(member, state=MemberState.UNREVOKED_PARTITIONS, revoking=revoking) if _has_any(owned, revoking) else member


def _has_any(owned: Owned, holdings: Holdings) -> bool:
    """A member that says nothing may have anything."""
    return owned is None or any(not epochs.keys().isdisjoint(owned.get(topic_id, ())) for topic_id, epochs in holdings.items())
