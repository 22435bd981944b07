"""Tests of voters that lose their disks in a simulated cluster.

A voter with an empty disk recovers by itself, and never elects a node that lacks committed metadata. If too much was lost, a node
stops instead of overwriting its own log.

A voter is a member of the Raft quorum that stores the metadata; `broker.driver` is its Raft part. `machines.start(...)` waits
until those nodes serve, and fails if they never do; `machines[n].start()` does not wait.
"""

import posixpath
import random

import pytest
from repeats import soak_after
from tinykraft.metadata.image import NO_LEADER
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest

from .machines import IDS, Machine, Machines
from .test_roles import shaped

pytestmark = pytest.mark.ci
METADATA = "/data/__cluster_metadata-0"
ELECTIONS_MS = 5000  # Long enough for several elections.
PAST_RECOVERY_MS = 35_000  # Longer than unclean.recovery.timeout.ms.


def replace_disk(machine: Machine, files: dict[str, bytes] | None = None) -> None:
    """Replace a machine's disk with an empty one, or with one that has these files."""
    if machine.up:
        machine.kill()
    machine.storage = SimulatedStorage(machine.clock)
    for path, content in (files or {}).items():
        machine.storage.make_directory(posixpath.dirname(path))
        machine.storage.write_atomically(path, content)


def who_knows(machines: Machines, topic: str) -> list[int]:
    """Return the running nodes whose metadata has this topic."""
    return [machine.node_id for machine in machines.up if topic in machine.broker.metadata.image.topics]


def segment_files(machine: Machine) -> dict[str, bytes]:
    return {path: content for path, content in machine.storage.files().items() if path.endswith(".log")}


def kept_without_node_3(machines: Machines) -> None:
    """Stop node 3; then nodes 1 and 2 commit the topic `kept` and a record, and are killed."""
    machines[3].stop()
    machines.create("kept", (1, 2))
    assert machines.produce("kept") is ErrorCode.NONE
    machines.run(1000)
    machines[1].kill()
    machines[2].kill()


@pytest.mark.parametrize("node_id", IDS)
def test_a_disk_that_is_replaced_while_the_others_are_up_heals(machines: Machines, node_id: int) -> None:
    replace_disk(machines[node_id])
    machines.start(node_id)
    machines.wait_until_in_sync()
    assert machines[node_id].broker.logs.logs["t", 0].log_end_offset == 1
    # Its vote counts again, also after a restart.
    for machine in machines.up:
        machine.kill()
    machines.start(node_id, node_id % 3 + 1)  # With only one other node, a majority needs this vote.


def test_one_of_two_voters_recovers_from_a_replaced_disk() -> None:
    machines = Machines(controller_quorum_voters="1@b1:9093,2@b2:9093")
    machines.start(1, 2)
    machines.create("t", (1, 2))
    replace_disk(machines[machines.controller])
    machines.start(*(node_id for node_id in (1, 2) if not machines[node_id].up))
    assert who_knows(machines, "t") == [1, 2]


def test_a_new_cluster_does_not_wait_for_all_voters() -> None:
    machines = Machines()
    machines.start(1, 2)
    machines.create("t", (1, 2))
    machines.start(3)
    assert who_knows(machines, "t") == [1, 2, 3]


@pytest.mark.parametrize("seed", soak_after(2, range(4)))
def test_a_power_cut_right_after_the_first_vote_does_not_leave_an_empty_voter(seed: int) -> None:
    """Node 3 is never started, so a voter that had lost its vote would wait for it for ever."""
    machines = Machines()
    for node_id in (1, 2):
        machines[node_id].start()
    machines.until(lambda: any(machine.broker.driver.is_leader for machine in machines.up))
    voter = next(machine for machine in machines.up if not machine.broker.driver.is_leader)
    for machine in machines.up:
        machine.kill()
    voter.storage.crash(random.Random(seed), "torn")  # A power cut.
    assert voter.storage.exists(f"{METADATA}/quorum-state")
    machines.start(1, 2)


@pytest.mark.full
@pytest.mark.parametrize("restarts", [False, True])
def test_voter_with_an_empty_disk_does_not_elect_a_node_that_may_lack_metadata(
    machines: Machines, caplog: pytest.LogCaptureFixture, *, restarts: bool
) -> None:
    kept_without_node_3(machines)
    replace_disk(machines[2])
    machines[2].start()
    machines[3].start()
    machines.run(ELECTIONS_MS)
    if restarts:
        machines[2].kill()
        machines[2].start()
        machines.run(ELECTIONS_MS)
    assert not any(machine.broker.driver.is_leader for machine in machines.up)
    assert "node 2 started on an empty directory in a cluster that has metadata, and does not vote yet: node 1 may" in caplog.text
    machines[1].start()
    machines.until(lambda: all(machine.ready for machine in machines.up))
    assert who_knows(machines, "kept") == [1, 2, 3]


@pytest.mark.parametrize("seed", soak_after(1, range(3)))
def test_two_empty_voters_elect_the_one_that_runs(seed: int) -> None:
    machines = Machines(seed)
    machines.start()
    machines.create()
    for node_id in (2, 3):
        replace_disk(machines[node_id])
    machines.start(2, 3)
    assert who_knows(machines, "t") == [1, 2, 3]


def restart_controller(machines: Machines) -> None:
    controller = machines.controller
    machines[controller].kill()
    machines.start(controller)


