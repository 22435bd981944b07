"""The metadata of a dynamic quorum (`kraft.version=1`) is refused, in a directory and from a leader."""

from uuid import UUID

import pytest
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.raft_records import KRaftVersionRecord
from tinykraft_wire.record.builder import ControlType, build_control_batch

from .conftest import Machine
from .machines import Machines

METADATA = "/data/__cluster_metadata-0"
SNAPSHOT, SEGMENT = f"{METADATA}/{0:020}-{0:010}.checkpoint", f"{METADATA}/{0:020}.log"
REFUSAL = "has kraft.version=1, a dynamic quorum, which is not supported yet"


def level_batch(level: int) -> bytes:
    return build_control_batch(ControlType.KRAFT_VERSION, b"".join(codec.encode(KRaftVersionRecord(k_raft_version=level), 0)), 0)


def format_as_kafka(machine: Machine, path: str, level: int) -> None:
    machine.storage.make_directory(METADATA)
    machine.storage.write_atomically("/data/meta.properties", MetaProperties("c", 1, UUID(int=1000)).render())
    machine.storage.write_atomically(path, level_batch(level))


@pytest.mark.parametrize("path", [SNAPSHOT, SEGMENT])
def test_a_directory_of_a_dynamic_quorum_is_refused_unchanged(machine: Machine, path: str) -> None:
    format_as_kafka(machine, path, 1)
    before = machine.storage.files()
    for _ in range(2):
        with pytest.raises(DirectoryError, match=f"log.dirs=/data {REFUSAL}"):
            machine.start()
        machine.kill()
    assert {path: content for path, content in machine.storage.files().items() if path != "/data/.lock"} == before


def test_level_0_is_a_static_quorum(machine: Machine) -> None:
    format_as_kafka(machine, SNAPSHOT, 0)
    assert machine.start().driver.is_leader


def test_a_directory_that_an_earlier_release_ran_opens_until_apache_kafka_has_run_it(machine: Machine) -> None:
    machine.stop(machine.start())
    machine.storage.write_atomically(SNAPSHOT, level_batch(1))
    machine.stop(machine.start())
    state = machine.storage.read(f"{METADATA}/quorum-state")
    machine.storage.write_atomically(f"{METADATA}/quorum-state", state.replace(b'"data_version":0', b'"data_version":1'))
    with pytest.raises(DirectoryError, match=REFUSAL):
        machine.start()


def test_a_follower_stops_before_it_stores_the_level(machines: Machines) -> None:
    leader = machines[machines.controller].broker.driver
    follower = machines[machines.controller % 3 + 1]
    offset = leader.log.append_own(level_batch(1), leader.epoch, 0).last_offset
    machines.until(lambda: bool(follower.fatal))
    assert REFUSAL in follower.fatal[0]
    assert follower.broker.driver.log.log_end_offset <= offset
