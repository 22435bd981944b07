"""Tests of DeleteRecords in a simulated cluster: it waits for every live replica, and deleted records do not come back."""

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic

from .machines import IDS, Machines

RECORDS = 5


@pytest.fixture
def three() -> Machines:
    return with_records()


def with_records(**settings: str) -> Machines:
    """Return a running cluster with five records in the topic `t`."""
    machines = Machines(**settings)
    machines.start()
    machines.create()
    for _ in range(RECORDS):
        assert machines.produce() is ErrorCode.NONE
    return machines


def delete(machines: Machines, offset: int, timeout_ms: int = 10_000) -> tuple[ErrorCode, int]:
    """Delete the records before `offset`; return the error code and the low watermark."""
    partition = DeleteRecordsPartition(partition_index=0, offset=offset)
    request = DeleteRecordsRequest(topics=[DeleteRecordsTopic(name="t", partitions=[partition])], timeout_ms=timeout_ms)
    (result,) = machines.ask(machines.partition().leader, request).topics[0].partitions
    return ErrorCode(result.error_code), result.low_watermark


def pause(machines: Machines, node_id: int) -> None:
    """Freeze a node, as SIGSTOP would: it does nothing, but its connections stay open."""
    machines[node_id].clock.pause()
    machines[node_id].network.pause()


def starts(machines: Machines) -> list[int]:
    """Return the log start offset of each running replica."""
    return [machine.broker.services.replicas.find("t", 0).log.log_start_offset for machine in machines.up]


def test_response_comes_after_every_replica_has_deleted(three: Machines) -> None:
    assert delete(three, 3) == (ErrorCode.NONE, 3)
    assert starts(three) == [3, 3, 3]


def test_deletion_waits_for_a_silent_replica_until_it_is_fenced(three: Machines) -> None:
    leader = three.partition().leader
    silent = next(node_id for node_id in IDS if node_id not in (leader, three.controller))
    pause(three, silent)
    assert delete(three, 2, timeout_ms=300) == (ErrorCode.REQUEST_TIMED_OUT, 0)
    assert delete(three, 3, timeout_ms=50_000) == (ErrorCode.NONE, 3)
    assert three[leader].broker.metadata.image.brokers[silent].fenced
    three[silent].clock.resume()
    three[silent].network.resume()
    three.until(lambda: starts(three) == [3, 3, 3])


def test_pending_deletion_fails_when_the_leader_changes(three: Machines) -> None:
    leader = three.partition().leader
    for node_id in IDS:
        if node_id != leader:
            pause(three, node_id)
    partition = three[leader].broker.services.replicas.find("t", 0)
    codes: list[ErrorCode] = []
    three[leader].broker.services.replicas.delete_before(partition, 1)
    three[leader].broker.services.replicas.when_deleted(partition, 10_000, codes.append)
    assert codes == []
    partition.follow(three.partition())  # Make the leader a follower.
    assert codes == [ErrorCode.NOT_LEADER_OR_FOLLOWER]


@pytest.mark.full
@pytest.mark.parametrize("others", ["asked", "idle"])
def test_without_fsync_deleted_records_stay_deleted_after_all_brokers_crash(others: str) -> None:
    """The leader stores the new start offset at once, and followers with their next flush, which only "idle" waits for."""
    three = with_records(**WITHOUT_FSYNC)
    assert delete(three, 3) == (ErrorCode.NONE, 3)
    if others == "idle":
        three.run(200_000)
    else:
        three.run(100)
    leader = three.partition().leader
    for node_id in IDS:
        three[node_id].kill()
    three.start()
    found = dict(zip(IDS, starts(three), strict=True))
    assert found[leader] == 3
    if others == "idle":
        assert found == dict.fromkeys(IDS, 3)
