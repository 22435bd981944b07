"""Tests of simulated brokers whose fsyncs take longer than a session: none is fenced, but one whose disk hangs is stopped.

`machine` is a single simulated machine, whose `ready` counts completed starts. A broker checks its disk every `CHECK_MS`, and
stops when no fsync has completed for `HANGS_MS`.
"""

import logging

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.node.disk_watch import CHECK_MS, HANGS_MS
from tinykraft.storage.port import Lane
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

from .conftest import Machine
from .machines import IDS, Machines

SESSION_MS = 9000  # broker.session.timeout.ms
SLOW_MS = 12_000
FOREVER_MS = 10**9


@pytest.fixture
def without_fsync() -> Machines:
    """Three nodes in sync on the topic `t`, whose records wait for no disk. Only the metadata does."""
    machines = Machines(**WITHOUT_FSYNC)
    machines.start()
    machines.create()
    machines.wait_until_in_sync()
    return machines


def fencings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [message for message in caplog.messages if message.startswith("fencing broker")]


def create_topic(machines: Machines, node_id: int, name: str, timeout_ms: int = 20_000) -> ErrorCode:
    """Create a topic, which needs an fsync of the metadata on a majority, and return the error code."""
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=2)
    response = machines.ask(node_id, CreateTopicsRequest(topics=[topic], timeout_ms=timeout_ms))
    return ErrorCode(response.topics[0].error_code)


def test_single_broker_with_a_slow_disk_starts_and_is_not_fenced(machine: Machine, caplog: pytest.LogCaptureFixture) -> None:
    """Its requests to its own controller wait for the disk, and it sends no heartbeat meanwhile."""
    caplog.set_level(logging.WARNING)
    machine.storage.fsync_delay_ms = SLOW_MS
    broker = machine.node()
    broker.start(machine.on_ready)
    machine.run(20 * SLOW_MS)
    assert (machine.ready, fencings(caplog)) == (1, [])
    assert not broker.metadata.image.brokers[1].fenced


@pytest.mark.full
@pytest.mark.parametrize("slow", IDS)
def test_one_slow_disk_does_not_delay_the_cluster(without_fsync: Machines, slow: int, caplog: pytest.LogCaptureFixture) -> None:
    """This holds even for the active controller's disk, because the other two are a majority."""
    machines = without_fsync
    caplog.set_level(logging.WARNING)
    controller = machines.controller
    machines[slow].storage.fsync_delay_ms = SLOW_MS
    asked = next(node_id for node_id in IDS if node_id != slow)
    began = machines.time.now_ms
    number = 0
    while machines.time.now_ms - began < 4 * SLOW_MS:
        number += 1
        assert create_topic(machines, asked, f"t{number}") is ErrorCode.NONE
        assert machines.produce() is ErrorCode.NONE
        machines.run(1000)
    assert (machines.controller, fencings(caplog)) == (controller, [])
    assert machines.partition().isr == IDS


@pytest.mark.ci
def test_follower_whose_disk_hangs_delays_writes_only_until_it_leaves_the_isr(machines: Machines) -> None:
    slow = next(node_id for node_id in IDS if node_id not in (machines.partition().leader, machines.controller))
    machines[slow].storage.fsync_delay_ms = FOREVER_MS
    assert machines.produce() is ErrorCode.REQUEST_TIMED_OUT
    machines.until(lambda: slow not in machines.partition().isr)
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.full
def test_slow_disks_of_a_majority_fence_no_broker(without_fsync: Machines, caplog: pytest.LogCaptureFixture) -> None:
    """Metadata waits for the second of two slow disks; records are acknowledged, and nobody is fenced."""
    machines = without_fsync
    caplog.set_level(logging.WARNING)
    controller = machines.controller
    other = next(node_id for node_id in IDS if node_id != controller)
    for slow in (controller, other):
        machines[slow].storage.fsync_delay_ms = SLOW_MS
    for number in range(3):
        assert create_topic(machines, controller, f"t{number}") is ErrorCode.NONE
        assert machines.produce() is ErrorCode.NONE
    machines.run(3 * SLOW_MS)
    assert (machines.controller, fencings(caplog)) == (controller, [])


@pytest.mark.full
@pytest.mark.parametrize("quick", IDS)
def test_cluster_recovers_when_slow_disks_are_fast_again(machines: Machines, quick: int) -> None:
    """While a majority is slow, no quorum leader lasts long."""
    for node_id in IDS:
        if node_id != quick:
            machines[node_id].storage.fsync_delay_ms = SLOW_MS
    for number in range(20):
        create_topic(machines, quick, f"t{number}", timeout_ms=2000)
    for node_id in IDS:
        machines[node_id].storage.fsync_delay_ms = 2
    machines.run(2 * SLOW_MS)
    assert machines.until(lambda: machines.partition().leader >= 0 and machines.partition().isr == IDS) <= 5000
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.full
def test_a_disk_that_hangs_for_good_ends_its_broker(machines: Machines) -> None:
    slow = machines.partition().leader
    machines[slow].storage.fsync_delay_ms = FOREVER_MS
    create_topic(machines, next(node_id for node_id in IDS if node_id != slow), "u")
    machines.until(lambda: machines[slow].storage.fsyncs(Lane.QUORUM).waiting > 0)  # The metadata log's fsync queue.
    machines.run(HANGS_MS - CHECK_MS)
    assert machines[slow].fatal == []
    assert machines.produce(timeout_ms=100) is ErrorCode.REQUEST_TIMED_OUT, "nothing is acknowledged without its fsync"
    machines.run(3 * CHECK_MS)
    assert ["the disk hangs" in reason for reason in machines[slow].fatal] == [True]
    machines[slow].kill()
    assert machines.until(lambda: machines.partition().leader not in (slow, -1)) <= 1000
    assert machines.produce() is ErrorCode.NONE
