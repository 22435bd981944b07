"""Tests of the share coordinator and its client, the persister, in a simulated cluster with log trimming and crashes.

A share group (KIP-932) acknowledges records one by one, and the share coordinator stores that state in an internal topic.
`ShareState` is (state epoch, leader epoch, start offset, delivery complete count, batches). A `StoredBatch` is (first offset,
last offset, state, delivery count), where state 0 is available and 2 acknowledged. A key is (group, topic id, partition), so
`key[1:]` is the partition.
"""

from typing import Any

import pytest
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.share import persister, state_shard
from tinykraft.share.ports import SharePartitionKey, ShareState, StoredBatch
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

from .machines import IDS, Machines

NONE = ErrorCode.NONE


def accepted(offset: int, start: int = 0) -> ShareState:
    """Return a change that acknowledges the record at `offset`, with `start` as the start offset."""
    return ShareState(1, 0, start, 0, [StoredBatch(offset, offset, 2, 1)])


class Scene:
    """A topic whose partitions are initialized for a group. `asker` is a broker that is not their coordinator."""

    def __init__(self, partitions: int = 2, **settings: str) -> None:
        self.machines = machines = Machines(share_coordinator_state_topic_num_partitions="1", **settings)
        machines.start()
        topic = CreatableTopic(name="t", num_partitions=partitions, replication_factor=3)
        topic_id = machines.ask(1, CreateTopicsRequest(topics=[topic], timeout_ms=10_000)).topics[0].topic_id
        machines.until(lambda: "t" in machines[1].broker.metadata.image.topics)
        self.keys = [SharePartitionKey("g", topic_id, index) for index in range(partitions)]
        self.asker = 1
        # State epoch 1; the start offset -1 means not chosen yet.
        assert set(self.call("initialize", "g", 1, {key[1:]: -1 for key in self.keys})[0].values()) == {NONE}
        self.asker = next(node_id for node_id in IDS if node_id != self.coordinator)

    @property
    def coordinator(self) -> int:
        return self.machines.partition(SHARE_GROUP_STATE).leader

    @property
    def persister(self) -> Any:
        return self.machines[self.asker].broker.services.persister

    def log(self, node_id: int | None = None) -> Any:
        return self.machines[node_id or self.coordinator].broker.services.replicas.partitions[SHARE_GROUP_STATE, 0].log

    def call(self, name: str, *arguments: object) -> Any:
        """Call this method of the persister on the broker `asker`, and wait for the arguments of its callback."""
        outcomes: list[Any] = []
        getattr(self.persister, name)(*arguments, lambda *outcome: outcomes.append(outcome))
        assert not outcomes, "the persister must not call back synchronously"
        self.machines.until(lambda: bool(outcomes))
        return outcomes[0]

    def read(self, index: int = 0, leader_epoch: int = 0) -> ShareState:
        code, state = self.call("read", self.keys[index], leader_epoch)
        assert code is NONE, code
        return state


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.ci
def test_queued_writes_are_merged_and_complete_in_order(is_local: bool) -> None:
    scene, ended = Scene(), []
    scene.asker = scene.coordinator if is_local else scene.asker
    before = scene.log().log_end_offset
    for offset in range(1, 101):
        scene.persister.write(scene.keys[0], accepted(offset), lambda code, offset=offset: ended.append((offset, code)))
    assert scene.read().batches == [(1, 100, 2, 1)]
    assert ended == [(offset, NONE) for offset in range(1, 101)]
    assert scene.log().log_end_offset == before + 1


@pytest.mark.ci
def test_partitions_of_a_group_are_batched_into_few_requests() -> None:
    scene = Scene(partitions=persister.KEYS_AT_ONCE + 10)
    outcomes = scene.call("summarize", "g", [key[1:] for key in scene.keys])[0]
    assert [(code, state.state_epoch) for code, state in outcomes.values()] == [(NONE, 1)] * len(scene.keys)
    requests = scene.machines[scene.coordinator].broker.acceptor.requests
    assert requests["ReadShareGroupStateSummary"].total_ms.count == 2


