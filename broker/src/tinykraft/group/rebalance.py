"""Runs the rebalance of a classic group: members join, the leader assigns, and members sync. Source: ``GroupMetadataManager``.

Every transition of a group's state happens here. The requests that cause one are in `membership`. A member's `join_reply` or
`sync_reply` is the callback of its waiting JoinGroup or SyncGroup request, or None. `group.pending_sync` has the members that
have not sent SyncGroup yet. The `Shard` writes the group's records to `__consumer_offsets`.
"""

import logging

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.join_group import JoinGroupResponse, JoinGroupResponseMember
from tinykraft_wire.protocol.messages.sync_group import SyncGroupResponse

from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.group.classic_group import ClassicGroup, GroupState, Member
from tinykraft.group.records import group_record
from tinykraft.group.shard import Shard
from tinykraft.group.timers import GroupTimers

log = logging.getLogger("tinykraft.group")


def join_error(code: ErrorCode, member_id: str = "") -> JoinGroupResponse:
    return JoinGroupResponse(error_code=code, member_id=member_id, protocol_name=None)


def current_generation(group: ClassicGroup, member: Member, *, leads: bool) -> JoinGroupResponse:
    """The JoinGroup response of the present generation; only the leader's has the members."""
    members = group.members.values() if leads else ()
    return JoinGroupResponse(
        generation_id=group.generation,
        protocol_type=group.protocol_type,
        protocol_name=group.protocol_name,
        leader=group.leader_id or "",
        member_id=member.member_id,
        members=[
            JoinGroupResponseMember(
                member_id=listed.member_id, group_instance_id=listed.instance_id, metadata=listed.metadata(group.protocol_name)
            )
            for listed in members
        ],
    )


