"""Implements how members join a consumer group (KIP-848), reconcile with their target assignment, and leave.

The requests that trigger these steps are in `heartbeat` and `classic_members`. Source: ``GroupMetadataManager``. A shard holds
the groups of one `__consumer_offsets` partition; writing a record there also applies it to the group. To reconcile is to move a
member one step towards its target. `owned` has the partitions that the member reports, or None if they are unchanged.
"""

from collections.abc import Sequence
from dataclasses import replace

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.group.assignors import ASSIGNORS
from tinykraft.group.classic_group import ClassicGroup
from tinykraft.group.consumer.conversion import DOWNGRADING, UPGRADING, downgraded, refusal, upgrade_records
from tinykraft.group.consumer.group import ConsumerGroup, ConsumerGroupState
from tinykraft.group.consumer.member import AWAY_EPOCH, ConsumerMember
from tinykraft.group.consumer.reconciliation import Owned, is_revoking, reconciled
from tinykraft.group.consumer.regexes import Regexes, Visible
from tinykraft.group.group import Surroundings
from tinykraft.group.membership import Membership
from tinykraft.group.modern.group import JOIN_EPOCH, NO_ASSIGNMENT, MemberState
from tinykraft.group.modern.membership import ModernMembership
from tinykraft.group.records import group_record
from tinykraft.group.shard import Shard, log


