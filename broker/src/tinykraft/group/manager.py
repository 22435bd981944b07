"""Runs a node's group coordinator, which routes each request to the partition of `__consumer_offsets` that has its group.

If another node leads that partition, the request fails with NOT_COORDINATOR, and the client looks up its coordinator again. The
package `coordinator` handles loading, writing and leadership. `GroupManager` routes; each partition that this node leads has a
`Coordinator`, whose `Shard` holds its groups and offsets and whose `Journal` appends its records. `Slices` runs generators
(`Steps`) in the background, a few steps per iteration of the event loop. Source: ``GroupCoordinatorService``.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse
from tinykraft_wire.protocol.messages.describe_groups import (
    DescribedGroup,
    DescribedGroupMember,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from tinykraft_wire.protocol.messages.list_groups import ListedGroup, ListGroupsRequest, ListGroupsResponse
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest
from tinykraft_wire.protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchResponseGroup
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from tinykraft_wire.record.records import Record

from tinykraft.clock.grace_period import GracePeriod
from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import FREED_PER_STEP, Slices, Steps, WorkPool, finish
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.journal import NO_PRODUCER, Journal, Producer
from tinykraft.coordinator.ports import CoordinatorLog, Done
from tinykraft.coordinator.runtime import RECORDS_PER_STEP, CoordinatorRuntime
from tinykraft.group.classic_group import ClassicGroup, GroupState, Member, Reply
from tinykraft.group.cleanup import Cleanup, remove_offsets_of
from tinykraft.group.group import Group, GroupType, Surroundings, not_found
from tinykraft.group.membership import Client, Membership
from tinykraft.group.offsets import Offsets, commit_error
from tinykraft.group.rebalance import join_error
from tinykraft.group.shard import Shard
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS

if TYPE_CHECKING:
    from tinykraft.group.consumer.classic_members import ClassicMembers
    from tinykraft.group.consumer.heartbeat import Heartbeats
    from tinykraft.group.consumer.membership import ConsumerMembership
    from tinykraft.group.modern.membership import ModernMembership
    from tinykraft.group.share.membership import ShareMembership
    from tinykraft.group.share.states import SharePersister

CLASSIC = GroupType.CLASSIC.value
GROUP_ID_NOT_FOUND_IN_DESCRIBE_SINCE = 6  # A version of DescribeGroups. Older ones report an unknown group as Dead.
# How many shards remove offsets at a time. If all fifty did, each step of other work (a TLS handshake) would wait for fifty.
CLEANUPS_MAX = 2
DELETED_AT_ONCE_MAX = 500  # A group with up to this many offsets is deleted atomically, in one batch.
DELETED_PER_STEP, LISTED_PER_STEP = 50, 500
# A transaction marker's sender does not know these errors, so it gets NOT_LEADER_OR_FOLLOWER instead, and retries.
NOT_READY = (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)


class Coordinator:
    """The state machine of one partition: its shard, and the components that change it.

    The components for consumer and share groups are imported and created on first use. `image()` returns the newest metadata, and
    `cleanups` runs the removal of offsets for all shards of a node.
    """

    def __init__(
        self,
        journal: Journal,
        clock: Clock,
        randomness: Randomness,
        config: BrokerConfig,
        *,
        slices: Slices | None = None,
        image: Callable[[], MetadataImage] = MetadataImage,
        rebalances: Counter[GroupType] | None = None,
        persister: "Callable[[], SharePersister] | None" = None,
        cleanups: WorkPool | None = None,
    ) -> None:
        self._persister = persister  # Returns the client that stores share groups' states at the share coordinators.
        self.shard = Shard(journal)
        self.membership = Membership(self.shard, clock, randomness, config)
        self.offsets = Offsets(self.shard, self.membership, clock, config, image)
        self.node = Surroundings(
            clock, slices or Slices(clock), randomness, config, image, Counter() if rebalances is None else rebalances
        )
        self.cleanup = Cleanup(self.shard, (cleanups or self.node.slices).add)
        self.deleting: set[str] = set()  # The groups whose offsets are being deleted in the background.

    @cached_property
    def consumers(self) -> "ConsumerMembership":
        from tinykraft.group.consumer.membership import ConsumerMembership  # noqa: PLC0415 - see the class

        return ConsumerMembership(self.shard, self.node, self.membership)

    @cached_property
    def heartbeats(self) -> "Heartbeats":
        from tinykraft.group.consumer.heartbeat import Heartbeats  # noqa: PLC0415 - see the class

        return Heartbeats(self.consumers)

    @cached_property
    def classic_members(self) -> "ClassicMembers":
        from tinykraft.group.consumer.classic_members import ClassicMembers  # noqa: PLC0415 - see the class

        return ClassicMembers(self.consumers, self.membership)

    def for_classic_request(self, group_id: str) -> "Membership | ClassicMembers":
        """Return the handler of JoinGroup, SyncGroup, Heartbeat and LeaveGroup. Consumer groups may have classic members too."""
        group = self.shard.groups.get(group_id)
        is_consumer_group = group is not None and group.type is GroupType.CONSUMER and not group.is_empty
        return self.classic_members if is_consumer_group else self.membership

    @cached_property
    def shares(self) -> "ShareMembership":
        from tinykraft.group.share.membership import ShareMembership  # noqa: PLC0415 - see the class

        assert self._persister is not None, "share groups need a persister"
        return ShareMembership(self.shard, self.node, self._persister)

    def membership_of(self, group: Group) -> "ModernMembership[Any, Any]":
        return self.shares if group.type is GroupType.SHARE else self.consumers

    def replay(self, record: Record, producer_id: int) -> None:
        self.shard.replay(record, producer_id)

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        self.shard.replay_marker(producer_id, committed=committed)

    def on_loaded(self) -> Iterator[None]:
        """Start the sessions of all members, and the removal of offsets whose topics were deleted meanwhile."""
        yield from self.shard.finish_loading()
        for number, group in enumerate(list(self.shard.groups.values()), start=1):
            if isinstance(group, ClassicGroup):
                self.membership.take_over(group, unbalanced=group.was_loaded_unbalanced)
            else:
                self.membership_of(group).on_loaded(group)
            if number % RECORDS_PER_STEP == 0:
                yield
        # This must come last: from then on `forget_topic` reports deletions. Metadata that is still empty proves no deletion.
        if CONSUMER_OFFSETS in (image := self.node.image()).topics:
            self.shard.deleted_topics.add_missed(self.shard.loaded_topics, image)
            self.cleanup.remove_stale()
        self.shard.loaded_topics = {}

    def on_unloaded(self) -> None:
        """Fail the waiting JoinGroup and SyncGroup requests, so that their members look for the next coordinator."""
        rebalance = self.membership.rebalance
        for group in [group for group in self.shard.groups.values() if isinstance(group, ClassicGroup) and group.members]:
            for member in list(group.members.values()):
                rebalance.respond_to_join(group, member, join_error(ErrorCode.NOT_COORDINATOR, member.member_id))
                rebalance.respond_to_sync(group, member, ErrorCode.NOT_COORDINATOR)
        if self.shard.stored_items > FREED_PER_STEP:
            self.node.slices.add(self.shard.release())


class GroupManager:
    def __init__(
        self,
        clock: Clock,
        slices: Slices,
        randomness: Randomness,
        config: BrokerConfig,
        offsets_log: CoordinatorLog,
        *,
        image: Callable[[], MetadataImage] = MetadataImage,
        persister: "Callable[[], SharePersister] | None" = None,
    ) -> None:
        self._clock = clock
        self._grace_period = GracePeriod(clock)
        self._slices = slices
        self._config = config
        cleanups = WorkPool(slices, CLEANUPS_MAX)
        self.rebalances: Counter[GroupType] = Counter()
        self.runtime = CoordinatorRuntime(
            offsets_log,
            slices,
            lambda journal: Coordinator(
                journal,
                clock,
                randomness,
                config,
                slices=slices,
                image=image,
                rebalances=self.rebalances,
                persister=persister,
                cleanups=cleanups,
            ),
        )
        self._timer: Timer | None = None

    def start(self) -> None:
        self._schedule_expiry()

    def on_elected(self, partition: int) -> None:
        self.runtime.on_elected(partition, self.runtime.topic.leader_epoch(partition))

    def on_resigned(self, partition: int) -> None:
        self.runtime.on_resigned(partition)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self.runtime.close()

    def _schedule_expiry(self) -> None:
        interval = self._config.value("offsets.retention.check.interval.ms")
        self._timer = self._clock.call_at(self._clock.monotonic_ms() + interval, self._expire)

    def _expire(self) -> None:
        """Start the periodic removal of expired offsets and groups in every shard."""
        if not self._grace_period.applies(self._config.value("offsets.retention.check.interval.ms")):
            for coordinator in self.runtime.machines.values():
                coordinator.cleanup.expire(coordinator.offsets.expire_in_steps())
        self._schedule_expiry()

    def forget_topic(self, topic: str, *others: str) -> None:
        """Hide the offsets of deleted topics at once, and remove them in the background."""
        for coordinator in self.runtime.machines.values():
            coordinator.shard.deleted_topics.add((topic, *others))
            coordinator.cleanup.remove_stale()

    def ensure_topic(self) -> None:
        self.runtime.topic.ensure_topic()

    def leader_of(self, group_id: str) -> int:
        return self.runtime.leader_of(group_id)

    def _find(self, group_id: str, *, empty_allowed: bool = False) -> Coordinator:
        if not group_id and not empty_allowed:
            raise KafkaError(ErrorCode.INVALID_GROUP_ID)
        coordinator = self.runtime.find(group_id)
        if group_id in coordinator.deleting:
            # Clients retry after this error. They must not read or add to offsets that are half deleted.
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return coordinator

    def _members(self, group_id: str) -> "Membership | ClassicMembers":
        return self._find(group_id).for_classic_request(group_id)

    def join_group(self, request: JoinGroupRequest, version: int, client: Client, reply: Reply) -> None:
        try:
            self._members(request.group_id).join(request, version, client, reply)
        except KafkaError as error:
            reply(join_error(error.code, request.member_id))

    def sync_group(self, request: SyncGroupRequest, reply: Reply) -> None:
        try:
            self._members(request.group_id).sync(request, reply)
        except KafkaError as error:
            reply(SyncGroupResponse(error_code=error.code))

    def heartbeat(self, request: HeartbeatRequest, reply: Reply) -> None:
        try:
            self._members(request.group_id).heartbeat(request, reply)
        except KafkaError as error:
            reply(HeartbeatResponse(error_code=error.code))

    def leave_group(self, request: LeaveGroupRequest, version: int, reply: Reply) -> None:
        try:
            self._members(request.group_id).leave(request, version, reply)
        except KafkaError as error:
            reply(LeaveGroupResponse(error_code=error.code))

    def offset_commit(self, request: OffsetCommitRequest, version: int, reply: Reply, producer: Producer = NO_PRODUCER) -> None:
        try:
            self._find(request.group_id, empty_allowed=True).offsets.commit(request, version, reply, producer)
        except KafkaError as error:
            reply(commit_error(request, error.code))

    def offset_fetch(self, request: OffsetFetchRequestGroup) -> OffsetFetchResponseGroup:
        try:
            return self._find(request.group_id, empty_allowed=True).offsets.fetch(request)
        except KafkaError as error:
            return OffsetFetchResponseGroup(group_id=request.group_id, error_code=error.code)

    def offset_fetch_stable(self, request: OffsetFetchRequestGroup, reply: Reply) -> None:
        try:
            self._find(request.group_id, empty_allowed=True).offsets.fetch_stable(request, reply)
        except KafkaError as error:
            reply(OffsetFetchResponseGroup(group_id=request.group_id, error_code=error.code))

    def complete_transaction(
        self, partition: int, producer_id: int, *, committed: bool, append: Callable[[], object], done: Done
    ) -> None:
        """End a transaction in a partition of `__consumer_offsets`. `append` appends its marker, or raises KafkaError."""

        def written(code: ErrorCode) -> None:
            done(ErrorCode.NOT_LEADER_OR_FOLLOWER if code in NOT_READY else code)

        try:
            journal = self.runtime.machine_at(partition).shard.journal
        except KafkaError as error:
            written(error.code)
            return
        journal.write_marker(producer_id, append, written, committed=committed)

    def offset_delete(self, request: OffsetDeleteRequest, reply: Reply) -> None:
        try:
            self._find(request.group_id).offsets.delete(request, reply)
        except KafkaError as error:
            reply(OffsetDeleteResponse(error_code=error.code))

    def list_groups(self, request: ListGroupsRequest) -> ListGroupsResponse:
        """All groups that this node coordinates, or COORDINATOR_LOAD_IN_PROGRESS while it does not know all of them."""
        return finish(self.list_groups_in_steps(request))

    def list_groups_in_steps(
        self, request: ListGroupsRequest, is_visible: Callable[[str], bool] = lambda group_id: True
    ) -> Steps[ListGroupsResponse]:
        if self.runtime.is_loading:
            return ListGroupsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        states = {state.strip().lower() for state in request.states_filter}
        types = {kind.strip().lower() for kind in request.types_filter}
        found: list[ListedGroup] = []
        groups = [
            group for _, coordinator in sorted(self.runtime.machines.items()) for group in coordinator.shard.groups.values()
        ]
        for number, group in enumerate(groups, start=1):
            matches = (not states or group.state.value.lower() in states) and (not types or group.type in types)
            if matches and group.state is not GroupState.DEAD and is_visible(group.group_id):
                found.append(_listed(group))
            if number % LISTED_PER_STEP == 0:
                yield
        return ListGroupsResponse(groups=found)

    def describe_groups(self, request: DescribeGroupsRequest, version: int) -> DescribeGroupsResponse:
        return DescribeGroupsResponse(groups=[self._describe(group_id, version) for group_id in request.groups])

    def _describe(self, group_id: str, version: int) -> DescribedGroup:
        try:
            group = self._find(group_id, empty_allowed=True).shard.groups.get(group_id)
        except KafkaError as error:
            return DescribedGroup(group_id=group_id, error_code=error.code)
        if not isinstance(group, ClassicGroup):
            described = DescribedGroup(group_id=group_id, group_state=GroupState.DEAD.value)
            if version >= GROUP_ID_NOT_FOUND_IN_DESCRIBE_SINCE:
                described.error_code = ErrorCode.GROUP_ID_NOT_FOUND
                described.error_message = not_found(group_id, None if group is None else GroupType.CLASSIC).message
            return described
        stable = group.state is GroupState.STABLE
        return DescribedGroup(
            group_id=group_id,
            group_state=group.state.value,
            protocol_type=group.protocol_type or "",
            protocol_data=(group.protocol_name or "") if stable else "",
            members=[_described(group, member, with_metadata=stable) for member in group.members.values()],
        )

    def delete_groups(self, request: DeleteGroupsRequest, reply: Reply) -> None:
        """Delete empty groups with their offsets, and reply when all have a result."""
        results: dict[str, ErrorCode | None] = dict.fromkeys(request.groups_names)
        undecided = len(results)

        def decided(group_id: str, code: ErrorCode) -> None:
            nonlocal undecided
            results[group_id] = code
            undecided -= 1
            if not undecided:
                reply(_deleted(results))

        def delete_all() -> Iterator[None]:
            deleted = 0
            for group_id in list(results):
                if deleted >= DELETED_PER_STEP:
                    deleted = 0
                    yield
                deleted += 1 + (yield from self._delete(group_id, partial(decided, group_id)))

        if results:
            self._slices.add(delete_all())
        else:
            reply(DeleteGroupsResponse())

    def _delete(self, group_id: str, done: Done) -> Steps[int]:
        """Delete one group. Return how many tombstones the last step wrote."""
        try:
            coordinator = self._find(group_id, empty_allowed=True)
            group = coordinator.shard.groups.get(group_id)
            if group is None:
                raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND)
            if not group.is_empty:
                raise KafkaError(ErrorCode.NON_EMPTY_GROUP)
        except KafkaError as error:
            done(error.code)
            return 0
        shard = coordinator.shard
        if len(shard.offsets.get(group_id, ())) + len(shard.pending.of(group_id)) > DELETED_AT_ONCE_MAX:
            coordinator.deleting.add(group_id)
            code = yield from remove_offsets_of(shard, group_id)
            coordinator.deleting.remove(group_id)
            if code is not ErrorCode.NONE:
                done(code)
                return 0
            if shard.groups.get(group_id) is not group or not group.is_empty:
                # It has expired meanwhile; or a member has joined, as it could have done right after the deletion.
                shard.journal.when_committed(done)
                return 0
        tombstones = coordinator.offsets.tombstones(group_id)
        if isinstance(group, ClassicGroup):
            coordinator.membership.rebalance.timers.stop_all(group)
            shard.journal.write(tombstones, done)
        else:
            coordinator.membership_of(group).delete(group, tombstones, done)
        return len(tombstones)


def _listed(group: Group) -> ListedGroup:
    return ListedGroup(
        group_id=group.group_id,
        protocol_type=group.protocol_type or "",
        group_state=group.state.value,
        group_type=group.type.value,
    )


def _described(group: ClassicGroup, member: Member, *, with_metadata: bool) -> DescribedGroupMember:
    return DescribedGroupMember(
        member_id=member.member_id,
        group_instance_id=member.instance_id,
        client_id=member.client_id,
        client_host=member.client_host,
        member_metadata=member.metadata(group.protocol_name) if with_metadata else b"",
        member_assignment=member.assignment,
    )


def _deleted(results: dict[str, ErrorCode | None]) -> DeleteGroupsResponse:
    return DeleteGroupsResponse(
        results=[DeletableGroupResult(group_id=name, error_code=code or ErrorCode.NONE) for name, code in results.items()]
    )
