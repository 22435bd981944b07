"""Tests of share groups when a power cut of all brokers loses records that the group has already acknowledged.

That happens only where fsync is turned off. New records then reuse those offsets, and must still be delivered.

A share group (KIP-932) acquires and accepts records one by one. Its state is stored in an internal topic (`SHARE_GROUP_STATE`)
through the persister, and can survive a power cut that the records do not.
"""

import random
from collections.abc import Mapping
from typing import Any

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.share.persister import StatePersister
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, AcknowledgementBatch, AcknowledgeType
from tinykraft_wire.protocol.messages.share_fetch import FetchPartition, FetchTopic, ShareFetchRequest

from .machines import IDS, Machines


class Unlucky(random.Random):
    """A random source that makes a simulated power cut lose everything that was not fsynced."""

    def randrange(self, *bounds: Any) -> int:
        return 0


class Queue:
    """A cluster with the topic `t` and the share group `g`, which starts at offset 0.

    `restarts` power cuts come first, to raise the leader epoch.
    """

    def __init__(self, restarts: int, settings: Mapping[str, str] = WITHOUT_FSYNC) -> None:
        self.machines = Machines(share_coordinator_state_topic_num_partitions="1", **settings)
        self.machines.start()
        self.machines.create()
        self.topic_id = self.machines[1].broker.metadata.image.topics["t"].topic_id
        for _ in range(restarts):
            self.cut_power()
        self.move(0, state_epoch=1)

    def move(self, offset: int, state_epoch: int) -> None:
        """Set the group's start offset, as an administrator's reset does."""
        codes: dict[Any, ErrorCode] = {}
        self.machines[1].broker.services.persister.initialize("g", state_epoch, {(self.topic_id, 0): offset}, codes.update)
        self.machines.until(lambda: bool(codes))
        assert list(codes.values()) == [ErrorCode.NONE]

    def produce(self, count: int, *, flushed: bool = True) -> None:
        assert [self.machines.produce() for _ in range(count)] == [ErrorCode.NONE] * count
        if flushed:
            self._flush("t")

    def _flush(self, topic: str) -> None:
        for machine in self.machines.up:
            if partition := machine.broker.services.replicas.partitions.get((topic, 0)):
                partition.log.flush_soon(lambda error: None)
        self.machines.run(500)

    def cut_power(self) -> None:
        """Cut the power of all brokers after flushing only the share state, and restart them."""
        self._flush(SHARE_GROUP_STATE)
        self.cut_power_at_once()

    def cut_power_at_once(self) -> None:
        for node_id in IDS:
            self.machines[node_id].kill()
            self.machines[node_id].storage.crash(Unlucky(), "torn")
        self.machines.start()
        self.machines.run(5000)
        self.machines.wait_until_in_sync()

    def work(self, *accepted: int) -> list[int]:
        """Run one share session that accepts these offsets; returns the offsets that it acquired."""

        def fetch(epoch: int, offsets: tuple[int, ...]) -> Any:
            acks = [
                AcknowledgementBatch(first_offset=n, last_offset=n, acknowledge_types=[AcknowledgeType.ACCEPT]) for n in offsets
            ]
            topics = [FetchTopic(topic_id=self.topic_id, partitions=[FetchPartition(acknowledgement_batches=acks)])]
            limits = {"max_wait_ms": 2000, "min_bytes": 1, "max_records": 100, "batch_size": 100}
            request = ShareFetchRequest(group_id="g", member_id="a", share_session_epoch=epoch, topics=topics, **limits)
            (data,) = self.machines.ask(self.machines.partition().leader, request).responses[0].partitions
            assert (data.error_code, data.acknowledge_error_code) == (0, 0)
            return data

        ranges = fetch(0, ()).acquired_records
        if accepted:
            fetch(FINAL_EPOCH, accepted)
        return [offset for acquired in ranges for offset in range(acquired.first_offset, acquired.last_offset + 1)]


@pytest.mark.ci
def test_by_default_the_first_start_offset_and_acknowledgements_survive_a_cut_right_after_their_response() -> None:
    queue = Queue(restarts=0, settings={})
    queue.cut_power_at_once()  # Without its start offset of 0, the group would begin at the end of the log.
    queue.produce(4, flushed=False)
    for machine in queue.machines.up:
        machine.storage.fsync_delay_ms = 100
    assert queue.work(0, 2) == [0, 1, 2, 3]
    queue.cut_power_at_once()
    assert queue.work() == [1, 3]


def after_a_cut(*accepted: int, restarts: int = 0) -> Queue:
    """Deliver the offsets 0 to 5, accept those in `accepted`, and then lose the records 3 to 5 in a power cut."""
    queue = Queue(restarts)
    queue.produce(3)
    queue.produce(3, flushed=False)
    assert queue.work(*accepted) == [0, 1, 2, 3, 4, 5]
    queue.cut_power()
    assert queue.machines[1].broker.services.replicas.partitions["t", 0].log.log_end_offset == 3
    return queue


@pytest.mark.full
@pytest.mark.parametrize("restarts", [0, 1])
def test_records_written_before_the_first_fetch_are_delivered_and_only_once(restarts: int) -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5, restarts=restarts)
    queue.produce(4)
    assert queue.work(3, 4, 6) == [3, 4, 5, 6]
    queue.cut_power()
    assert queue.work() == [5]


@pytest.mark.ci
def test_records_written_after_the_first_fetch_are_delivered() -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5)
    assert queue.work() == []
    queue.produce(1)
    assert queue.work() == [3]


@pytest.mark.ci
def test_records_accepted_before_the_truncation_point_stay_accepted() -> None:
    queue = after_a_cut(1, 2, 3, 5)
    queue.produce(3)
    assert queue.work() == [0, 3, 4, 5]


@pytest.mark.full
@pytest.mark.parametrize(("restarts", "written"), [(0, 2), (1, 4)])
def test_truncation_is_detected_after_further_leader_changes(restarts: int, written: int) -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5, restarts=restarts)
    queue.produce(written)
    queue.cut_power()
    assert queue.work() == list(range(3, 3 + written))


@pytest.mark.full
def test_records_are_delivered_if_a_leader_dies_before_repairing_the_state(monkeypatch: pytest.MonkeyPatch) -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5, restarts=1)
    queue.produce(4)
    with monkeypatch.context() as patch:
        # The leader's repair of the stored state never completes.
        patch.setattr(StatePersister, "initialize", lambda *arguments: None)
        assert queue.work() == []
    queue.cut_power()
    assert queue.work() == [3, 4, 5, 6]


@pytest.mark.ci
def test_reset_start_offset_is_not_mistaken_for_a_truncation() -> None:
    queue = Queue(restarts=0)
    queue.produce(2)
    queue.cut_power()
    queue.produce(3)
    queue.move(3, state_epoch=2)
    assert queue.work(3) == [3, 4]
    queue.cut_power()
    assert queue.work() == [4]