class ConsumerMembership(ModernMembership[ConsumerGroup, ConsumerMember]):
    """Manages the consumer groups of one shard. `classic` manages its classic groups, for upgrades and downgrades."""

    def __init__(self, shard: Shard, node: Surroundings, classic: Membership) -> None:
        super().__init__(shard, node, ConsumerGroup)
        self._classic = classic
        self._regexes = Regexes(shard, node, self.metadata_hash)
        self.migration_policy: str = node.config.value("group.consumer.migration.policy")
        self.max_size: int = node.config.value("group.consumer.max.size")
        self.assignors: tuple[str, ...] = node.config.value("group.consumer.assignors")
        self._revocations = self.deadlines("it did not give up partitions within its rebalance timeout")

    def on_loaded(self, group: ConsumerGroup) -> None:
        super().on_loaded(group)
        for member in group.members.values():
            self._watch_revocation(group, member)

    def heard(self, group: ConsumerGroup, member: ConsumerMember) -> None:
        """Restart a member's session timer. A classic member has its own session timeout."""
        if member.classic_metadata is None:
            super().heard(group, member)
        else:
            self.sessions.set(group.group_id, member.member_id, member.classic_metadata.session_timeout_ms)

    def upgrade(self, classic: ClassicGroup, instance_id: str | None) -> ConsumerGroup:
        """Convert a classic group for a member that joins with this instance id. The offsets are kept."""
        if classic.is_empty:
            self.create(classic.group_id, classic.tombstones())
        elif self.migration_policy not in UPGRADING:
            raise refusal(classic.group_id, "online upgrade is disabled")
        elif len(classic.members) > self.max_size:
            raise refusal(classic.group_id, "the group size exceeds the consumer group maximum size")
        else:
            self.check_room(classic, "", instance_id)
            self.write(upgrade_records(classic, self.node.image(), self.metadata_hash))
            log.info("upgraded group %r with %d members to a consumer group", classic.group_id, len(classic.members))
        group = self.find(classic.group_id)
        self.on_loaded(group)
        self._classic.give_up(classic)  # Tell its waiting members to rejoin.
        return group

    def downgrade(self, group: ConsumerGroup, leaving: Sequence[ConsumerMember]) -> ClassicGroup | None:
        """Convert to a classic group if only classic members remain. Return None if it stays a consumer group."""
        gone = {member.member_id for member in leaving}
        if self.migration_policy not in DOWNGRADING or not all(
            member.is_classic or key in gone for key, member in group.members.items()
        ):
            return None
        staying = [member for member_id, member in group.members.items() if member_id not in gone]
        if not 0 < len(staying) <= self.node.config.value("group.max.size"):
            return None
        classic = downgraded(group, staying, self.node.image(), self.node.clock.wall_ms())
        unbalanced = bool(leaving) or group.state is not ConsumerGroupState.STABLE
        value = classic.to_value()
        # A record has no field for a pending rebalance, so a missing leader signals it to the next coordinator.
        value.leader = None if unbalanced else value.leader
        if self.shard.journal.write([*group.tombstones(), group_record(group.group_id, value)]) is not ErrorCode.NONE:
            return None
        log.info("downgraded group %r with %d members to a classic group", group.group_id, len(staying))
        for member_id in [*classic.members, *(member.member_id for member in leaving)]:
            self.cancel_timers(group.group_id, member_id)
        classic.remember(value)
        self.shard.groups[group.group_id] = classic
        self._classic.take_over(classic, unbalanced=unbalanced)
        return classic

    def check_room(self, group: ConsumerGroup | ClassicGroup, member_id: str, instance_id: str | None) -> None:
        if len(group.members) >= self.max_size and member_id not in group.members and instance_id not in group.static_members:
            reason = f"The consumer group has reached its maximum capacity of {self.max_size} members."
            raise KafkaError(ErrorCode.GROUP_MAX_SIZE_REACHED, reason)

    @staticmethod
    def known_member(group: ConsumerGroup, member_id: str, instance_id: str | None) -> ConsumerMember:
        """Return the member. Raises KafkaError if it is unknown, or another process has taken its instance id."""
        if instance_id is None:
            return group.member(member_id)
        member = group.static_member(instance_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Instance id {instance_id} is unknown.")
        if member.member_id != member_id:
            reason = f"Static member {member_id} with instance id {instance_id} was fenced by member {member.member_id}."
            raise KafkaError(ErrorCode.FENCED_INSTANCE_ID, reason)
        return member

    def replace_static(self, group: ConsumerGroup, old: ConsumerMember, member_id: str) -> ConsumerMember:
        """Give a static member's place and partitions to its new process, without a rebalance."""
        if member_id != old.member_id and member_id in group.members:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"MemberId {member_id} belongs to another member of the group.")
        new = replace(old, member_id=member_id, epoch=JOIN_EPOCH, previous_epoch=JOIN_EPOCH)
        target = group.target_record(member_id, group.targets.get(old.member_id, NO_ASSIGNMENT))
        self.write([*group.member_tombstones(old.member_id), group.member_record(new), target, group.current_record(new)])
        self.cancel_timers(group.group_id, old.member_id)
        self.heard(group, new)
        return new

    def remove_members(self, group: ConsumerGroup, members: Sequence[ConsumerMember], why: str) -> None:
        if self.downgrade(group, members) is None:
            super().remove_members(group, members, why)

    def step_out(self, group: ConsumerGroup, member: ConsumerMember) -> None:
        """Let a static member leave temporarily. Its partitions stay reserved until its session expires."""
        # Each partition's assignment epoch is reset to 0, the epoch in which the member will rejoin.
        assigned = {topic_id: dict.fromkeys(epochs, 0) for topic_id, epochs in member.assigned.items()}
        self.write([group.current_record(replace(member, epoch=AWAY_EPOCH, assigned=assigned, revoking={}))])
        self._revocations.cancel(group.group_id, member.member_id)

    def advance(
        self, group: ConsumerGroup, old: ConsumerMember, new: ConsumerMember, owned: Owned, is_visible: Visible | None = None
    ) -> ConsumerMember:
        """Apply a request that changes the member from `old` to `new`, adding it if unknown. Return it after reconciliation."""
        if old.member_id in group.members:
            self.heard(group, old)
        if old.revoking and not is_revoking(old, owned):
            # It has revoked its partitions. If the write fails, it gets a full rebalance timeout to confirm that again.
            self._watch_revocation(group, old)
        if new is not old:
            self.subscribe(group, old, new)
        if new.subscribed_topic_regex:
            self._regexes.refresh(group, is_visible or (lambda topic: True))
        self.catch_up(group)
        return self.reconcile(group, new, owned, resubscribed=new is not old and new.subscription != old.subscription)

    def catch_up(self, group: ConsumerGroup) -> None:
        """Raise the group epoch if the topics have changed, and compute the target assignment for that epoch."""
        self.refresh(group)
        self.update_target(group, lambda: ASSIGNORS[group.preferred_assignor(self.assignors)])

    def subscribe(self, group: ConsumerGroup, old: ConsumerMember, new: ConsumerMember) -> None:
        """Write a member's subscription. A new pattern raises the group epoch only later, when it has been matched."""
        regex = new.subscribed_topic_regex
        regex_topics_changed = regex != old.subscribed_topic_regex and (not regex or regex in group.resolved_regexes)
        topics_changed = regex_topics_changed or new.subscribed_topic_names != old.subscribed_topic_names
        is_new = new.member_id not in group.members
        self.update_member(group, new, new_epoch=topics_changed or self._changes_assignor(group, old, new))
        if is_new:
            log.info("member %r joined group %r in epoch %d", new.member_id, group.group_id, group.epoch)

    def _changes_assignor(self, group: ConsumerGroup, old: ConsumerMember, new: ConsumerMember) -> bool:
        """Return whether the member's vote gives the group another assignor, which needs a new assignment (KAFKA-20434)."""
        if new.server_assignor == old.server_assignor:
            return False
        return group.preferred_assignor(self.assignors, new) != group.preferred_assignor(self.assignors)

    def reconcile(self, group: ConsumerGroup, member: ConsumerMember, owned: Owned, *, resubscribed: bool) -> ConsumerMember:
        """Move the member one step towards its target, store any change, and return the resulting member."""
        after = reconciled(group, member, owned, self.node.image(), resubscribed=resubscribed)
        if after is not member and after != member:
            self.write([group.current_record(after)])
            self._watch_revocation(group, after)
        return after

    def _watch_revocation(self, group: ConsumerGroup, member: ConsumerMember) -> None:
        """Start the timer that removes a member which does not revoke its partitions in time, or cancel it if none is due."""
        if member.state is MemberState.UNREVOKED_PARTITIONS and member.revoking and not member.is_classic:
            self._revocations.set(group.group_id, member.member_id, member.rebalance_timeout_ms)
        else:
            self._revocations.cancel(group.group_id, member.member_id)
