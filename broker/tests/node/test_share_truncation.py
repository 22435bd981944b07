"""Three whole brokers on one machine: a power cut takes records that a share group has finished, and others get their offsets."""

import random
from typing import Any

import pytest
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.share.persister import StatePersister
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, AcknowledgementBatch, AcknowledgeType
from tinykraft_wire.protocol.messages.share_fetch import FetchPartition, FetchTopic, ShareFetchRequest

from .machines import IDS, Machines


class Unlucky(random.Random):
    """In a power cut, nothing stays that was not fsynced."""

    def randrange(self, *bounds: Any) -> int:
        return 0


class Queue:
    """The topic t, and the group g, which begins at offset 0."""

    def __init__(self, restarts: int) -> None:
        self.machines = Machines(share_coordinator_state_topic_num_partitions="1")
        self.machines.start()
        self.machines.create()
        self.topic_id = self.machines[1].broker.metadata.image.topics["t"].topic_id
        for _ in range(restarts):
            self.cut_power()
        self.move(0, state_epoch=1)

    def move(self, offset: int, state_epoch: int) -> None:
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
        """The share state happens to be on disk."""
        self._flush(SHARE_GROUP_STATE)
        for one in IDS:
            self.machines[one].kill()
            self.machines[one].storage.crash(Unlucky(), "torn")
        self.machines.start()
        self.machines.run(5000)
        self.machines.wait_until_in_sync()

    def work(self, *accepted: int) -> list[int]:
        """One session, which accepts these offsets. Those that it has got."""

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
        return [offset for one in ranges for offset in range(one.first_offset, one.last_offset + 1)]


def after_a_cut(*accepted: int, restarts: int = 0) -> Queue:
    """Of six records three are left."""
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


@pytest.mark.full
def test_records_written_after_the_first_fetch_are_delivered() -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5)
    assert queue.work() == []
    queue.produce(1)
    assert queue.work() == [3]


@pytest.mark.full
def test_what_was_accepted_before_the_cut_stays_so() -> None:
    queue = after_a_cut(1, 2, 3, 5)
    queue.produce(3)
    assert queue.work() == [0, 3, 4, 5]


@pytest.mark.full
@pytest.mark.parametrize(("restarts", "written"), [(0, 2), (1, 4)])
def test_the_cut_is_found_behind_later_leaders(restarts: int, written: int) -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5, restarts=restarts)
    queue.produce(written)
    queue.cut_power()
    assert queue.work() == list(range(3, 3 + written))


@pytest.mark.full
def test_a_leader_that_dies_before_it_has_mended_the_state_hides_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    queue = after_a_cut(0, 1, 2, 3, 4, 5, restarts=1)
    queue.produce(4)
    with monkeypatch.context() as patch:
        patch.setattr(StatePersister, "initialize", lambda *arguments: None)
        assert queue.work() == []
    queue.cut_power()
    assert queue.work() == [3, 4, 5, 6]


@pytest.mark.full
def test_a_group_that_was_moved_is_not_taken_for_a_cut() -> None:
    queue = Queue(restarts=0)
    queue.produce(2)
    queue.cut_power()
    queue.produce(3)
    queue.move(3, state_epoch=2)
    assert queue.work(3) == [3, 4]
    queue.cut_power()
    assert queue.work() == [4]
