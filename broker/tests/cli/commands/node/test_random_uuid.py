"""Tests that `tinykraft random-uuid` prints usable cluster ids."""

import pytest
from tinykraft.cli.commands.node.random_uuid import main
from tinykraft_wire.protocol.types import uuid_from_base64


def test_each_call_prints_a_different_valid_id(capsys: pytest.CaptureFixture[str]) -> None:
    assert [main([]) for _ in range(20)] == [0] * 20
    ids = capsys.readouterr().out.split()
    assert len(set(ids)) == 20
    # As in kafka-storage.sh, no id is zero, and none begins with a dash, which would look like an option.
    assert all(uuid_from_base64(cluster_id).int and not cluster_id.startswith("-") for cluster_id in ids)
