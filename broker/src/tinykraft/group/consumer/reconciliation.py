"""Computes a consumer group member's next step towards its target assignment, as Kafka's ``CurrentAssignmentBuilder`` does.

A member first revokes the partitions that it loses, and keeps its epoch until it has confirmed that. Then it enters the target's
epoch and gets the partitions that nobody else owns. The rest follow as others revoke them, so a partition never has two owners.
This is the protocol of KIP-848.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.member import ConsumerMember, Holdings
from tinykraft.group.modern.group import NO_ASSIGNMENT, MemberState
from tinykraft.metadata.image import MetadataImage

# The partitions that a member reports as owned, by topic id. None means unchanged since its last report.
Owned = Mapping[UUID, Collection[int]] | None
MUST_REJOIN = "The member must abandon all its partitions and rejoin."


def reconciled(
    group: ConsumerGroup, member: ConsumerMember, owned: Owned, image: MetadataImage, *, resubscribed: bool
) -> ConsumerMember:
    """Return the member after its next step. `resubscribed` means that its subscription has just changed."""
    if member.state is MemberState.UNKNOWN:  # A later release wrote the state. Only a member that owns nothing may go on.
        if owned is None or owned:
            raise KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, f"The consumer group member is in a unknown state. {MUST_REJOIN}")
        member = replace(member, epoch=group.assignment_epoch)
    keeps_epoch = is_revoking(member, owned) or member.is_reconciled_to(group.assignment_epoch)
    if keeps_epoch and not resubscribed:
        return member
    topics = group.topics_of(member.subscription)

    def is_subscribed(topic_id: UUID) -> bool:
        return image.names_by_id.get(topic_id) in topics

    if keeps_epoch:
        return _without_unsubscribed(member, owned, is_subscribed)
    # The target may be older than the subscription.
    target = group.targets.get(member.member_id, NO_ASSIGNMENT)
    return _step_towards_target(
        group, member, {topic_id: partitions for topic_id, partitions in target.items() if is_subscribed(topic_id)}, owned
    )


def is_revoking(member: ConsumerMember, owned: Owned) -> bool:
    """Return whether the member has still not confirmed a revocation, given its report `owned`."""
    return member.state is MemberState.UNREVOKED_PARTITIONS and _has_any(owned, member.revoking)


def _step_towards_target(
    group: ConsumerGroup, member: ConsumerMember, target: Mapping[UUID, frozenset[int]], owned: Owned
) -> ConsumerMember:
    """Have the member revoke what its target lacks. If nothing is left to revoke, advance its epoch and add free partitions."""
    kept: dict[UUID, dict[int, int]] = {}  # Like `Holdings`: topic id -> partition -> member epoch in which it was assigned.
    lost: dict[UUID, dict[int, int]] = {}  # The assigned partitions that the target does not have.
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
                state = MemberState.UNRELEASED_PARTITIONS  # Another member still owns this partition.
    return replace(member, state=state, epoch=epoch, previous_epoch=member.epoch, assigned=kept, revoking={})


def _without_unsubscribed(member: ConsumerMember, owned: Owned, is_subscribed: Callable[[UUID], bool]) -> ConsumerMember:
    """Revoke the topics that the member has unsubscribed from, without waiting for a new target."""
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
    """Return whether the member may still own any of `holdings`. Without a report, assume that it does."""
    return owned is None or any(not epochs.keys().isdisjoint(owned.get(topic_id, ())) for topic_id, epochs in holdings.items())