def test_a_write_outlives_the_death_of_its_coordinator() -> None:
    scene = Scene()
    assert scene.call("write", scene.keys[0], accepted(1)) == (NONE,)
    scene.machines[scene.coordinator].kill()
    began = scene.machines.time.now_ms
    assert scene.call("write", scene.keys[0], accepted(3)) == (NONE,)
    assert scene.machines.time.now_ms - began < 5000
    assert scene.persister.retries > 0
    assert scene.read().batches == [(1, 1, 2, 1), (3, 3, 2, 1)]


@pytest.mark.full
def test_without_a_coordinator_every_call_eventually_fails() -> None:
    scene, ended = Scene(), []
    for node_id in set(IDS) - {scene.asker}:
        scene.machines[node_id].kill()
    for epoch in range(persister.QUEUE_MAX + 1):
        scene.persister.read(scene.keys[0], epoch, lambda code, _: ended.append(code))
    scene.machines.run(1)
    assert len(ended) == 1  # The call that did not fit into the queue fails at once.
    scene.machines.run(persister.DEADLINE_MS + 10_000)
    assert ended == [ErrorCode.COORDINATOR_NOT_AVAILABLE] * (persister.QUEUE_MAX + 1)


def test_late_requests_do_not_undo_newer_state() -> None:
    scene = Scene()
    key = scene.keys[0]
    scene.call("write", key, ShareState(1, 0, 10, 1, [StoredBatch(12, 12, 2, 1)]))
    # A late write with an older start offset, and a repeated initialization.
    assert scene.call("write", key, ShareState(1, 0, 4, 7, [StoredBatch(4, 12, 0, 1)])) == (NONE,)
    assert scene.call("initialize", "g", 1, {key[1:]: -1}) == ({key[1:]: NONE},)
    assert scene.call("summarize", "g", [key[1:]])[0][key[1:]][1].delivery_complete_count == 1
    assert (scene.read().start_offset, scene.read().batches) == (10, [(10, 11, 0, 1), (12, 12, 2, 1)])


@pytest.mark.full
def test_a_busy_log_stays_short_and_loses_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_shard, "SPARE_RECORDS_MAX", 20)
    scene = Scene(share_coordinator_snapshot_update_records_per_snapshot="7", offsets_load_buffer_size="5000")
    scene.call("write", scene.keys[1], accepted(8, start=5))
    scene.read(1, leader_epoch=4)  # A read stores its leader epoch, which fences older leaders.
    for offset in range(0, 200, 2):
        assert scene.call("write", scene.keys[0], accepted(offset, start=offset // 2)) == (NONE,)
    scene.machines.run(2000)
    for log in map(scene.log, IDS):
        assert log.log_end_offset - log.log_start_offset < 30
        assert log.segments[0].base_offset > 50
    scene.machines[scene.coordinator].kill()
    assert scene.call("read", scene.keys[1], 3)[0] is ErrorCode.FENCED_LEADER_EPOCH
    assert (scene.read(1, 4).start_offset, scene.read(1, 4).batches) == (5, [(8, 8, 2, 1)])
    assert scene.read().batches == [(offset, offset, 2, 1) for offset in range(100, 200, 2)]


@pytest.mark.ci
def test_a_quiet_log_is_trimmed_to_its_snapshots_and_then_left_alone() -> None:
    scene = Scene(
        share_coordinator_cold_partition_snapshot_interval_ms="1000", share_coordinator_state_topic_prune_interval_ms="1000"
    )
    scene.call("write", scene.keys[0], accepted(1))
    scene.machines.run(5000)
    kept = range(scene.log().log_start_offset, scene.log().log_end_offset)
    scene.machines.run(5000)
    assert len(kept) == len(scene.keys)
    assert scene.log().log_end_offset == kept.stop
    scene.machines.ask(1, DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=10_000))
    scene.machines.run(5000)
    assert scene.log().log_start_offset == scene.log().log_end_offset > kept.stop
    assert scene.call("summarize", "g", [scene.keys[0][1:]])[0][scene.keys[0][1:]][0] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_an_initialized_state_is_on_disk_before_it_is_answered() -> None:
    scene = Scene()
    assert scene.log().persisted_end_offset == scene.log().log_end_offset == len(scene.keys)
