"""Tests of committed offsets: what a commit writes, what a fetch returns, and when offsets expire (KIP-211)."""

import uuid
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.group.classic_group import ClassicGroup, GroupState
from tinykraft.group.records import OffsetRecord, decode
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchRequestTopics

from ..coordinator.memory_log import MemoryLog
from .offsets_log import loaded_coordinator
from .stage import SETTINGS

MINUTE_MS = 60_000
RETENTION_MINUTES = 60
# Two ids of the topic "t", as before and after it is created again.
FIRST, SECOND = uuid.UUID(int=1), uuid.UUID(int=2)


class OffsetsHarness:
    """A group coordinator on an in-memory log and a simulated clock. `shard` holds its groups and their offsets."""

    def __init__(self) -> None:
        config = BrokerConfig(SETTINGS | {"offsets.retention.minutes": str(RETENTION_MINUTES)})
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        coordinator = loaded_coordinator(self.log, self.clock, config)
        self.shard, self.offsets = coordinator.shard, coordinator.offsets

    def commit(self, *partitions: OffsetCommitRequestPartition, topic_id: uuid.UUID = FIRST, **options: Any) -> list[ErrorCode]:
        """Commit offsets of the topic "t" for the group "g", and return the error code of each partition."""
        responses: list[Any] = []
        topics = [OffsetCommitRequestTopic(name="t", topic_id=topic_id, partitions=list(partitions))]
        request = OffsetCommitRequest(**{"group_id": "g", "topics": topics, **options})
        self.offsets.commit(request, 9, responses.append)
        return [ErrorCode(result.error_code) for topic in responses[0].topics for result in topic.partitions]

    def fetched(self, topic_id: uuid.UUID, index: int = 0) -> Any:
        """Return the OffsetFetch result of one partition of "t". Its offset is -1 if none is committed."""
        topics = [OffsetFetchRequestTopics(name="t", topic_id=topic_id, partition_indexes=[index])]
        return self.offsets.fetch(OffsetFetchRequestGroup(group_id="g", topics=topics)).topics[0].partitions[0]


def partition(index: int, offset: int, *, epoch: int = -1, metadata: str | None = None) -> OffsetCommitRequestPartition:
    return OffsetCommitRequestPartition(
        partition_index=index, committed_offset=offset, committed_leader_epoch=epoch, committed_metadata=metadata
    )


def test_commit_writes_all_valid_offsets_in_one_batch() -> None:
    fixture = OffsetsHarness()
    codes = fixture.commit(partition(0, 5, epoch=3, metadata="note"), partition(1, 6, metadata="x" * 5000), partition(2, 7))
    assert [code.name for code in codes] == ["NONE", "OFFSET_METADATA_TOO_LARGE", "NONE"]
    (batch,) = fixture.log.batches
    now = fixture.clock.wall_ms()
    assert [decode(key, value) for key, value in batch] == [
        OffsetRecord(
            "g", "t", 0, OffsetCommitValue(offset=5, leader_epoch=3, metadata="note", commit_timestamp=now, topic_id=FIRST)
        ),
        OffsetRecord("g", "t", 2, OffsetCommitValue(offset=7, commit_timestamp=now, topic_id=FIRST)),
    ]
    found = fixture.fetched(FIRST)
    assert (found.committed_offset, found.committed_leader_epoch, found.metadata) == (5, 3, "note")


def test_commit_of_only_invalid_offsets_writes_nothing() -> None:
    fixture = OffsetsHarness()
    fixture.commit(partition(0, 5, metadata="x" * 5000))
    assert fixture.log.batches == []


def test_an_offset_belongs_to_the_topic_it_was_committed_for() -> None:
    fixture = OffsetsHarness()
    fixture.commit(partition(0, 5))
    none = uuid.UUID(int=0)
    assert [fixture.fetched(topic_id).committed_offset for topic_id in (FIRST, SECOND, none)] == [5, -1, 5]
    # An offset that was committed without a topic id matches any id.
    fixture.commit(partition(1, 6), topic_id=none)
    assert [fixture.fetched(topic_id, 1).committed_offset for topic_id in (FIRST, none)] == [6, 6]