@pytest.mark.full
@pytest.mark.parametrize(
    ("elections", "topics"),
    [
        pytest.param(0, 0, id="in-the-same-epoch"),
        pytest.param(3, 0, id="with-a-shorter-log"),
        pytest.param(3, 40, id="with-the-same-offsets-and-epochs"),
    ],
)
def test_a_node_stops_rather_than_follow_another_history(machines: Machines, elections: int, topics: int) -> None:
    """Two voters have lost their disks while the third was down, and founded the cluster anew."""
    survivor = machines[machines.controller]
    others = [node_id for node_id in IDS if node_id != survivor.node_id]
    survivor.kill()
    before = segment_files(survivor)
    for node_id in others:
        replace_disk(machines[node_id])
    machines.start(*others)
    for number in range(topics):
        machines.create(f"new-{number}", tuple(others))
    for _ in range(elections):
        restart_controller(machines)
    for attempt in (1, 2):
        survivor.start()
        machines.until(lambda attempt=attempt: len(survivor.fatal) == attempt or survivor.ready)
        assert not survivor.ready
        assert "The voters have different histories of the metadata" in survivor.fatal[-1]
        survivor.kill()
        assert segment_files(survivor) == before
    # Follow the advice in the error message.
    for node_id in others:
        replace_disk(machines[node_id])
    machines.start()
    assert who_knows(machines, "t") == [1, 2, 3]
    machines.wait_until_in_sync()
    assert [machine.broker.logs.logs["t", 0].log_end_offset for machine in machines.up] == [1, 1, 1]


def test_node_stops_rather_than_truncate_metadata_that_a_restored_voter_lacks(machines: Machines) -> None:
    backup = machines[2].storage.files()
    kept_without_node_3(machines)
    before = segment_files(machines[1])
    replace_disk(machines[2], backup)
    machines.start(2, 3)
    for _ in range(2):
        restart_controller(machines)
    machines[1].start()
    machines.until(lambda: bool(machines[1].fatal) or machines[1].ready)
    assert "leads the quorum without the metadata that was committed at offset" in "".join(machines[1].fatal)
    assert segment_files(machines[1]) == before


@pytest.mark.full
@pytest.mark.parametrize("content", [b"", b"torn", b"\x7f" * 24])
def test_damaged_committed_offset_file_is_ignored(machines: Machines, content: bytes) -> None:
    machines[1].kill()
    assert machines[1].storage.exists(f"{METADATA}/committed-offset")
    machines[1].storage.write_atomically(f"{METADATA}/committed-offset", content)
    machines.start(1)
    assert machines[1].fatal == []


@pytest.mark.parametrize("restarts", [pytest.param(0, id="in-the-same-epoch"), pytest.param(2, id="in-a-later-epoch")])
def test_node_misconfigured_as_its_own_quorum_does_not_stop_the_others(caplog: pytest.LogCaptureFixture, restarts: int) -> None:
    """Node 3 has the same cluster id and another history, but its responses show that it belongs to another quorum."""
    alone = {"controller.quorum.voters": "3@b3:9093"}
    machines = Machines()
    machines.settings = alone
    for _ in range(restarts):
        machines.start(3)
        machines[3].kill()
    machines.settings = {}
    machines.start(1, 2)
    machines.create("t", (1, 2))
    machines.settings = alone
    machines.start(3)
    machines.run(ELECTIONS_MS)
    assert [machine.fatal for machine in machines.up] == [[], [], []]
    assert machines[1].broker.driver.leader_id in (1, 2)
    assert machines.produce() is ErrorCode.NONE
    assert "node 3 at b3:9093 responded with INCONSISTENT_VOTER_SET" in caplog.text


def last_leader_on_a_new_disk(replicas: tuple[int, ...] = (1, 2)) -> Machines:
    """Return brokers 1 and 2 with the controller 3. Both crash after one record, and the last leader, 1, returns empty."""
    machines = shaped("bbc", min_insync_replicas="1")
    machines.start()
    machines.create("t", replicas)
    assert machines.produce() is ErrorCode.NONE
    machines[2].kill()
    machines.until(lambda: machines.partition().isr == (1,))
    replace_disk(machines[1])
    machines.start(1)
    return machines


@pytest.mark.parametrize("controller_restarts", [False, True])
def test_a_last_leader_on_a_new_disk_waits_for_the_intact_replica(
    controller_restarts: bool, caplog: pytest.LogCaptureFixture
) -> None:
    machines = last_leader_on_a_new_disk()
    if controller_restarts:
        machines.run(5000)
        machines[3].kill()
        machines.start(3)
    machines.run(PAST_RECOVERY_MS)
    assert machines.partition().leader == NO_LEADER
    (line,) = [line for line in caplog.messages if "leader-election --election-type unclean" in line]
    assert "t-0" in line
    machines.start(2)
    machines.wait_until_in_sync()
    machines.run(1000)
    logs = [machines[node_id].broker.logs for node_id in (1, 2)]
    assert [own.logs["t", 0].log_end_offset for own in logs] == [1, 1]
    assert machines.partition().directories == tuple(own.meta.directory_id for own in logs)


def test_an_operator_can_elect_a_last_leader_on_a_new_disk() -> None:
    machines = last_leader_on_a_new_disk()
    machines.ask(1, ElectLeadersRequest(election_type=1, topic_partitions=None))
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.parametrize("replicas", [(1,), (1, 2)])
def test_a_partition_whose_replicas_all_have_new_disks_comes_back(replicas: tuple[int, ...]) -> None:
    machines = last_leader_on_a_new_disk(replicas)
    if 2 in replicas:
        replace_disk(machines[2])
        machines.start(2)
    assert machines.produce() is ErrorCode.NONE


def test_partitions_without_a_leader_do_not_hold_up_the_assignment_of_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft.node.directory_assignment.REPLICAS_PER_REQUEST", 1)
    machines = last_leader_on_a_new_disk()
    machines.create("sole", (1,))
    replace_disk(machines[1])
    machines.start(1)
    machines.until(lambda: machines.partition("sole").directories == (machines[1].broker.logs.meta.directory_id,))
