"""Tests of a simulated cluster with bad sectors, slow fsyncs or few file descriptors: the damage must stay local."""

from typing import Any

import pytest
from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic

from .machines import IDS, Machines

FIRST_SEGMENT = f"{0:020d}.log"
# How long the partitions' fsync queue is blocked: longer than any timeout of the metadata quorum.
BUSY_MS = 60_000


def fetch(machines: Machines, node_id: int, *topics: str) -> dict[str, tuple[ErrorCode, int]]:
    """Fetch partition 0 of several topics in one request; return each topic's error code and number of bytes."""
    image = machines[node_id].broker.metadata.image
    names = {image.topics[name].topic_id: name for name in topics}
    asked = [
        FetchTopic(topic_id=topic_id, partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)])
        for topic_id in names
    ]
    response: Any = machines.ask(node_id, FetchRequest(max_bytes=1 << 20, topics=asked))
    return {
        names[topic.topic_id]: (ErrorCode(topic.partitions[0].error_code), len(topic.partitions[0].records or b""))
        for topic in response.responses
    }


def make_unreadable(machines: Machines, node_id: int, directory: str) -> None:
    """Make reads of the first segment's present bytes fail; later appends stay readable."""
    storage, path = machines[node_id].storage, f"/data/{directory}/{FIRST_SEGMENT}"
    storage.fail_reads(path, 0, storage.size(path))


def test_bad_sector_moves_the_leader_of_only_the_affected_partition(machines: Machines) -> None:
    leader = machines.partition().leader
    others = tuple(node_id for node_id in IDS if node_id != leader)
    machines.create("sound", (leader, *others))  # A healthy topic on the same leader.
    machines.produce("sound")
    make_unreadable(machines, leader, "t-0")
    found = fetch(machines, leader, "t", "sound")
    assert found["t"] == (ErrorCode.KAFKA_STORAGE_ERROR, 0)
    assert found["sound"][0] is ErrorCode.NONE
    assert found["sound"][1] > 0
    machines.until(lambda: machines.partition().leader != leader)
    machines.wait_until_in_sync()
    machines.until(lambda: machines[machines.partition().leader].broker.services.replicas.find("t", 0).is_leader)
    code, size = fetch(machines, machines.partition().leader, "t")["t"]
    assert (code, size > 0) == (ErrorCode.NONE, True)
    assert machines.produce() is ErrorCode.NONE
    assert machines.partition("sound").leader == leader
    assert [machine.fatal for machine in machines.up] == [[], [], []]


@pytest.mark.ci
def test_a_follower_that_needs_a_bad_sector_holds_up_no_other_partition(machines: Machines) -> None:
    """A follower catches up from the only other replica, which has a bad sector in one partition."""
    leader, follower = IDS[0], IDS[1]
    for name in ("broken", "sound"):
        machines.create(name, (leader, follower))
    machines[follower].kill()
    machines.until(lambda: machines.partition("broken").isr == machines.partition("sound").isr == (leader,))
    for name in ("broken", "sound"):
        machines.produce(name, acks=1)
    make_unreadable(machines, leader, "broken-0")
    machines.start(follower)
    machines.wait_until_in_sync("sound")
    assert machines.partition("broken").isr == (leader,)
    machines[leader].storage.heal_reads()
    machines.wait_until_in_sync("broken")


def test_partition_that_cannot_be_opened_does_not_hold_up_the_others(machines: Machines) -> None:
    """A broker restarts after a crash and meets a bad sector during recovery."""
    node_id = next(candidate for candidate in IDS if candidate != machines.controller)
    machines.create("sound")
    machines[node_id].kill()
    make_unreadable(machines, node_id, "t-0")
    machines.start(node_id)
    machines.wait_until_in_sync("sound")
    assert node_id not in machines.partition().isr
    machines[node_id].storage.heal_reads()
    machines.wait_until_in_sync()
    assert machines[node_id].fatal == []


def test_a_controller_that_cannot_read_the_metadata_lets_another_lead(machines: Machines) -> None:
    controller = machines.controller
    lagging = next(node_id for node_id in IDS if node_id != controller)
    machines[lagging].kill()
    machines.create("u", tuple(node_id for node_id in IDS if node_id != lagging))
    make_unreadable(machines, controller, f"{METADATA_TOPIC}-0")
    machines.start(lagging)
    assert machines.controller != controller
    assert "u" in machines[lagging].broker.metadata.image.topics
    assert machines[controller].fatal == []


def test_votes_and_metadata_do_not_wait_for_the_fsyncs_of_partitions(machines: Machines) -> None:
    controller = machines.controller
    for node_id in IDS:
        machines[node_id].storage.delay_fsyncs(BUSY_MS)
    machines[controller].kill()
    assert machines.until(lambda: any(machine.broker.controller.active for machine in machines.up)) < 3000
    began = machines.time.now_ms
    machines.create("u", tuple(machine.node_id for machine in machines.up))
    assert machines.time.now_ms - began < 1000


@pytest.mark.full
@pytest.mark.parametrize("spare", [0, 1, 3])
def test_log_files_are_closed_to_free_descriptors(machines: Machines, spare: int) -> None:
    """The process has at most a few descriptors left, as if connections had taken the rest."""
    for number in range(10):
        machines.create(f"t{number}")
        machines.produce(f"t{number}")
    for node_id in IDS:
        machines[node_id].storage.descriptors_max = machines[node_id].storage.descriptors + spare
    for number in range(30):
        machines.create(f"u{number}")
        assert machines.produce(f"u{number}") is ErrorCode.NONE
    for node_id in IDS:
        machines[node_id].broker.logs.flush_soon()
    machines.run(10_000)
    assert [machine.fatal for machine in machines.up] == [[], [], []]
    assert not any(partition.needs_flush for machine in machines.up for partition in machine.broker.logs.logs.values())
