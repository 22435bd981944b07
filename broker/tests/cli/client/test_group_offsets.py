"""Tests committing and reading a group's offsets, and the retries at its coordinator, against a real broker."""

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import commit, committed, with_coordinator_retries
from tinykraft.cli.failures import Unavailable
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from ..conftest import Fresh, MakeTopic


def test_committed_offsets_are_read_back(cluster: Cluster, make_topic: MakeTopic, fresh: Fresh) -> None:
    topic, group = make_topic(2), fresh("group")
    assert committed(cluster, group) == {}
    commit(cluster, group, {})
    assert committed(cluster, group) == {}
    commit(cluster, group, {(topic, 0): 3, (topic, 1): 0})
    commit(cluster, group, {(topic, 0): 7})
    found = committed(cluster, group)
    assert {partition: stored.offset for partition, stored in found.items()} == {(topic, 0): 7, (topic, 1): 0}
    assert found[topic, 0].leader_epoch == -1


def test_commit_error_names_the_rejected_partition(cluster: Cluster, fresh: Fresh) -> None:
    group = fresh("group")
    with pytest.raises(KafkaError, match=f"group '{group}', nowhere-0: This server does not host"):
        commit(cluster, group, {("nowhere", 0): 1})


def test_commit_by_an_unknown_member_is_rejected(cluster: Cluster, make_topic: MakeTopic, fresh: Fresh) -> None:
    topic, group = make_topic(), fresh("group")
    # The group does not exist in the first round. The commit without a member at the end of that round creates it.
    for expected in (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNKNOWN_MEMBER_ID):
        with pytest.raises(KafkaError) as raised:
            commit(cluster, group, {(topic, 0): 1}, generation_id=5, member_id="nobody")
        assert raised.value.code is expected
        commit(cluster, group, {(topic, 0): 0})


def test_coordinator_is_looked_up_again_after_it_moves(cluster: Cluster, fresh: Fresh) -> None:
    group = fresh("group")
    first = cluster.coordinator(group)
    errors = [ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS]

    def ask() -> bool:
        if errors:
            raise KafkaError(errors.pop(0))
        return cluster.coordinator(group) is first

    assert with_coordinator_retries(cluster, group, ask) is False  # The successful attempt used a new connection.


def test_unresponsive_coordinator_is_retried_once(cluster: Cluster, fresh: Fresh) -> None:
    group = fresh("group")
    cluster.coordinator(group).close()
    assert committed(cluster, group) == {}
    asked = []

    def silent() -> None:
        asked.append(group)
        raise Unavailable("no response in time")

    with pytest.raises(Unavailable):
        with_coordinator_retries(cluster, group, silent)
    assert len(asked) == 2
