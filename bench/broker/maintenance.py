"""Measures how long a broker stalls other clients during maintenance of 1 GiB of log, a million offsets or 100,000 producers.

Each scenario has its own brokers, whose logs are written directly while they are stopped (`stored_files`). Each `probe.measuring`
block is one row of the result. It ends when the effect of the work is visible and, if the work continues after that, when the
broker is idle again.
"""

import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from tinykraft.coordinator.ports import KeyValue
from tinykraft.group.records import offset_record
from tinykraft.log.log_manager import CLEAN_SHUTDOWN
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tinykraft.testing import Cluster
from tinykraft.testing.ports import free_ports
from tinykraft.testing.settings import HOST
from tinykraft.transaction import records as transaction_records
from tinykraft.transaction.metadata import TransactionMetadata
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from tinykraft_wire.protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse, TopicRequest
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tinykraft_wire.record.builder import build_batch

from bench.broker.large_requests import NAMES, PARTITIONS, RawClient
from bench.harness.brokers import DEFAULTS
from bench.harness.latency_probe import LatencyProbe
from bench.harness.stored_files import PRODUCERS, SmallBatches, now_ms, write_internal_topic, write_segments
from bench.report.table import Figures

OFFSETS, MANY_GROUPS, FEW_GROUPS, SEGMENTS = 1_000_000, 100_000, 10, 1000
TIMEOUT_SECONDS = 600.0
# The broker is idle when its event loop wants a core for less than this share of a second.
IDLE_SHARE = 0.7
# A whole round of compaction over the segment takes minutes, and all its steps are alike.
COMPACTION_SECONDS = 10
MONTH_MS = 30 * 24 * 3600 * 1000
GROUPS_PER_REQUEST = 5000
TOPIC_RESOURCE, BROKER_RESOURCE = 2, 4
GROUP_KEY, TRANSACTION_KEY = 0, 1
ONE_REPLICA = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


class Node:
    """One broker that can be restarted on the same directory. Inside `running`, `client` is connected to it."""

    def __init__(self, directory: Path) -> None:
        self.data = directory / "data"
        self.address, self.controller_address = ((HOST, port) for port in free_ports(2))
        self._log = directory / "log"

    @contextmanager
    def started(self, settings: dict[str, str] | None = None) -> Iterator["subprocess.Popen[str]"]:
        listener, controller = f"PLAINTEXT://{HOST}:{self.address[1]}", f"{HOST}:{self.controller_address[1]}"
        own = {
            "listeners": f"{listener},CONTROLLER://{controller}",
            "advertised.listeners": listener,
            "controller.quorum.voters": f"1@{controller}",
            "log.dirs": str(self.data),
            "producer.id.expiration.check.interval.ms": "3000",
        }
        overrides = [f"--override={name}={value}" for name, value in (own | ONE_REPLICA | (settings or {})).items()]
        command = [sys.executable, "-m", "tinykraft.cli.main", "start", *overrides]
        with self._log.open("a") as log, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            self.pid = process.pid
            try:
                yield process
            finally:
                process.terminate()

    def wait_until_ready(self, process: "subprocess.Popen[str]") -> None:
        assert process.stdout is not None
        if not process.stdout.readline().startswith("ready "):
            raise RuntimeError(f"the broker did not start: {self._log.read_text().splitlines()[-1]}")

    @contextmanager
    def running(self, settings: dict[str, str] | None = None) -> Iterator[None]:
        with self.started(settings) as process:
            self.wait_until_ready(process)
            with closing(RawClient([self.address])) as self.client:
                yield

    def create_internal_topic(self, key_type: int) -> None:
        request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=["any"])
        _until(lambda: not self.client.connection.ask(request, FindCoordinatorResponse).coordinators[0].error_code)

    def configure(self, resource_type: int, name: str, setting: str, value: str) -> None:
        resource = AlterConfigsResource(
            resource_type=resource_type, resource_name=name, configs=[AlterableConfig(name=setting, value=value)]
        )
        self.client.ask(IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse)

    def count_groups(self) -> int | None:
        """Return the number of groups, or None while the coordinator is loading."""
        response = self.client.connection.ask(ListGroupsRequest(), ListGroupsResponse)
        return None if response.error_code else len(response.groups)


def longest_waits() -> Figures:
    """Run all scenarios, and return the probe's longest response time during each kind of maintenance."""
    batches = SmallBatches()
    scenarios: list[Callable[[Node, LatencyProbe], None]] = [
        partial(large_segment, batches=batches),
        partial(recovery, batches=batches),
        *(partial(run, groups=groups) for groups in (MANY_GROUPS, FEW_GROUPS) for run in (deleted_offsets, expired_offsets)),
        transactional_ids,
        many_files,
    ]
    with closing(LatencyProbe()) as probe:
        follower(probe, batches)
        for scenario in scenarios:
            with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
                scenario(Node(Path(directory)), probe)
        return probe.figures


