"""Tests that a group coordinator which reaches no other node returns none of the offsets that its successor has changed."""

from typing import Any

import pytest
from simulation.script import Client, Script
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.scenario import TOPIC
from simulation.world import Host
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics

pytestmark = [pytest.mark.usefixtures("as_in_a_worker"), pytest.mark.full]
GROUP = "late"


def coordinator_is_cut_off(run: ScriptedCluster) -> None:
    client = Client(run.simulation, "latecomer", [host.name for host in run.hosts])

    def ask(host: Host, request: Any) -> Any:
        def send() -> Script:
            return (yield client.send_request(request, host=host.name, version_max=9))

        return run.complete("a response", client, send())

    key = run.offsets_partition(GROUP)
    old = run.leader(key)
    run.isolate(old)
    run.wait_for_new_leader(key, old)
    partitions = [OffsetCommitRequestPartition(partition_index=0, committed_offset=1)]
    commit = OffsetCommitRequest(group_id=GROUP, topics=[OffsetCommitRequestTopic(name=TOPIC, partitions=partitions)])
    for _ in range(20):  # The successor may still be loading.
        if not ask(run.leader(key), commit).topics[0].partitions[0].error_code:
            break
        run.let_pass(50)
    else:
        pytest.fail("the new coordinator accepts no commit")
    run.wait_until("the old coordinator has noticed", old.broker.services.is_cut_off)
    group = OffsetFetchRequestGroup(group_id=GROUP, topics=[OffsetFetchRequestTopics(name=TOPIC, partition_indexes=[0])])
    for is_stable in (False, True):
        (found,) = ask(old, OffsetFetchRequest(groups=[group], require_stable=is_stable)).groups
        # The old state has no offset, so a consumer with `auto.offset.reset=latest` would skip all records after the first.
        assert (found.error_code, found.topics) == (ErrorCode.NOT_COORDINATOR, [])
    client.close()


def test_a_coordinator_that_is_cut_off_returns_no_old_offsets() -> None:
    ScriptedCluster(coordinator_is_cut_off, "cluster", 0).run()
