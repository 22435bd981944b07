"""Tests that simulated runs meet Windows' rules for open files in every activity that removes or renames files.

A script is a fixed sequence of faults (`simulation.scripted`). A run raises InvariantBroken if a broker removes, renames or
replaces a file that it still has open.
"""

from functools import partial
from typing import Any

import pytest
from simulation.scripted import SCRIPTS, run
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.cluster_scripts import GROUP, TOPIC
from tinykraft.log.file_names import DELETED
from tinykraft.log.local_log import LocalLog
from tinykraft.log.log_manager import LogManager
from tinykraft.log.segment import Segment
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.raft.snapshots import SnapshotStore
from tinykraft.storage.simulated import STILL_OPEN, SimulatedStorage

from simulation import cluster

from .biting import assert_found
from .seeds import FIXED_SEED

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# For each activity: a script, and the method that does its work on the disk.
ACTIVITIES = {
    "retention": ("records-expire-under-a-scanner", LocalLog, "apply_retention"),
    "compaction": ("keys-are-written-twice", LocalLog, "replace"),
    "truncation": ("leader-is-cut-off", LocalLog, "truncate_to"),
    "move": ("move-waits-for-a-dead-broker", LogManager, "delete"),
    "snapshot": ("controller-dies", SnapshotStore, "remove"),
    "topic deletion": ("broker-dies-after-answering", LogManager, "delete"),
}


def records_expire_under_a_scanner(scenario: ScriptedCluster) -> None:
    key = scenario.partition
    leader = scenario.leader(key)
    scenario.oracle.expires = True
    scenario.let_pass(6000)
    leader.storage.hold_files(path for path in leader.storage.files() if path.endswith(".log"))
    scenario.complete("limited retention", scenario.admin, scenario.admin.set_config(key[0], "retention.ms", "4000"))
    scenario.wait_until("a deletion is refused", lambda: leader.storage.event_counts["file in use"])
    assert scenario.log(leader, key).start == 0
    leader.storage.hold_files(())
    scenario.wait_until("the segment is deleted", lambda: scenario.log(leader, key).start > 0)
    scenario.complete("lifted the limit", scenario.admin, scenario.admin.set_config(key[0], "retention.ms", "-1"))


def compaction_takes_a_coordinator_offline(scenario: ScriptedCluster) -> None:
    key = scenario.offsets_partition(GROUP)
    host = scenario.leader(key)
    assert host.broker is not None
    services, directory = host.broker.services, f"/{CONSUMER_OFFSETS}-{key[1]}/"
    host.storage.hold_files([min(path for path in host.storage.files() if directory in path and path.endswith(".log"))])
    scenario.wait_until("the log is offline", lambda: (CONSUMER_OFFSETS, key[1]) not in services.replicas.partitions)
    # Without the log's high watermark, the coordinator would take acknowledged commits for pending, and return older offsets.
    assert services.groups.runtime.loads(key[1])
    host.storage.hold_files(())
    scenario.wait_for_more("acknowledged commits", lambda: scenario.oracle.settled(GROUP, TOPIC, 0))


def test_a_coordinator_serves_nothing_while_its_log_is_offline_and_then_continues() -> None:
    ScriptedCluster(compaction_takes_a_coordinator_offline, "cluster", FIXED_SEED).run()


@pytest.mark.soak  # The scripts run in the full tier too; this only shows what they reach.
@pytest.mark.parametrize(("script", "owner", "method"), ACTIVITIES.values(), ids=ACTIVITIES)
def test_activity_changes_files_under_the_rules(script: str, owner: type, method: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(cluster.SETTINGS, "log.retention.check.interval.ms", "500")
    retention = partial(ScriptedCluster, records_expire_under_a_scanner, "cluster")
    monkeypatch.setitem(SCRIPTS, "records-expire-under-a-scanner", retention)
    work, check = getattr(owner, method), SimulatedStorage._need_closed
    checked = []

    def check_and_note(self: SimulatedStorage, node: Any, path: str) -> None:
        checked.append(node)
        check(self, node, path)

    def watched(*arguments: Any, **options: Any) -> Any:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(SimulatedStorage, "_need_closed", check_and_note)
            return work(*arguments, **options)

    monkeypatch.setattr(owner, method, watched)
    run(FIXED_SEED, script)
    assert any(node is not None for node in checked)


def test_a_removal_without_close_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    rename = Segment.rename

    def rename_and_leak(self: Segment, suffix: str) -> list[str]:
        paths = rename(self, suffix)
        if suffix.endswith(DELETED):
            self.log.storage.open(self.log.path)
        return paths

    monkeypatch.setitem(cluster.SETTINGS, "log.segment.delete.delay.ms", "0")
    monkeypatch.setattr(Segment, "rename", rename_and_leak)
    assert_found("keys-are-written-twice", FIXED_SEED, STILL_OPEN)
