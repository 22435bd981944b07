"""Tests that the AlterReplicaLogDirs handler accepts only the broker's single log directory."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirTopic,
)


@pytest.mark.parametrize(
    ("path", "index", "code"),
    [("/data", 0, "NONE"), ("/other", 0, "LOG_DIR_NOT_FOUND"), ("/data", 1, "UNKNOWN_TOPIC_OR_PARTITION")],
)
def test_only_the_current_directory_of_an_existing_partition_is_accepted(node, path, index, code):
    node.topic("t")
    directory = AlterReplicaLogDir(path=path, topics=[AlterReplicaLogDirTopic(name="t", partitions=[index])])
    assert node.ask(AlterReplicaLogDirsRequest(dirs=[directory])).results[0].partitions[0].error_code == ErrorCode[code]


@pytest.mark.parametrize(("length", "code"), [(213, "NONE"), (214, "INVALID_TOPIC_EXCEPTION")])
def test_name_must_leave_room_for_the_suffix_of_a_moving_replica(node, length, code):
    node.topic("t" * length)
    directory = AlterReplicaLogDir(path="/data", topics=[AlterReplicaLogDirTopic(name="t" * length, partitions=[0])])
    assert node.ask(AlterReplicaLogDirsRequest(dirs=[directory])).results[0].partitions[0].error_code == ErrorCode[code]
