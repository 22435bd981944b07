"""A simulated Kafka consumer with the classic group protocol: it joins, reads its partitions, commits offsets, and rejoins.

It reports every response to the oracle, which checks it. The methods are generators that yield the steps they wait for (see
`script`). Like Kafka's clients, it reads and commits over separate connections, reads from the leaders, and finds a coordinator
that has moved without rejoining. Partitions without a committed offset are read from the start. `routes.doubt` marks a cached
leader as stale. `doing` and `note` only describe the client in the run's trace and reports.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft_wire.client.consumer_protocol import (
    PROTOCOL_TYPE,
    RANGE,
    assign_range,
    decode_assignment,
    decode_subscription,
    encode_assignment,
    encode_subscription,
)
from tinykraft_wire.client.retriable import RETRIABLE, STALE_METADATA, error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest
from tinykraft_wire.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from tinykraft_wire.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from tinykraft_wire.record.batch import check_crc, iter_batches
from tinykraft_wire.record.records import Record, iter_records

from simulation.oracle import InvariantBroken, Oracle
from simulation.routes import NO_EPOCH, Leader
from simulation.script import RETRY_MS, CheckedClient, Script, all_of
from simulation.world import Simulation


class Timeouts(NamedTuple):
    """A consumer's timeouts and intervals, in milliseconds."""

    session_ms: int
    rebalance_ms: int
    heartbeat_ms: int
    fetch_wait_ms: int


ALONE = Timeouts(6_000, 5_000, 1_500, 300)  # With a single broker (`is_alone`).
IN_CLUSTER = Timeouts(3_000, 3_000, 1_000, 500)
EPOCHS_SINCE = 9  # From this version on, Fetch carries the expected leader epoch.
NAMED_UNTIL = 9  # OffsetCommit and OffsetFetch name topics up to this version.
# Errors after which a member joins again.
REJOIN = frozenset(
    {
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.REBALANCE_IN_PROGRESS,
        ErrorCode.MEMBER_ID_REQUIRED,
        ErrorCode.GROUP_ID_NOT_FOUND,
        ErrorCode.FENCED_INSTANCE_ID,
    }
)


class Rejoin(Exception):
    """Raised when the member's generation has ended, so that it must join the group again."""