def test_tombstones_cover_all_offsets_and_the_group() -> None:
    fixture = OffsetsHarness()
    fixture.commit(partition(1, 6), partition(0, 5))
    records = [decode(key, value) for key, value in fixture.offsets.tombstones("g")]
    assert records[:2] == [OffsetRecord("g", "t", 0, None), OffsetRecord("g", "t", 1, None)]
    assert len(records) == 3


@pytest.mark.parametrize("subscribed", [True, False])
@pytest.mark.parametrize("state", list(GroupState), ids=lambda state: state.value)
# `kind` is the group's protocol type. None is a group that only commits offsets, and never had members.
@pytest.mark.parametrize("kind", ["consumer", "connect", None], ids=str)
def test_offset_expiry_depends_on_group_state_and_subscription(kind: str | None, state: GroupState, subscribed: bool) -> None:
    """Follows Kafka's ``ClassicGroup.offsetExpirationCondition``. The commit is an hour old, the state half an hour."""
    fixture = OffsetsHarness()
    now = fixture.clock.wall_ms()
    topics = frozenset({"t"} if subscribed else {"u"}) if kind == "consumer" else None
    group = ClassicGroup("g", protocol_type=kind, state=state, state_since_ms=now - 30 * MINUTE_MS, subscribed_topics=topics)
    if state is GroupState.EMPTY and kind == "consumer":
        group.subscribed_topics = frozenset()
    committed = now - 60 * MINUTE_MS
    fixture.shard.groups["g"] = group
    fixture.shard.offsets["g"] = {("t", 0): OffsetCommitValue(offset=1, commit_timestamp=committed)}
    fixture.offsets.expire()
    gone = "g" not in fixture.shard.offsets
    if kind is None:
        assert gone
    elif state is GroupState.STABLE:
        assert gone == (kind == "consumer" and not subscribed)
    else:
        # An empty group has been empty for less than the retention, and offsets never expire during a rebalance.
        assert not gone


@pytest.mark.parametrize(("minutes", "kept"), [(59, True), (60, False)])
def test_empty_group_is_deleted_with_its_last_offset(minutes: int, kept: bool) -> None:
    fixture = OffsetsHarness()
    fixture.commit(partition(0, 5))
    fixture.clock.run_until(minutes * MINUTE_MS)
    fixture.offsets.expire()
    assert ("g" in fixture.shard.groups) == ("g" in fixture.shard.offsets) == kept


def test_retention_counts_from_the_commit_if_the_group_has_no_state_timestamp() -> None:
    """Group records of versions 0 and 1 do not store when the state last changed."""
    fixture = OffsetsHarness()
    now = fixture.clock.wall_ms()
    fixture.shard.groups["g"] = ClassicGroup("g", protocol_type="consumer", subscribed_topics=frozenset())
    fixture.shard.offsets["g"] = {
        ("t", 0): OffsetCommitValue(offset=1, commit_timestamp=now - 60 * MINUTE_MS),
        ("t", 1): OffsetCommitValue(offset=1, commit_timestamp=now),
    }
    fixture.offsets.expire()
    assert list(fixture.shard.offsets["g"]) == [("t", 1)]
    assert "g" in fixture.shard.groups


def test_the_largest_retention_time_does_not_overflow() -> None:
    fixture = OffsetsHarness()
    assert fixture.commit(partition(0, 5), retention_time_ms=2**63 - 1) == [ErrorCode.NONE]
    fixture.offsets.expire()
    assert fixture.fetched(FIRST).committed_offset == 5


def test_offset_with_its_own_retention_time_expires_then() -> None:
    fixture = OffsetsHarness()
    assert fixture.commit(partition(0, 5), retention_time_ms=1000) == [ErrorCode.NONE]
    fixture.clock.run_until(999)
    fixture.offsets.expire()
    assert fixture.fetched(FIRST).committed_offset == 5
    fixture.clock.run_until(1000)
    fixture.offsets.expire()
    assert fixture.fetched(FIRST).committed_offset == -1
