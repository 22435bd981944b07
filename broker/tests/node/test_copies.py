"""Tests that a node started from a copied data directory does not disturb the cluster that the copy came from.

The originals run on the hosts b1 to b3, and the copies on c1 to c3. A node recognises a copy by its location file
(`last_location.FILE`), which records where the directory last ran.
"""

import posixpath

import pytest
from tinykraft.log.properties import DirectoryError
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft.node import last_location
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.metadata import MetadataRequest

from .machines import IDS, Machine, Machines


def voters(**hosts: tuple[int, ...]) -> str:
    """Build controller.quorum.voters. Each keyword is the first letter of the hosts: b for originals, c for copies."""
    return ",".join(f"{node_id}@{letter}{node_id}:9093" for letter, node_ids in hosts.items() for node_id in node_ids)


def copy_of(original: Machines, node_ids: tuple[int, ...], quorum: str, directory: str = "/copy") -> Machines:
    """Return new machines on the same network, with copies of the files of these nodes."""
    copies = Machines(controller_quorum_voters=quorum, log_dirs=directory)
    copies.time, copies.wires = original.time, original.wires
    copies.client = SimulatedNetwork(original.wires, "client-of-copies")
    copies.machines = {node_id: Machine(copies, node_id) for node_id in node_ids}
    for node_id, copy in copies.machines.items():
        copy.host = f"c{node_id}"
        copy.network = SimulatedNetwork(original.wires, copy.host)
        copy._incarnations = 100  # This changes the random seed, so that the copy's ids differ from the original's.
        for path, content in original[node_id].storage.files().items():
            target = directory + path.removeprefix("/data")
            copy.storage.make_directory(posixpath.dirname(target))
            copy.storage.write_atomically(target, content)
    return copies


def registrations(machines: Machines) -> dict[int, tuple[int, bool]]:
    """Return each broker's epoch and whether it is fenced, according to the active controller."""
    known = machines[machines.controller].broker.metadata.image.brokers
    return {node_id: (broker.epoch, broker.fenced) for node_id, broker in known.items()}


@pytest.mark.full
@pytest.mark.parametrize(("started", "quorum"), [(IDS, IDS), ((2, 3), IDS), ((1,), (1,)), ((2,), (2,))])
@pytest.mark.parametrize("is_running", [True, False])
def test_copies_and_their_clients_never_reach_the_original(
    machines: Machines, started: tuple[int, ...], quorum: tuple[int, ...], *, is_running: bool
) -> None:
    """`started` are the copied nodes, `quorum` their voters, and `is_running` whether the original ran while being copied."""
    machines.create("u", (3, 1, 2))
    for node_id in () if is_running else IDS:
        machines[node_id].stop()
    copies = copy_of(machines, started, voters(c=quorum))
    if not is_running:
        for node_id in IDS:
            machines[node_id].kill()
        machines.start()
    lines: list[str] = []
    machines.wires.watch = lines.append  # Record the network's trace.
    for node_id in started:
        copies[node_id].start()
    assert copies.until(lambda: any(machine.ready for machine in copies.up)) < 4000
    first = next(machine.node_id for machine in copies.up if machine.ready)
    assert {broker.host[0] for broker in copies.ask(first, MetadataRequest(topics=None)).brokers} == {"c"}
    copies.until(lambda: all(machine.ready for machine in copies.up))
    machines.run(1000)
    if started == IDS:
        copies.wait_until_in_sync()
        assert copies.produce() is ErrorCode.NONE
    assert [line for line in lines if line.startswith(("c1", "c2", "c3")) and " to b" in line] == []
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.full
@pytest.mark.parametrize("directory", ["/copy", "/data"])
@pytest.mark.parametrize("quorum", [voters(b=IDS), voters(b=(1, 3), c=(2,)), voters(b=(1,), c=(2, 3))])
def test_a_copy_does_not_join_the_quorum_of_the_original(machines: Machines, quorum: str, directory: str) -> None:
    copy = copy_of(machines, (2,), quorum, directory)[2]
    with pytest.raises(DirectoryError, match=f"is a copy of .* node 2 at b2:9093, .* names 1@b1:9093.* remove {directory}/"):
        copy.start()


def test_copy_is_detected_after_a_power_cut(machines: Machines) -> None:
    machines[2].kill("torn")  # A power cut.
    with pytest.raises(DirectoryError, match="is a copy of"):
        copy_of(machines, (2,), voters(b=IDS))[2].start()


def test_a_backup_is_restored_in_the_place_of_its_node(machines: Machines) -> None:
    machines[2].kill()
    restored = copy_of(machines, (2,), voters(b=IDS))[2]
    restored.host, restored.network = machines[2].host, machines[2].network
    restored.start()
    machines.until(lambda: restored.ready)


@pytest.mark.full
@pytest.mark.parametrize("content", [b"", b"\0\xff", b"[]", b'{"directory": 1, "formatted_ms": 1, "own": 1, "others": 1}'])
def test_damaged_location_file_is_rewritten(machines: Machines, content: bytes) -> None:
    path = f"/data/{last_location.FILE}"
    written = machines[2].storage.read(path)
    machines[2].kill()
    machines[2].storage.write_atomically(path, content)
    machines.start(2)
    assert machines[2].storage.read(path) == written


@pytest.mark.ci
def test_a_second_process_does_not_take_the_registration_of_a_live_broker(machines: Machines) -> None:
    """This holds when its connections end, which looks like the broker's death, and also after a controller failover."""
    controller = machines.controller
    node_id = next(candidate for candidate in IDS if candidate != controller)
    before = registrations(machines)
    second = copy_of(machines, (node_id,), voters(b=IDS))[node_id]
    second.storage.remove(f"/copy/{last_location.FILE}")  # Without this file the copy is not recognised, and starts.
    second.start()
    for _ in range(5):
        machines.run(700)
        machines.wires.cut_connections(second.host, machines[controller].host)
        machines.wires.cut_connections(machines[node_id].host, machines[controller].host)
    machines[controller].broker.driver.core.resign(machines.time.now_ms)
    machines.run(5000)
    assert not second.ready
    assert registrations(machines) == before
    assert machines.produce() is ErrorCode.NONE


@pytest.mark.full
def test_a_node_that_has_moved_alone_and_becomes_the_controller_fences_nobody(caplog: pytest.LogCaptureFixture) -> None:
    """The node restarts with a new advertised address. Several seeds are tried, so that it wins the election in some."""
    elected = 0
    for seed in range(12):
        machines = Machines(seed)
        machines.start()
        moved = machines[machines.controller]
        moved.kill()
        machines.settings["advertised.listeners"] = "PLAINTEXT://elsewhere:9092"
        machines.start(moved.node_id)
        elected += machines.controller == moved.node_id
    assert elected, "it never became the controller"
    assert [line for line in caplog.messages if "may have moved" in line] == []
