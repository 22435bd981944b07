"""DeleteRecords in a cluster: answered when every live replica begins there, and what was deleted does not come back."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic

from .machines import IDS, Machines

RECORDS = 5


@pytest.fixture
def three() -> Machines:
    machines = Machines()
    machines.start()
    machines.create()
    for _ in range(RECORDS):
        assert machines.produce() is ErrorCode.NONE
    return machines


def delete(machines: Machines, offset: int, timeout_ms: int = 10_000) -> tuple[ErrorCode, int]:
    partition = DeleteRecordsPartition(partition_index=0, offset=offset)
    request = DeleteRecordsRequest(topics=[DeleteRecordsTopic(name="t", partitions=[partition])], timeout_ms=timeout_ms)
    (result,) = machines.ask(machines.partition().leader, request).topics[0].partitions
    return ErrorCode(result.error_code), result.low_watermark


def pause(machines: Machines, node_id: int) -> None:
    machines[node_id].clock.pause()
    machines[node_id].network.pause()


def starts(machines: Machines) -> list[int]:
    """Where the replicas begin that are up."""
    return [one.broker.services.replicas.find("t", 0).log.log_start_offset for one in machines.up]


def test_every_replica_has_followed_when_it_is_answered(three: Machines) -> None:
    assert delete(three, 3) == (ErrorCode.NONE, 3)
    assert starts(three) == [3, 3, 3]


def test_a_replica_that_is_silent_is_waited_for_until_it_is_fenced(three: Machines) -> None:
    leader = three.partition().leader
    silent = next(one for one in IDS if one not in (leader, three.controller))
    pause(three, silent)
    assert delete(three, 2, timeout_ms=300) == (ErrorCode.REQUEST_TIMED_OUT, 0)
    assert delete(three, 3, timeout_ms=50_000) == (ErrorCode.NONE, 3)
    assert three[leader].broker.metadata.image.brokers[silent].fenced
    three[silent].clock.resume()
    three[silent].network.resume()
    three.until(lambda: starts(three) == [3, 3, 3])


def test_another_leader_means_asking_again(three: Machines) -> None:
    leader = three.partition().leader
    for one in IDS:
        if one != leader:
            pause(three, one)
    partition = three[leader].broker.services.replicas.find("t", 0)
    told: list[ErrorCode] = []
    three[leader].broker.services.replicas.delete_before(partition, 1)
    three[leader].broker.services.replicas.when_deleted(partition, 10_000, told.append)
    assert told == []
    partition.follow(three.partition())
    assert told == [ErrorCode.NOT_LEADER_OR_FOLLOWER]


@pytest.mark.full
@pytest.mark.parametrize("others", ["asked", "idle"])
def test_what_was_deleted_is_gone_after_all_have_died(three: Machines, others: str) -> None:
    """The leader notes the start at once, its followers with their next flush."""
    assert delete(three, 3) == (ErrorCode.NONE, 3)
    if others == "idle":
        three.run(200_000)
    else:
        three.run(100)
    leader = three.partition().leader
    for one in IDS:
        three[one].kill()
    three.start()
    found = dict(zip(IDS, starts(three), strict=True))
    assert found[leader] == 3
    if others == "idle":
        assert found == dict.fromkeys(IDS, 3)
