"""Tests of error-prone failure sequences in a simulated cluster, such as two of three brokers dying and one returning.

In every order, service must resume within a time limit, and no acknowledged record may be lost.

An eligible leader replica (`elr`, KIP-966) is outside the ISR but has all committed records.
"""

from itertools import cycle, permutations

import pytest
from tinykraft.log.log_manager import CLEAN_SHUTDOWN, HIGH_WATERMARKS, RECOVERY_POINTS
from tinykraft_wire.protocol.errors import ErrorCode

from .machines import IDS, Machine, Machines

# The time limit for service to resume: enough for a quorum election, a registration, and a follower to catch up.
SERVED_MS = 5000


def log_end(machines: Machines, node_id: int) -> int:
    log = machines[node_id].broker.services.replicas.find("t", 0).log
    return int(log.log_end_offset)


def cut_off(machines: Machines, node_id: int, *others: int) -> None:
    """Partition a node from the others, and end their connections."""
    for other in others:
        machines.wires.part(machines[node_id].host, machines[other].host)
        machines.wires.part(machines[other].host, machines[node_id].host)
        machines.wires.cut_connections(machines[node_id].host, machines[other].host)


# Two of three at once.


@pytest.mark.full
# Every order, and each survivor with both kinds of death.
@pytest.mark.parametrize(
    ("survivor", "first", "last", "mode"), [(*order, mode) for order, mode in zip(permutations(IDS), cycle(["process", "torn"]))]
)
def test_no_record_is_lost_when_two_of_three_die_and_one_returns(
    machines: Machines, survivor: int, first: int, last: int, mode: str
) -> None:
    """The survivor is no majority: it decides nothing, and may not know what the others have committed."""
    acknowledged = 1  # The fixture's record.
    for _ in range(5):
        acknowledged += machines.produce() is ErrorCode.NONE
    assert acknowledged == 6
    machines[first].kill()
    machines[last].kill("torn" if mode == "torn" else "process")
    machines.run(3000)
    assert not machines[survivor].broker.controller.active
    machines[first].start()
    took = machines.until(
        lambda: machines.partition().leader in (survivor, first) and sorted(machines.partition().isr) == sorted((survivor, first))
    )
    assert took <= SERVED_MS
    # The leader may learn of its new ISR last, and the restarted broker leaves the ISR once more when it registers. A write just
    # before that is appended, and gets NOT_ENOUGH_REPLICAS_AFTER_APPEND.
    responses: list[ErrorCode] = []

    def write_succeeds() -> bool:
        responses.append(machines.produce())
        return responses[-1] is ErrorCode.NONE

    assert machines.until(write_succeeds) <= SERVED_MS
    written = acknowledged + sum(code in (ErrorCode.NONE, ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND) for code in responses)
    assert log_end(machines, machines.partition().leader) == written, "nothing acknowledged is lost, nothing is there twice"
    machines.start(last)
    assert machines.wait_until_in_sync() <= SERVED_MS
    machines.run(1000)
    assert {log_end(machines, node_id) for node_id in IDS} == {written}


@pytest.mark.ci
@pytest.mark.parametrize("survivor", IDS)
def test_survivor_accepts_writes_again_when_a_second_broker_returns(machines: Machines, survivor: int) -> None:
    """A commit that the survivor has not heard of must not block requests forever."""
    others = [node_id for node_id in IDS if node_id != survivor]
    machines.create("u", (survivor, *others))
    machines.wait_until_in_sync("u")
    for node_id in others:
        machines[node_id].kill()
    assert machines.produce("u", timeout_ms=1000) is ErrorCode.REQUEST_TIMED_OUT
    machines.start(others[0])
    machines.until(lambda: len(machines.partition("u").isr) == 2)
    assert machines.produce("u") is ErrorCode.NONE


# Fencing and failure detection.


def test_broker_can_restart_while_its_fencing_is_being_committed(machines: Machines) -> None:
    """The controller has decided to fence the broker, but not yet committed that, when the restarted process registers."""
    controller = machines.controller
    victim, other = (node_id for node_id in IDS if node_id != controller)
    for node_id in (controller, other):
        machines[node_id].storage.fsync_delay_ms = 400
    machines[victim].kill()
    active = machines[controller].broker.controller
    machines.until(lambda: active._image.brokers[victim].fenced)  # This image includes uncommitted decisions.
    committed = machines[controller].broker.metadata.image.brokers[victim]
    assert not committed.fenced, "the fencing must still be uncommitted here"
    machines[victim].start()
    machines.until(lambda: machines[victim].ready)
    assert machines.wait_until_in_sync() <= SERVED_MS
    known = machines[controller].broker.metadata.image.brokers[victim]
    assert known.epoch > committed.epoch
    assert not known.fenced
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.ci
def test_node_that_only_the_controller_cannot_reach_is_replaced_and_rejoins(machines: Machines) -> None:
    """It is fenced because its heartbeats do not arrive. Clients are served meanwhile."""
    controller = machines.controller
    victim, other = (node_id for node_id in IDS if node_id != controller)
    machines.create("u", (victim, other, controller))
    machines.wait_until_in_sync("u")
    assert machines.produce("u") is ErrorCode.NONE
    cut_off(machines, victim, controller)
    assert machines.until(lambda: machines.partition("u").leader in (controller, other)) <= 2000
    assert machines.produce("u") is ErrorCode.NONE
    machines.run(20_000)
    machines.wires.heal()
    assert machines.wait_until_in_sync("u") <= 2 * SERVED_MS
    assert machines.produce("u") is ErrorCode.NONE
    machines.run(1000)
    logs = [machines[node_id].broker.services.replicas.find("u", 0).log.log_end_offset for node_id in IDS]
    assert logs == [3, 3, 3]