def follower(probe: LatencyProbe, batches: SmallBatches) -> None:
    """Measure the worst truncation: after a clean restart, broker 2 has no checkpoint in memory and replays the whole segment."""
    with Cluster(3, DEFAULTS) as cluster:
        addresses = [(HOST, cluster.brokers[node_id].port) for node_id in (1, 2)]
        with closing(RawClient(addresses)) as client:
            client.create(["big"], 1)
        cluster.stop(2)
        cluster.stop(1)
        ahead, behind = (cluster.brokers[node_id].data / "big-0" for node_id in (2, 1))
        batches.write(behind, batches.count - 4)
        batches.write(ahead, batches.count)
        cluster.start(2)
        with probe.measuring("a follower's truncation in a segment of 1 GiB", addresses[1]):
            cluster.start(1)
            _until(lambda: cluster.isr_of("big", 0) == [1, 2])
            _until_idle(cluster.brokers[2].pid)
        if _log_bytes(ahead) != _log_bytes(behind):
            raise RuntimeError("the follower has not truncated its log")


def large_segment(node: Node, probe: LatencyProbe, batches: SmallBatches) -> None:
    directory = node.data / "big-0"
    with node.running():
        node.client.create(["big"], 1)
    batches.write(directory, batches.count)
    settings = {"log.retention.check.interval.ms": "1000", "log.cleaner.backoff.ms": "1000", "log.segment.delete.delay.ms": "0"}
    with node.running(settings):
        with probe.measuring("a roll with a snapshot of 100,000 producers", node.address):
            node.configure(TOPIC_RESOURCE, "big", "segment.ms", "1")
            node.client.produce(["big"], 1, build_batch([(b"k", b"v")], now_ms()))
            _until(lambda: len(list(directory.glob("*.log"))) > 1)
            _until_idle(node.pid)
        with probe.measuring("the compaction of a segment of 1 GiB", node.address):
            node.configure(TOPIC_RESOURCE, "big", "cleanup.policy", "compact")
            _until_busy(node.pid)
            time.sleep(COMPACTION_SECONDS)
            node.configure(TOPIC_RESOURCE, "big", "cleanup.policy", "delete")
        with probe.measuring("the retention of a segment of 1 GiB", node.address):
            node.configure(TOPIC_RESOURCE, "big", "retention.bytes", "1")
            _until(lambda: not list(directory.glob(f"{0:020}.*")))
            _until_idle(node.pid)
        with probe.measuring("the expiry of 100,000 producers", node.address):
            node.configure(BROKER_RESOURCE, "", "producer.id.expiration.ms", "1")
            # Asked sooner, DescribeProducers would list them all, and that is not what this row measures.
            time.sleep(6)
        request = DescribeProducersRequest(topics=[TopicRequest(name="big", partition_indexes=[0])])
        if node.client.ask(request, DescribeProducersResponse).topics[0].partitions[0].active_producers:
            raise RuntimeError("the producers have not expired")
        node.configure(BROKER_RESOURCE, "", "producer.id.expiration.ms", str(MONTH_MS // 30))
        node.configure(TOPIC_RESOURCE, "big", "retention.bytes", "-1")
    batches.write(directory, batches.count)
    with node.running(settings), probe.measuring("the deletion of a topic with 1 GiB and 100,000 producers", node.address):
        node.client.delete(["big"])
        _until(lambda: not list(node.data.glob("big-0*")))
        _until_idle(node.pid)


def recovery(node: Node, probe: LatencyProbe, batches: SmallBatches) -> None:
    """Measure crash recovery. The broker serves no clients yet, so the probe uses the controller listener, as voters do."""
    with node.running():
        node.client.create(["big"], 1)
    batches.write(node.data / "big-0", batches.count)
    (node.data / CLEAN_SHUTDOWN).unlink()
    with node.started() as process:
        _until(lambda: _listens(node.controller_address), pause_seconds=0.01)
        with probe.measuring("the recovery of a segment of 1 GiB after a crash", node.controller_address):
            node.wait_until_ready(process)


def deleted_offsets(node: Node, probe: LatencyProbe, groups: int) -> None:
    """Measure loading the offsets, deleting a topic that has half of them, and DeleteGroups for the rest."""
    what, names = f"a million offsets in {groups:,} groups", _store_offsets(node, groups, expired=0)
    with node.running():
        with probe.measuring(f"loading and listing {what}", node.address):
            _until(lambda: node.count_groups() == groups)
        with probe.measuring(f"the deletion of a topic, with {what}", node.address):
            node.client.delete(["a"])
            _until_idle(node.pid)
        with probe.measuring(f"DeleteGroups, with {what}", node.address):
            for first in range(0, groups, GROUPS_PER_REQUEST):
                node.client.ask(DeleteGroupsRequest(groups_names=names[first : first + GROUPS_PER_REQUEST]), DeleteGroupsResponse)


def expired_offsets(node: Node, probe: LatencyProbe, groups: int) -> None:
    """Measure the expiry of half of the groups, and unloading the rest, as when the broker stops being their coordinator."""
    what = f"a million offsets in {groups:,} groups"
    _store_offsets(node, groups, expired=groups // 2)
    with node.running({"offsets.retention.check.interval.ms": "10000"}):
        with probe.measuring(f"the expiry of offsets, with {what}", node.address):
            _until(lambda: node.count_groups() == groups // 2, pause_seconds=3)
        with probe.measuring(f"unloading, with {what}", node.address):
            node.client.delete([CONSUMER_OFFSETS])
            _until_idle(node.pid)


def _store_offsets(node: Node, groups: int, *, expired: int) -> list[str]:
    """Write a million committed offsets, and return the group names. Those of the first `expired` groups are a month old."""
    names, topics = [f"group-{number}" for number in range(groups)], ["a", "b"]
    with node.running():
        node.client.create(topics, 1)
        node.create_internal_topic(GROUP_KEY)
    write_internal_topic(node.data, CONSUMER_OFFSETS, _offset_records(names, topics, expired))
    return names


def _offset_records(groups: list[str], topics: list[str], expired: int) -> Iterator[tuple[str, list[KeyValue]]]:
    """Yield each group with its offset records. They name partitions that do not exist, which only a commit would check."""
    indexes = [index.to_bytes(4, "big") for index in range(OFFSETS // len(groups) // len(topics))]
    for number, group in enumerate(groups):
        value = OffsetCommitValue(offset=1000, commit_timestamp=now_ms() - (MONTH_MS if number < expired else 0))
        # A key ends with the index of its partition.
        samples = [offset_record(group, topic, 0, value) for topic in topics]
        yield group, [(key[:-4] + index, encoded) for key, encoded in samples for index in indexes]


def transactional_ids(node: Node, probe: LatencyProbe) -> None:
    with node.running():
        node.create_internal_topic(TRANSACTION_KEY)
    names = [f"transactional-{number}" for number in range(PRODUCERS)]
    value = transaction_records.encode_value(TransactionMetadata(1, 0, updated_ms=now_ms() - MONTH_MS), 2)
    records = ((name, [(transaction_records.encode_key(name), value)]) for name in names)
    write_internal_topic(node.data, TRANSACTION_STATE, records)
    sample = DescribeTransactionsRequest(transactional_ids=names[::200])

    def all_answer(code: ErrorCode) -> bool:
        states = node.client.connection.ask(sample, DescribeTransactionsResponse).transaction_states
        return all(state.error_code == code for state in states)

    with node.running({"transaction.remove.expired.transaction.cleanup.interval.ms": "12000"}):
        with probe.measuring("loading 100,000 transactional ids", node.address):
            _until(lambda: all_answer(ErrorCode.NONE))
        with probe.measuring("the expiry of 100,000 transactional ids", node.address):
            _until(lambda: all_answer(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND))
            _until_idle(node.pid)


def many_files(node: Node, probe: LatencyProbe) -> None:
    directories = {name: node.data / f"{name}-0" for name in ("retained", "trimmed")}
    with node.running():
        node.client.create(list(directories), 1)
    for directory in directories.values():
        write_segments(directory, SEGMENTS)
    settings = {"log.retention.check.interval.ms": "1000", "log.segment.delete.delay.ms": "0"}
    with node.running(settings | {"metadata.log.max.snapshot.interval.ms": "2000"}):
        with probe.measuring("the retention of 1,000 segments", node.address):
            node.configure(TOPIC_RESOURCE, "retained", "retention.ms", "1")
            _until(lambda: len(list(directories["retained"].glob("*.log*"))) == 1)
        with probe.measuring("DeleteRecords of 1,000 segments", node.address):
            node.client.delete_records(["trimmed"], 1, SEGMENTS - 1)
            _until(lambda: len(list(directories["trimmed"].glob("*.log*"))) == 1)
        node.client.create(NAMES, PARTITIONS)
        _until_idle(node.pid)
        with probe.measuring("a metadata snapshot of 5,000 partitions", node.address):
            before = set(node.data.glob("__cluster_metadata-0/*.checkpoint"))
            node.configure(TOPIC_RESOURCE, "retained", "retention.ms", "2")
            _until(lambda: set(node.data.glob("__cluster_metadata-0/*.checkpoint")) - before)


def _listens(address: tuple[str, int]) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(address) == 0


def _log_bytes(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.glob("*.log"))


def _until(condition: Callable[[], Any], pause_seconds: float = 0.5) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"the broker did not finish its work in {TIMEOUT_SECONDS:g} s")
        time.sleep(pause_seconds)


def _is_idle(pid: int) -> bool:
    def busy_seconds() -> float:
        """The time for which the main thread has run or has waited for a core."""
        return sum(map(int, Path(f"/proc/{pid}/schedstat").read_text().split()[:2])) / 1e9

    before = busy_seconds()
    time.sleep(1)
    return busy_seconds() - before < IDLE_SHARE


def _until_idle(pid: int) -> None:
    _until(lambda: _is_idle(pid), pause_seconds=0)


def _until_busy(pid: int) -> None:
    _until(lambda: not _is_idle(pid), pause_seconds=0)
