"""Implements the commands of the group scenario files (`testdata/*.txt`, run by `scenarios.py`) on one simulated coordinator.

Every response becomes a line of output, in the order of arrival: `m1: join generation=1 …`. Responses that arrive while time
passes also show the delay. Commands take `group=`, which defaults to `g`. Members have short names and keep the id they were
given, so `join m1` after MEMBER_ID_REQUIRED is the second step of KIP-394; `id=new` discards the id.
"""

from collections.abc import Iterator

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft.group.classic_group import ClassicGroup, GroupState
from tinykraft.group.manager import GroupManager
from tinykraft.group.membership import Client
from tinykraft.group.records import OffsetRecord, decode
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
)
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponseGroup,
)
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse

from ..coordinator.memory_log import MemoryLog
from ..scenarios import Command

SETTINGS = {"node.id": "1", "process.roles": "broker,controller"}
JOIN_VERSION, LEAVE_VERSION, COMMIT_VERSION, DESCRIBE_VERSION = 9, 5, 9, 6
SESSION_MS, REBALANCE_MS = 10_000, 60_000


def subscription(topics: list[str]) -> bytes:
    """Encode the subscription metadata that a consumer sends in JoinGroup."""
    from tinykraft_wire.protocol import codec

    return b"\0\0" + b"".join(codec.encode(ConsumerProtocolSubscription(topics=topics), 0))


def names(text: str) -> list[str]:
    return [part for part in text.split(",") if part]


