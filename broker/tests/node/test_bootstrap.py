"""Tests of the feature levels in `bootstrap.checkpoint`, and of raising them in a running simulated cluster.

That file holds the feature levels, such as `metadata.version`, that were chosen when the directory was formatted; without it the
newest apply.
"""

import logging

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.log.log_manager import LogManager
from tinykraft.metadata.features import NEWEST_LEVELS
from tinykraft.metadata.records import decode_record
from tinykraft.metadata.snapshot import image_batches
from tinykraft.node.bootstrap import read_bootstrap, write_bootstrap
from tinykraft.node.identity import format_directory
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

from .conftest import Machine
from .machines import CLUSTER_ID, IDS, Machines


def test_only_supported_feature_levels_are_taken_from_the_file(machine: Machine) -> None:
    machine.storage.make_directory("/data")
    assert read_bootstrap(machine.storage, "/data") == NEWEST_LEVELS
    # This broker supports `metadata.version` up to 30, and no `streams.version`.
    write_bootstrap(machine.storage, "/data", {"metadata.version": 31, "streams.version": 1, "transaction.version": 1})
    assert read_bootstrap(machine.storage, "/data") == {"metadata.version": 30, "transaction.version": 1}


@pytest.mark.parametrize("content", [b"", b"no snapshot" * 20])
def test_damaged_bootstrap_file_does_not_prevent_a_start(
    machine: Machine, content: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    machine.stop(machine.start())
    machine.storage.write_atomically("/data/bootstrap.checkpoint", content)
    with caplog.at_level(logging.WARNING):
        assert machine.start().metadata.image.features == NEWEST_LEVELS
    assert "/data/bootstrap.checkpoint is damaged" in caplog.text


def test_a_cluster_of_the_oldest_level_works_and_is_raised_through_any_broker() -> None:
    # Format all nodes with the oldest supported level.
    machines = Machines()
    for node_id in IDS:
        machine = machines[node_id]
        logs = LogManager(machine.storage, machine.clock, "/data", lambda failure: None)
        logs.claim()
        format_directory(logs, machine.storage, CLUSTER_ID, node_id, Randomness(node_id), levels={"metadata.version": 7})
        logs.release()
    machines.start()
    machines.create()
    # Failover works at that level.
    leader = machines.partition().leader
    machines[leader].kill()
    machines.until(lambda: machines.partition().leader not in (leader, -1))
    machines.start(leader)
    machines.wait_until_in_sync()
    assert machines.produce() is ErrorCode.NONE
    # Controllers do not register at that level, and records are written in their old versions.
    image = machines[1].broker.metadata.image
    assert (image.features, image.controllers) == ({"metadata.version": 7}, {})
    # The third byte of a record is its version.
    versions = {type(decode_record(value)).__name__: value[2] for batch in image_batches(image) for value in batch}
    assert (versions["RegisterBrokerRecord"], versions["PartitionRecord"]) == (1, 0)

    # Raise all features through a node that is not the active controller.
    follower = next(node_id for node_id in IDS if node_id != machines.controller)
    updates = [FeatureUpdateKey(feature=name, max_version_level=level) for name, level in NEWEST_LEVELS.items()]
    assert machines.ask(follower, UpdateFeaturesRequest(feature_updates=updates)).error_code == ErrorCode.NONE
    machines.until(lambda: all(len(machine.broker.metadata.image.controllers) == len(IDS) for machine in machines.up))
    assert [machine.broker.metadata.image.features for machine in machines.up] == [NEWEST_LEVELS] * len(IDS)
    machines.create("later")
    assert (machines.produce(), machines.produce("later")) == (ErrorCode.NONE, ErrorCode.NONE)