@pytest.mark.ci
@pytest.mark.parametrize("again", [False, True], ids=["stays dead", "is back at once"])
def test_partition_fails_over_when_its_leader_was_the_active_controller(machines: Machines, *, again: bool) -> None:
    """A new controller must be elected before it can fence the dead node, which may be back by then."""
    controller = machines.controller
    others = [node_id for node_id in IDS if node_id != controller]
    machines.create("u", (controller, *others))
    machines.wait_until_in_sync("u")
    assert machines.produce("u") is ErrorCode.NONE
    epoch = machines.partition("u").leader_epoch
    machines[controller].kill()
    if again:
        machines[controller].start()
    assert (
        machines.until(lambda: machines.partition("u").leader >= 0 and machines.partition("u").leader_epoch > epoch) <= SERVED_MS
    )
    assert machines.produce("u") is ErrorCode.NONE
    if not again:
        assert controller not in machines.partition("u").isr
        machines.start(controller)
    assert machines.wait_until_in_sync("u") <= SERVED_MS
    machines.run(1000)
    logs = [machines[node_id].broker.services.replicas.find("u", 0).log.log_end_offset for node_id in IDS]
    assert logs == [2, 2, 2]


# Stopped before anything was opened.


@pytest.mark.full
@pytest.mark.parametrize("mode", ["process", "torn"])
def test_stop_before_the_logs_were_opened_keeps_them_marked_for_recovery(machines: Machines, mode: str) -> None:
    """Without a quorum the node opens no logs, so the next start must still check them."""
    for node_id in IDS:
        machines[node_id].broker.logs.flush_soon()
        machines[node_id].broker.services.replicas.checkpoint_high_watermarks()
    machines.run(1000)
    for node_id in IDS:
        machines[node_id].kill("torn" if mode == "torn" else "process")
    alone = machines[IDS[0]]
    before = checkpoints(alone)
    assert all(b"\nt 0 1\n" in content for content in before.values())  # A checkpoint line: topic, partition, offset.
    alone.start()
    machines.run(5000)
    alone.stop()
    assert not alone.storage.exists(f"/data/{CLEAN_SHUTDOWN}")
    assert checkpoints(alone) == before


@pytest.mark.ci
def test_stop_before_the_logs_were_opened_keeps_the_clean_shutdown_marker(machines: Machines) -> None:
    for node_id in IDS:
        machines[node_id].broker.logs.flush_soon()
    machines.run(1000)
    for node_id in IDS[1:]:
        machines[node_id].kill()
    alone = machines[IDS[0]]
    alone.stop()
    before = checkpoints(alone)
    assert all(b"\nt 0 1\n" in content for content in before.values())
    marker = alone.storage.read(f"/data/{CLEAN_SHUTDOWN}")
    alone.start()
    machines.run(5000)
    alone.stop()
    assert (checkpoints(alone), alone.storage.read(f"/data/{CLEAN_SHUTDOWN}")) == (before, marker)


def checkpoints(machine: Machine) -> dict[str, bytes]:
    """Return the content of the recovery point and high watermark checkpoints."""
    return {name: machine.storage.read(f"/data/{name}") for name in (RECOVERY_POINTS, HIGH_WATERMARKS)}


@pytest.mark.full
@pytest.mark.parametrize("intact", IDS)
@pytest.mark.parametrize("away", ["cut off", "stopped"])
def test_partition_waits_for_the_only_intact_replica_while_the_others_restart(machines: Machines, intact: int, away: str) -> None:
    """The intact replica must leave the ISR after one of the others, because only then is it an eligible leader replica."""
    first, second = restarted = [machines[node_id] for node_id in IDS if node_id != intact]
    for machine in restarted:
        machine.kill("torn")
    if away == "stopped":
        machines[intact].stop()
    else:
        cut_off(machines, intact, first.node_id, second.node_id)
    # Keep the restarted nodes apart, so that no controller is elected until both consider the intact node dead.
    cut_off(machines, first.node_id, second.node_id)
    for machine in restarted:
        machine.start()
        machine.broker.failure_detector.suspect(intact)
    machines.until(lambda: all(intact in machine.broker.failure_detector.recently_closed() for machine in restarted))
    machines.wires.mend(first.host, second.host)
    machines.wires.mend(second.host, first.host)
    machines.until(lambda: first.ready and second.ready and intact not in machines.partition().isr)
    assert (machines.partition().leader, machines.partition().elr) == (-1, (intact,))
    if away == "stopped":
        machines[intact].start()
    machines.wires.heal()
    machines.wait_until_in_sync()
    assert [log_end(machines, node_id) for node_id in IDS] == [1, 1, 1]