class GroupStage:
    """Runs the commands of group scenarios against one coordinator on a virtual clock."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        self._node = NodeClock(self.clock)
        self._settings = dict(SETTINGS)
        # By group and name.
        self._ids: dict[tuple[str, str], str] = {}
        self._incarnations = 0
        self._trace: list[str] = []
        self._since_ms = 0
        self._start()

    def _start(self) -> None:
        self._node = NodeClock(self.clock)
        self._incarnations += 1
        self.manager = GroupManager(
            self._node, Slices(self._node), Randomness(self._incarnations), BrokerConfig(self._settings), self.log
        )
        self.manager.start()
        for partition in self.log.partitions:
            self.manager.runtime.on_elected(partition, self._incarnations)

    # Member names and output.

    def _known(self, command: Command, member: str) -> str:
        """Return the member id for a short name; an unknown name is used as the id."""
        return self._ids.get((command.options.get("group", "g"), member), "" if member == "nobody" else member)

    def _name(self, member_id: str | None) -> str:
        if not member_id:
            return "nobody"
        return next((name for (_, name), known in reversed(self._ids.items()) if known == member_id), "a stranger")

    def _emit(self, line: str) -> None:
        passed = self.clock.now_ms - self._since_ms
        self._trace.append(f"after {passed / 1000:g}s: {line}" if passed else line)

    def _take_trace(self) -> list[str]:
        self._check_timers()
        trace, self._trace = self._trace, []
        return trace

    def _check_timers(self) -> None:
        """The timers that run are exactly those that a present group, phase or member has, so none is left behind."""
        for coordinator in self.manager.runtime.machines.values():
            known = set()
            for group in coordinator.shard.groups.values():
                known |= {*group.pending_members.values(), *(member.session_timer for member in group.members.values())}
                known |= {group.join_timer, group.sync_timer}
                assert (group.join_timer is not None) == (group.state is GroupState.PREPARING_REBALANCE)
                assert group.pending_sync.keys() <= group.members.keys()
                assert all(member.session_timer or member.is_waiting for member in group.members.values())
            assert set(coordinator.shard.journal._timers) == known - {None}

    # Commands: members.

    def do_settings(self, command: Command) -> None:
        """`settings group.max.size=2`: stop and start again with other settings."""
        self._settings |= command.options
        self.manager.close()
        self._node.crash()
        self._start()

    def do_join(self, command: Command) -> list[str]:
        name, options = command.word(0), command.options
        group_id = options.get("group", "g")
        if options.get("id") == "new":
            self._ids.pop((group_id, name), None)
        metadata = subscription(names(options.get("topics", "t")))
        request = JoinGroupRequest(
            group_id=group_id,
            session_timeout_ms=command.milliseconds("session", SESSION_MS),
            rebalance_timeout_ms=-1 if options.get("rebalance") == "none" else command.milliseconds("rebalance", REBALANCE_MS),
            member_id=self._ids.get((group_id, name), options.get("id", "").replace("new", "")),
            group_instance_id=options.get("instance"),
            protocol_type=options.get("type", "consumer"),
            protocols=[
                JoinGroupRequestProtocol(name=protocol, metadata=metadata)
                for protocol in names(options.get("protocols", "range"))
            ],
        )
        client = Client(options.get("client", name), "/127.0.0.1")
        before = self._member_ids(group_id)
        version = command.number("version", JOIN_VERSION)
        self.manager.join_group(request, version, client, lambda response: self._joined(group_id, name, response))
        for member_id in self._member_ids(group_id) - before:
            self._ids.setdefault((group_id, name), member_id)
        return self._take_trace()

    def _joined(self, group_id: str, name: str, response: JoinGroupResponse) -> None:
        code = ErrorCode(response.error_code)
        if code in (ErrorCode.MEMBER_ID_REQUIRED, ErrorCode.NONE):
            self._ids[group_id, name] = response.member_id
        if code is not ErrorCode.NONE:
            self._emit(f"{name}: join {code.name}")
            return
        line = f"{name}: join generation={response.generation_id} {response.protocol_type}/{response.protocol_name}"
        line += f" leader={self._name(response.leader)}"
        if response.members:
            line += " members=" + ",".join(
                self._name(member.member_id) + (f"({member.group_instance_id})" if member.group_instance_id else "")
                for member in response.members
            )
        self._emit(line + (" skip-assignment" if response.skip_assignment else ""))

    def do_sync(self, command: Command) -> list[str]:
        """`sync m1 assign=m1:a,m2:b`; `protocol=`, `type=` and `generation=` only where they are tested."""
        name, options = command.word(0), command.options
        shares = [part.split(":") for part in names(options.get("assign", ""))]
        request = SyncGroupRequest(
            group_id=options.get("group", "g"),
            generation_id=command.number("generation", self._generation(options.get("group", "g"))),
            member_id=self._known(command, name),
            group_instance_id=options.get("instance"),
            protocol_type=options.get("type"),
            protocol_name=options.get("protocol"),
            assignments=[
                SyncGroupRequestAssignment(member_id=self._known(command, member), assignment=what.encode())
                for member, what in shares
            ],
        )

        def synced(response: SyncGroupResponse) -> None:
            code = ErrorCode(response.error_code)
            given = bytes(response.assignment).decode() or "nothing"
            self._emit(f"{name}: sync {code.name}" if code else f"{name}: sync {given}")

        self.manager.sync_group(request, synced)
        return self._take_trace()

    def do_heartbeat(self, command: Command) -> list[str]:
        name, options = command.word(0), command.options
        request = HeartbeatRequest(
            group_id=options.get("group", "g"),
            generation_id=command.number("generation", self._generation(options.get("group", "g"))),
            member_id=self._known(command, name),
            group_instance_id=options.get("instance"),
        )

        def on_response(response: HeartbeatResponse) -> None:
            self._emit(f"{name}: heartbeat {ErrorCode(response.error_code).name}")

        self.manager.heartbeat(request, on_response)
        return self._take_trace()

    def do_leave(self, command: Command) -> list[str]:
        """`leave m1 m2`, or by an administrator: `leave instance=i1`."""
        version, instance = command.number("version", LEAVE_VERSION), command.options.get("instance")
        members = [
            MemberIdentity(member_id=self._known(command, name), group_instance_id=instance)
            for name in command.words or ["nobody"]
        ]
        request = LeaveGroupRequest(group_id=command.options.get("group", "g"), members=members)
        if version < 3:
            request = LeaveGroupRequest(group_id=request.group_id, member_id=members[0].member_id)

        def left(response: LeaveGroupResponse) -> None:
            self._emit(f"leave: {ErrorCode(response.error_code).name}")
            for member in response.members:
                who = self._name(member.member_id) if member.member_id else f"instance {member.group_instance_id}"
                self._emit(f"  {who}: {ErrorCode(member.error_code).name}")

        self.manager.leave_group(request, version, left)
        return self._take_trace()

    # Commands: offsets.

    def do_commit(self, command: Command) -> list[str]:
        """`commit m1 offset=5 topic=t partition=0 metadata-length=10`; without a member it is a simple consumer's.

        With `producer=7` it is part of that producer's transaction.
        """
        name, options = command.word(0, "nobody"), command.options
        generation = -1 if name == "nobody" else self._generation(options.get("group", "g"))
        item = OffsetCommitRequestPartition(
            partition_index=command.number("partition"),
            committed_offset=command.number("offset"),
            committed_metadata=options.get("metadata", "") + "x" * command.number("metadata-length"),
        )
        request = OffsetCommitRequest(
            group_id=options.get("group", "g"),
            generation_id_or_member_epoch=command.number("generation", generation),
            member_id=self._known(command, name),
            group_instance_id=options.get("instance"),
            retention_time_ms=command.milliseconds("retention", -1),
            topics=[OffsetCommitRequestTopic(name=options.get("topic", "t"), partitions=[item])],
        )

        def committed(response: OffsetCommitResponse) -> None:
            code = ErrorCode(response.topics[0].partitions[0].error_code)
            self._emit(f"commit: {code.name}")

        producer = Producer(command.number("producer"), 0) if "producer" in options else NO_PRODUCER
        self.manager.offset_commit(request, command.number("version", COMMIT_VERSION), committed, producer)
        return self._take_trace()

    def do_marker(self, command: Command) -> list[str]:
        """`marker commit producer=7`, `marker abort producer=7`"""
        producer_id, committed = command.number("producer"), command.word(0) == "commit"
        self.manager.complete_transaction(
            0,
            producer_id,
            committed=committed,
            append=lambda: self.log.add_marker(producer_id, committed=committed),
            done=lambda code: self._emit(f"marker: {code.name}"),
        )
        return self._take_trace()

    def do_stable(self, command: Command) -> list[str]:
        """OffsetFetch with `require_stable`: of `t-0` and `t-1`, or `stable all`."""

        def fetched(found: OffsetFetchResponseGroup) -> None:
            shown = [
                f"{t.name}-{p.partition_index}={ErrorCode(p.error_code).name if p.error_code else p.committed_offset}"
                for t in found.topics
                for p in t.partitions
            ]
            self._emit(f"stable: {ErrorCode(found.error_code).name if found.error_code else ' '.join(shown) or 'none'}")

        topics = None if command.flag("all") else [OffsetFetchRequestTopics(name="t", partition_indexes=[0, 1])]
        self.manager.offset_fetch_stable(OffsetFetchRequestGroup(group_id="g", topics=topics), fetched)
        return self._take_trace()

    def do_offsets(self, command: Command) -> list[str]:
        """All offsets of a group."""
        found = self.manager.offset_fetch(OffsetFetchRequestGroup(group_id=command.word(0, "g"), topics=None))
        if found.error_code:
            return [ErrorCode(found.error_code).name]
        lines = [
            f"{t.name}-{p.partition_index}: {p.committed_offset} {p.metadata}".rstrip()
            for t in found.topics
            for p in t.partitions
        ]
        return lines or ["no offsets"]

    def do_delete_offsets(self, command: Command) -> list[str]:
        """`delete-offsets topic=t partition=0`"""
        item = OffsetDeleteRequestPartition(partition_index=command.number("partition"))
        topic = OffsetDeleteRequestTopic(name=command.options.get("topic", "t"), partitions=[item])
        request = OffsetDeleteRequest(group_id=command.options.get("group", "g"), topics=[topic])

        def deleted(response: OffsetDeleteResponse) -> None:
            self._emit(f"delete-offsets: {ErrorCode(response.error_code).name}")
            for topic_result in response.topics:
                for part in topic_result.partitions:
                    self._emit(f"  {topic_result.name}-{part.partition_index}: {ErrorCode(part.error_code).name}")

        self.manager.offset_delete(request, deleted)
        return self._take_trace()

    def do_delete_topic(self, command: Command) -> None:
        self.manager.forget_topic(command.word(0))

    # Commands: administration.

    def do_list(self, command: Command) -> list[str]:
        """`list states=stable,empty types=classic`"""
        options = command.options
        request = ListGroupsRequest(states_filter=names(options.get("states", "")), types_filter=names(options.get("types", "")))
        found = self.manager.list_groups(request).groups
        lines = [f"{group.group_id}: {group.protocol_type or 'simple'} {group.group_state} {group.group_type}" for group in found]
        return sorted(lines) or ["no groups"]

    def do_describe(self, command: Command) -> Iterator[str]:
        request = DescribeGroupsRequest(groups=[command.word(0, "g")])
        group = self.manager.describe_groups(request, command.number("version", DESCRIBE_VERSION)).groups[0]
        code = ErrorCode(group.error_code)
        yield f"{group.group_id}: {group.group_state} {group.protocol_type}/{group.protocol_data}" + (
            f" {code.name}" if code else ""
        )
        for member in group.members:
            instance = f" instance={member.group_instance_id}" if member.group_instance_id else ""
            assigned = bytes(member.member_assignment).decode()
            yield (
                f"  {self._name(member.member_id)}{instance} client={member.client_id}{member.client_host}"
                f" metadata={len(member.member_metadata)}B assignment={assigned or 'nothing'}"
            )

    def do_delete_group(self, command: Command) -> list[str]:
        def deleted(response: object) -> None:
            for result in response.results:  # type: ignore[attr-defined]
                self._emit(f"{result.group_id or 'unnamed'}: {ErrorCode(result.error_code).name}")

        self.manager.delete_groups(DeleteGroupsRequest(groups_names=list(command.words) or [""]), deleted)
        return self._take_trace()

    # Commands: time, disk, leadership.

    def do_tick(self, command: Command) -> list[str]:
        self._since_ms = self.clock.now_ms
        self.clock.run_until(self.clock.now_ms + command.milliseconds(0))
        trace = self._take_trace()
        self._since_ms = self.clock.now_ms
        return trace

    def do_crash(self, command: Command) -> None:
        """The process dies and is started again: what is not in the log is gone."""
        self._node.crash()
        self._start()

    def do_resign(self, command: Command) -> list[str]:
        self.manager.runtime.on_resigned(0)
        return self._take_trace()

    def do_elect(self, command: Command) -> None:
        self.manager.runtime.on_elected(0, self._incarnations)

    def do_refuse(self, command: Command) -> None:
        """The next append fails with this code."""
        self.log.refuse = ErrorCode[command.word(0)]

    def do_hold(self, command: Command) -> None:
        """Write appends, but do not report them as committed before `release`."""
        self.log.hold = True

    def do_release(self, command: Command) -> list[str]:
        self.log.release(ErrorCode[command.word(0, "NONE")])
        return self._take_trace()

    def do_log(self, command: Command) -> Iterator[str]:
        """The records, or how many there are: `log count`."""
        records = [record for batch in self.log.batches for record in batch]
        if command.flag("count"):
            yield f"{len(records)} records"
            return
        for key, value in records:
            record = decode(key, value)
            assert record is not None
            if isinstance(record, OffsetRecord):
                what = "tombstone" if record.value is None else str(record.value.offset)
                yield f"offset {record.group} {record.topic}-{record.partition}: {what}"
            else:
                shown = record.value
                what = "tombstone" if shown is None else f"generation={shown.generation} members={len(shown.members)}"
                yield f"group {record.group}: {what}"

    # What is in memory.

    def _group(self, group_id: str) -> ClassicGroup | None:
        coordinator = self.manager.runtime.machines.get(0)
        return coordinator.shard.group(group_id) if coordinator is not None else None

    def _member_ids(self, group_id: str) -> set[str]:
        group = self._group(group_id)
        return set(group.members) if group is not None else set()

    def _generation(self, group_id: str) -> int:
        group = self._group(group_id)
        return group.generation if group is not None else 0

    def do_state(self, command: Command) -> str:
        group = self._group(command.word(0, "g"))
        if group is None:
            return "no group"
        line = f"{group.state} generation={group.generation} protocol={group.protocol_name} leader={self._name(group.leader_id)}"
        members = [self._name(member) + (f"({m.instance_id})" if m.instance_id else "") for member, m in group.members.items()]
        line += f" members={','.join(members) or 'none'}"
        if group.pending_members:
            line += f" pending={','.join(self._name(member) for member in group.pending_members)}"
        return line