class Rebalance:
    def __init__(self, shard: Shard, clock: Clock, config: BrokerConfig) -> None:
        self._shard = shard
        self._clock = clock
        self._initial_delay_ms: int = config.value("group.initial.rebalance.delay.ms")
        self._is_strict: bool = config.value("request.strict.enable")
        self.timers = GroupTimers(clock, lambda group, member: self.remove(group, member, "its session expired"), shard.journal)

    # The join phase.

    def prepare_or_complete(self, group: ClassicGroup, why: str) -> None:
        """Start a rebalance because a member joined, changed or left, or try to complete the one in progress."""
        if group.can_rebalance:
            self._prepare(group, why)
        else:
            self.complete_join_if_all_joined(group)

    def _prepare(self, group: ClassicGroup, why: str) -> None:
        log.info("group %s is rebalancing from generation %d: %s", group.group_id, group.generation, why)
        if group.state is GroupState.COMPLETING_REBALANCE:
            self.fail_sync(group, ErrorCode.REBALANCE_IN_PROGRESS)
        self.timers.cancel_sync(group)
        initial = group.state is GroupState.EMPTY
        group.move_to(GroupState.PREPARING_REBALANCE, self._clock.wall_ms())
        if initial:
            remaining = max(group.rebalance_timeout_ms - self._initial_delay_ms, 0)
            self._wait_for_more(group, self._initial_delay_ms, remaining)
        elif group.all_have_joined:
            self._complete_join(group)
        else:
            self.timers.set_join(group, group.rebalance_timeout_ms, lambda: self._complete_join(group))

    def _wait_for_more(self, group: ClassicGroup, delay_ms: int, remaining_ms: int) -> None:
        """Delay the first rebalance, and extend the delay while members keep joining."""

        def delay_ended() -> None:
            if group.new_member_added and remaining_ms:
                group.new_member_added = False
                self._wait_for_more(group, min(self._initial_delay_ms, remaining_ms), max(remaining_ms - delay_ms, 0))
            else:
                self._complete_join(group)

        self.timers.set_join(group, delay_ms, delay_ended)

    def complete_join_if_all_joined(self, group: ClassicGroup) -> None:
        """Complete the join phase if all members have joined, except in the first rebalance, which waits for more."""
        if group.previous_state is not GroupState.EMPTY:
            self.complete_join_without(group)

    def complete_join_without(self, group: ClassicGroup) -> None:
        """Complete the join phase if all members have joined, even in the first rebalance. Call this after a removal."""
        if group.state is GroupState.PREPARING_REBALANCE and group.all_have_joined:
            self._complete_join(group)

    def _complete_join(self, group: ClassicGroup) -> None:
        self.timers.cancel_join(group)
        if group.state is not GroupState.PREPARING_REBALANCE:
            return
        # Remove the members that did not rejoin in time. Static members (with an instance id) stay until their sessions expire.
        for member in [m for m in group.members.values() if m.join_reply is None and m.instance_id is None]:
            self.timers.stop_session(member)
            group.remove(member.member_id, is_strict=self._is_strict)
        if group.members and not group.elect_joined_leader(is_strict=self._is_strict):
            # Only static members remain, and none has rejoined, so wait for another rebalance timeout.
            self.timers.set_join(group, group.rebalance_timeout_ms, lambda: self._complete_join(group))
            return
        group.next_generation(self._clock.wall_ms())
        group.new_member_added = False
        if not group.members:
            self._write_empty(group)
            return
        for member in list(group.members.values()):
            self.respond_to_join(group, member, current_generation(group, member, leads=group.leader_id == member.member_id))
            member.is_new = False
            self.timers.restart_session(group, member)
            group.pending_sync[member.member_id] = None
        generation = group.generation
        self.timers.set_sync(group, group.rebalance_timeout_ms, lambda: self._expire_sync(group, generation))

    def _write_empty(self, group: ClassicGroup) -> None:
        def written(code: ErrorCode) -> None:
            if code is not ErrorCode.NONE:
                # The members are gone either way. After a restart they are loaded again, and removed when their sessions expire.
                log.warning("failed to write that group %s is empty: %s", group.group_id, code.name)

        self._shard.write([group_record(group.group_id, group.to_value())], written)

    @staticmethod
    def respond_to_join(group: ClassicGroup, member: Member, response: JoinGroupResponse) -> None:
        reply, member.join_reply = member.join_reply, None
        if reply is not None:
            reply(response)

    # The sync phase.

    def assign(self, group: ClassicGroup, assignments: dict[str, bytes]) -> None:
        """Write the leader's assignment, and send it to the members when it is committed."""
        generation = group.generation

        def written(code: ErrorCode) -> None:
            if group.state is not GroupState.COMPLETING_REBALANCE or group.generation != generation:
                return
            if code is not ErrorCode.NONE:
                self.fail_sync(group, code)
                self._prepare(group, f"failed to write the assignment: {code.name}")
                return
            for member in group.members.values():
                member.assignment = assignments.get(member.member_id, b"")
            group.move_to(GroupState.STABLE, self._clock.wall_ms())
            self.tell_assignments(group)

        self._shard.write([group_record(group.group_id, group.to_value(assignments))], written)

    def tell_assignments(self, group: ClassicGroup) -> None:
        for member in list(group.members.values()):
            self.respond_to_sync(group, member, ErrorCode.NONE)

    def respond_to_sync(self, group: ClassicGroup, member: Member, code: ErrorCode) -> None:
        reply, member.sync_reply = member.sync_reply, None
        if reply is None:
            return
        group.pending_sync.pop(member.member_id, None)
        if not group.pending_sync:
            self.timers.cancel_sync(group)
        # The member's session timer may have run out while it waited for this response, so start a new session.
        self.timers.restart_session(group, member)
        if code is ErrorCode.NONE:
            reply(
                SyncGroupResponse(
                    protocol_type=group.protocol_type, protocol_name=group.protocol_name, assignment=member.assignment
                )
            )
        else:
            reply(SyncGroupResponse(error_code=code))

    def fail_sync(self, group: ClassicGroup, code: ErrorCode) -> None:
        for member in list(group.members.values()):
            member.assignment = b""
            self.respond_to_sync(group, member, code)

    def _expire_sync(self, group: ClassicGroup, generation: int) -> None:
        group.sync_timer = None
        if group.generation != generation or group.state not in (GroupState.COMPLETING_REBALANCE, GroupState.STABLE):
            return
        late = [group.members[member_id] for member_id in group.pending_sync if member_id in group.members]
        if not late:
            return
        for member in late:
            self.timers.stop_session(member)
            group.remove(member.member_id, is_strict=self._is_strict)
        self._prepare(group, f"{len(late)} members did not sync in time")

    def remove(self, group: ClassicGroup, member: Member, why: str) -> None:
        """Remove a member and rebalance the others."""
        self.drop(group, member)
        if group.state in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            self.prepare_or_complete(group, f"removed member {member.member_id}: {why}")
        else:
            self.complete_join_without(group)

    def drop(self, group: ClassicGroup, member: Member) -> None:
        """Remove a member, and answer its waiting requests."""
        self.timers.stop_session(member)
        self.respond_to_join(group, member, join_error(ErrorCode.UNKNOWN_MEMBER_ID))
        reply, member.sync_reply = member.sync_reply, None
        if reply is not None:
            reply(SyncGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID))
        group.remove(member.member_id, is_strict=self._is_strict)