class Consumer(CheckedClient):
    """A member of a classic consumer group. `topics` maps each topic's name to its id and partition count."""

    def __init__(
        self,
        simulation: Simulation,
        oracle: Oracle,
        name: str,
        brokers: str | Sequence[str],
        *,
        group: str,
        topics: dict[str, tuple[UUID, int]],
    ) -> None:
        super().__init__(simulation, oracle, name, brokers)
        self.group = group
        self.topics = topics
        self.timeouts = ALONE if self.is_alone else IN_CLUSTER
        self.coordinator: str | None = self.host if self.is_alone else None
        self.version_max = self.rng.choice((None, 12, 11, 5))  # The Fetch version. None is the newest, with topic ids.
        self.leaving = False
        self.left = False
        self.member_id = ""
        self.generation = -1
        self.positions: dict[tuple[str, int], int] = {}  # The next offset to read, by topic and partition.
        self._uncommitted: set[tuple[str, int]] = set()
        self._last_heartbeat_ms = 0
        self.spawn(self._run())

    def _run(self) -> Script:
        while not self.leaving:
            try:
                yield from self._join()
                yield from self._consume()
            except Rejoin as why:
                self.note(f"joins again: {why}")
                self._uncommitted.clear()
                yield self.sleep(*RETRY_MS)
        yield from self._leave()

    def _ask(self, what: str, request: Request, *, version_max: int | None = None) -> Script:
        """Send a request to the group's coordinator; returns the response, or None when it failed."""
        self.doing = what
        if self.coordinator is None:
            self.coordinator = yield from self.coordinator_of(self.group)
        outcome = None
        if self.coordinator is not None:
            outcome = yield self.send_request(request, version_max=version_max, host=self.coordinator)
        self.doing = "nothing"
        if outcome is not None and not isinstance(outcome, Exception):
            return outcome
        self._lose_coordinator()
        return None

    def _lose_coordinator(self) -> None:
        if not self.is_alone:
            self.coordinator = None

    def _check(self, code: int, what: str, *, passing: bool = False) -> bool:
        """Return True on success, or raise Rejoin. With `passing`, a retriable error in a cluster returns False instead."""
        error = error_of(code)
        if error is ErrorCode.NONE:
            return True
        if error is ErrorCode.UNKNOWN_MEMBER_ID:
            self.member_id = ""
        if error in RETRIABLE:
            self._lose_coordinator()
            if passing and not self.is_alone:
                self.note(f"{what}: {error.name}")
                return False
        if error in REJOIN | RETRIABLE:
            raise Rejoin(f"{what}: {error.name}")
        raise InvariantBroken(f"{self.name}: {what} ended in {error.name}")

    def _join(self) -> Script:
        lookup = FindCoordinatorRequest(key_type=0, coordinator_keys=[self.group])  # Type 0 is a group.
        lookup_response, _ = yield from self.retried("the coordinator", lambda: lookup, lambda r: r.coordinators[0].error_code)
        self.coordinator = lookup_response.coordinators[0].host
        request = JoinGroupRequest(
            group_id=self.group,
            session_timeout_ms=self.timeouts.session_ms,
            rebalance_timeout_ms=self.timeouts.rebalance_ms,
            member_id=self.member_id,
            protocol_type=PROTOCOL_TYPE,
            protocols=[JoinGroupRequestProtocol(name=RANGE, metadata=encode_subscription(self.topics))],
        )
        joined = yield from self._ask("to join", request)
        if joined is None:
            raise Rejoin("no answer to JoinGroup")
        if joined.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.member_id = joined.member_id
        self._check(joined.error_code, "JoinGroup")
        self.member_id, self.generation = joined.member_id, joined.generation_id
        sync = SyncGroupRequest(
            group_id=self.group,
            generation_id=self.generation,
            member_id=self.member_id,
            protocol_type=PROTOCOL_TYPE,
            protocol_name=RANGE,
            assignments=self._assign(joined) if joined.leader == self.member_id else [],
        )
        synced = yield from self._ask("its part", sync)
        if synced is None:
            raise Rejoin("no answer to SyncGroup")
        self._check(synced.error_code, "SyncGroup")
        self._last_heartbeat_ms = self.simulation.clock.now_ms
        assigned = decode_assignment(bytes(synced.assignment))
        self.note(f"generation {self.generation}: {', '.join(f'{t}-{p}' for t, p in assigned)}")
        yield from self._find_positions(assigned)

    def _assign(self, joined: Any) -> list[SyncGroupRequestAssignment]:
        subscriptions = {m.member_id: decode_subscription(bytes(m.metadata)).topics for m in joined.members}
        counts = {topic: count for topic, (_, count) in self.topics.items()}
        return [
            SyncGroupRequestAssignment(member_id=member, assignment=encode_assignment(partitions))
            for member, partitions in assign_range(subscriptions, counts).items()
        ]

    def _find_positions(self, assigned: list[tuple[str, int]]) -> Script:
        """Continue from the group's committed offsets."""
        self.positions = {}
        indexes_by_topic: dict[str, list[int]] = {}
        for topic, index in assigned:
            indexes_by_topic.setdefault(topic, []).append(index)
        topics = [OffsetFetchRequestTopics(name=name, partition_indexes=indexes) for name, indexes in indexes_by_topic.items()]
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=self.group, topics=topics)])
        last_commits = {key: self.oracle.settled(self.group, *key) for key in assigned}  # Last acknowledged commits.
        host = self.coordinator or ""
        epoch = self.oracle.asks(host, self.group)  # The coordinator's epoch at the time of the request.
        response = yield from self._ask("committed offsets", request, version_max=NAMED_UNTIL)
        if response is None:
            raise Rejoin("no answer to OffsetFetch")
        self._check(response.groups[0].error_code, "OffsetFetch")
        for topic in response.groups[0].topics:
            for entry in topic.partitions:
                self._check(entry.error_code, "OffsetFetch")
                key = (topic.name, entry.partition_index)
                self.oracle.committed(self.group, *key, entry.committed_offset, since=last_commits[key], host=host, asked=epoch)
                self.positions[key] = max(entry.committed_offset, 0)  # -1 means that nothing was committed.

    def _consume(self) -> Script:
        while not self.leaving:
            if self.positions:
                yield from self._fetch()
            else:
                yield self.sleep(self.timeouts.fetch_wait_ms)
            if self._uncommitted and self.rng.randrange(3) == 0:
                yield from self._commit()
            if self.simulation.clock.now_ms - self._last_heartbeat_ms >= self.timeouts.heartbeat_ms:
                yield from self._send_heartbeat()
        if self._uncommitted:
            yield from self._commit()

    def _fetch(self) -> Script:
        """Fetch from all leaders at the same time, from each the partitions that it leads."""
        leaders_by_host: dict[str, dict[tuple[str, int], Leader]] = {}
        for name, index in self.positions:
            leader = yield from self.leader_of(self.topics[name][0], index)
            if leader is not None:
                leaders_by_host.setdefault(leader.host, {})[name, index] = leader
        if not leaders_by_host:
            yield self.sleep(*RETRY_MS)
            return
        self.doing = "records"
        floors = {  # The high watermarks seen so far. The responses must not show lower ones.
            key: self.oracle.high_watermark(self.topics[key[0]][0], key[1], self._request_epoch(leader))
            for leaders in leaders_by_host.values()
            for key, leader in leaders.items()
        }
        steps = [
            self.send_request(self._request(leaders), version_max=self.version_max, host=host, purpose="reading")
            for host, leaders in leaders_by_host.items()
        ]
        responses = yield all_of(steps)
        self.doing = "nothing"
        for response, leaders in zip(responses, leaders_by_host.values(), strict=True):
            if not isinstance(response, FetchResponse):
                for name, index in leaders:
                    self.routes.doubt(self.topics[name][0], index)
                yield self.sleep(*RETRY_MS)
                continue
            names = {topic_id: name for name, (topic_id, _) in self.topics.items()}
            for topic in response.responses:
                name = names[topic.topic_id] if self.version_max is None else topic.topic
                for data in topic.partitions:
                    self._handle_partition(name, data, floors[name, data.partition_index], leaders[name, data.partition_index])

    def _request(self, leaders: dict[tuple[str, int], Leader]) -> FetchRequest:
        topics: dict[str, FetchTopic] = {}
        for (name, index), leader in leaders.items():
            topic = topics.get(name)
            if topic is None:
                by_id = self.version_max is None
                topic = topics[name] = FetchTopic(topic_id=self.topics[name][0]) if by_id else FetchTopic(topic=name)
            data = FetchPartition(
                partition=index, fetch_offset=self.positions[name, index], partition_max_bytes=self.rng.choice((500, 1 << 20))
            )
            data.current_leader_epoch = self._request_epoch(leader)
            topic.partitions.append(data)
        return FetchRequest(max_wait_ms=self.timeouts.fetch_wait_ms, min_bytes=1, max_bytes=1 << 20, topics=list(topics.values()))

    def _request_epoch(self, leader: Leader) -> int:
        """Return the leader epoch to send in a fetch. Old versions send none, so the leader of another epoch may respond."""
        return leader.epoch if self.version_max is None or self.version_max >= EPOCHS_SINCE else NO_EPOCH

    def _handle_partition(self, name: str, data: PartitionData, floor: int, leader: Leader) -> None:
        """Handle one partition of a Fetch response: check its error or its records, and advance the position."""
        index, topic_id = data.partition_index, self.topics[name][0]
        key = (name, index)
        code = error_of(data.error_code)
        if code is ErrorCode.OFFSET_OUT_OF_RANGE:
            if not self.oracle.leads(topic_id, index, leader.host):
                # This broker was replaced as leader without knowing it, so its error proves nothing. Look up the new leader.
                self.routes.doubt(topic_id, index)
                return
            start = self.oracle.start_of(topic_id, index)  # Retention may have deleted the records below it.
            if self.positions[key] < start:
                self.note(f"{name}-{index}: {self.positions[key]} has expired, going on at {start}")
                self.positions[key] = start
                return
            if not self.oracle.machine_deaths:  # Only a power cut may shorten a log.
                raise InvariantBroken(f"{self.name}: {name}-{index} does not reach {self.positions[key]}, from where it was read")
            self.note(f"{name}-{index}: {self.positions[key]} is out of range")
            self.positions[key] = 0
            return
        if code is not ErrorCode.NONE:
            if code not in RETRIABLE:
                raise InvariantBroken(f"{self.name}: a fetch from {name}-{index} ended in {code.name}")
            if code in STALE_METADATA:
                self._update_leader(name, data)
            return
        records: list[Record] = []
        try:
            for header, batch in iter_batches(data.records or b""):  # type: ignore[arg-type]
                check_crc(batch, header)
                records += [record for record in iter_records(batch, header) if record.offset >= self.positions[key]]
        except KafkaError as error:
            raise InvariantBroken(
                f"{self.name}: what was read from {name}-{index} at {self.positions[key]} is damaged: {error}"
            ) from error
        epoch = self._request_epoch(leader)
        self.oracle.fetched(self.group, topic_id, index, records, high_watermark=data.high_watermark, floor=floor, epoch=epoch)
        if records:
            expected = range(self.positions[key], self.positions[key] + len(records))
            if [record.offset for record in records] != list(expected):
                raise InvariantBroken(
                    f"{self.name}: asked {name}-{index} from {expected.start}, got {[r.offset for r in records]}"
                )
            self.positions[key] = records[-1].offset + 1
            self._uncommitted.add(key)
            self.note(f"{name}-{index}: read up to {self.positions[key]} of {data.high_watermark}")

    def _update_leader(self, name: str, data: PartitionData) -> None:
        """Update the routes after a leader change. The response may name the new leader (KIP-951)."""
        topic_id, leader = self.topics[name][0], data.current_leader
        self.routes.doubt(topic_id, data.partition_index)
        if leader.leader_id >= 0:
            by_id = self.version_max is None
            self.routes.hear(topic_id, data.partition_index, leader.leader_id, leader.leader_epoch, by_id=by_id)

    def _commit(self) -> Script:
        commit_ids: dict[tuple[str, int], int] = {}  # By partition: the serial number that the oracle gave this commit.
        topics: dict[str, OffsetCommitRequestTopic] = {}
        for name, index in sorted(self._uncommitted):
            offset = self.positions[name, index]
            commit_ids[name, index] = self.oracle.commit_sent(self.group, name, index, offset)
            topics.setdefault(name, OffsetCommitRequestTopic(name=name)).partitions.append(
                OffsetCommitRequestPartition(partition_index=index, committed_offset=offset, committed_metadata="")
            )
        request = OffsetCommitRequest(
            group_id=self.group,
            generation_id_or_member_epoch=self.generation,
            member_id=self.member_id,
            topics=list(topics.values()),
        )
        for key, number in commit_ids.items():
            self.oracle.commit_doubted(self.group, *key, number, self.generation)  # Pending until the response.
        response = yield from self._ask("to commit", request, version_max=NAMED_UNTIL)
        if response is None:
            return
        for topic in response.topics:
            for partition in topic.partitions:
                if not self._check(partition.error_code, "OffsetCommit", passing=True):
                    continue
                key = (topic.name, partition.partition_index)
                self.oracle.commit_acknowledged(self.group, *key, commit_ids[key], self.generation)
                self._uncommitted.discard(key)
                self.note(f"committed {self.oracle.commits[self.group, *key].sent[commit_ids[key]]} of {key[0]}-{key[1]}")

    def _send_heartbeat(self) -> Script:
        request = HeartbeatRequest(group_id=self.group, generation_id=self.generation, member_id=self.member_id)
        response = yield from self._ask("a heartbeat", request)
        self._last_heartbeat_ms = self.simulation.clock.now_ms
        if response is None:
            return
        if response.error_code == ErrorCode.REBALANCE_IN_PROGRESS and self._uncommitted:
            yield from self._commit()
        self._check(response.error_code, "Heartbeat", passing=True)

    def _leave(self) -> Script:
        """Leave the group with a LeaveGroup request, or silently."""
        if self.rng.randrange(2):
            members = [MemberIdentity(member_id=self.member_id)]
            yield from self._ask("to leave", LeaveGroupRequest(group_id=self.group, members=members))
        self.close()
        self.left = True
        self.note("has left")
