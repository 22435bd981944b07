"""Checks the replication invariants of a simulated cluster by reading its brokers' disks and committed metadata.

`Audit.scan` reads new data on the disks of all running brokers. These invariants always hold:
- offset and epoch identify a batch: no two replicas have different batches with the same ones (partitions and metadata)
- the quorum has one leader in an epoch, and each voter votes once in an epoch
- there is one history of committed metadata: what one broker considers committed is in the log of every other broker that has
  reached that offset; brokers that have applied the metadata up to the same offset have the same image

These hold as long as power cuts have left each partition an intact replica (see `budget`):
- records acknowledged with acks=all, or read by a consumer, are in the log of every member of the ISR
- below the high watermarks that two replicas have written to disk, their logs are equal
- a batch of a transaction is committed on all replicas or aborted on all, whatever each has compacted

A "torn" crash is a power cut, which loses unsynced writes. `host.opened` means that
the broker has opened its log directory. An "image" is a broker's metadata in memory.
"""

import json
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.storage.port import Lane
from tinykraft.storage.simulated import CrashMode
from tinykraft.storage.simulated_nodes import Directory
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.raft_records import LeaderChangeMessage
from tinykraft_wire.record.builder import ControlType

from simulation.budget import Budget
from simulation.disk_view import PartitionKey, checkpoint
from simulation.metadata_view import MetadataView
from simulation.oracle import InvariantBroken
from simulation.replicas import Batch, Change, Disk, LogView
from simulation.world import DATA, Host, Simulation

METADATA_DIRECTORY = f"{DATA}/{CLUSTER_METADATA}-0"
HIGH_WATERMARKS = "replication-offset-checkpoint"
CLEAN_MARKER = ".kafka_cleanshutdown"
NOBODY = -1  # In place of a node id: no leader, or no vote.


def is_clean(host: Host) -> bool:
    """Return whether a broker has stopped cleanly and not started since, so that all its data is durable."""
    return CLEAN_MARKER in host.storage.inside(DATA)


def _comparable(image: MetadataImage) -> MetadataImage:
    """Return the image without the offsets of broker registrations, which a snapshot does not keep."""
    return replace(image, brokers={node_id: replace(broker, registered_at=-1) for node_id, broker in image.brokers.items()})


class Audit:
    """Checks the disks and the committed metadata of a cluster. `hosts` maps node ids to hosts."""

    def __init__(self, simulation: Simulation, hosts: Mapping[int, Host]) -> None:
        self.simulation = simulation
        self.hosts = hosts
        self.view = MetadataView()  # The cluster's state, replayed from the committed metadata.
        self.budget = Budget(self.view, hosts)  # Tracks whether more data was lost than replication can survive.
        self.disks = {node_id: Disk(host.storage) for node_id, host in hosts.items()}
        self.event_counts: Counter[str] = Counter()
        # The records known to be committed, by partition; the oracle adds to them.
        self.committed: dict[PartitionKey, dict[int, bytes]] = {}
        self._unchecked: dict[PartitionKey, list[int]] = {}  # The offsets in `committed` that the next scan must find on the ISR.
        # The CRC and end offset of every batch seen so far, by partition, base offset and epoch.
        self._batches: dict[PartitionKey, dict[tuple[int, int], tuple[int, int]]] = {}
        # Whether a batch of a transaction was committed, by partition, offset and epoch.
        self._outcomes: dict[tuple[PartitionKey, int, int], bool] = {}
        # The committed metadata: batches by base offset, and the end offset.
        self._history: dict[int, Batch] = {}
        self._history_end = 0
        self._agreed_ends: dict[int, int] = {}  # By node: the offset up to which its metadata log matches `_history`.
        self._quorum_leaders: dict[int, int] = {}  # By epoch.
        self._votes: dict[tuple[int, int], int] = {}  # By voter and epoch.
        # By node: the epoch of a vote that first appeared in its latest `quorum-state` file, and so may not be durable yet.
        self._new_votes: dict[int, int] = {}
        self._quorum_files: dict[int, Any] = {}  # By node: the `quorum-state` file last read, to skip an unchanged one.
        self._checkpoints: dict[int, Any] = {}  # The same for the file of high watermarks.
        self._scanned_incarnations: dict[int, int] = {}  # By node: the run of its process in which its disk was last read.
        # Hosts whose power failed and whose broker has not been ready since: it may not have recovered all its logs yet.
        self._unrecovered: set[int] = set()
        self._restarts: dict[int, int] = {}  # By node: how often its metadata log began anew after a snapshot.
        self._settled_batches: dict[
            PartitionKey, dict[int, Batch]
        ] = {}  # Those below a stored high watermark, by partition and offset.
        self._compared_ends: dict[
            tuple[int, PartitionKey], int
        ] = {}  # By replica: how far it was compared with `_settled_batches`.
        # For statistics, by node that crashed and is not fenced yet: the quorum's epoch at the crash, and whether it was leader.
        self._unfenced_deaths: dict[int, tuple[int, bool]] = {}
        self.quorum_epoch = 0
        self._metadata_key: PartitionKey | None = None
        # Hooks for further checks, called when a node appends a metadata batch, when one is committed, and when a node votes.
        self.on_appended: Callable[[Batch], None] = lambda batch: None
        self.on_committed: Callable[[Batch], None] = lambda batch: None
        self.on_voted: Callable[[int], None] = lambda node_id: None

    # Reading disks.

    def scan(self) -> None:
        """Read new data and check it. Raises InvariantBroken if an invariant is violated."""
        for node_id, host in self.hosts.items():
            if host.opened:
                only_topic = CLUSTER_METADATA if node_id in self._unrecovered else None  # Other logs may still be torn.
                self.disks[node_id].scan(lambda change, node_id=node_id: self._check_change(node_id, change), only_topic)  # type: ignore[misc]
                self._read_starts(node_id)
                self._check_quorum_state(node_id)
                self._scanned_incarnations[node_id] = host.incarnations
                self._check_high_watermarks(node_id)
        self._follow_metadata()
        self._check_committed()
        for node_id in self.budget.settle():  # Nodes that are in sync again after a power cut, so their records are checked.
            for key in self.disks[node_id].logs:
                self.recheck(key)

    def _check_change(self, node_id: int, change: Change) -> None:
        """Check the batches that a node has appended to one log since the last scan, and record any truncation."""
        key, log = change.key, change.log
        is_metadata = log.topic == CLUSTER_METADATA
        seen_batches = self._batches.setdefault(key, {})
        for batch in change.came:  # The appended batches.
            content = (batch.crc, batch.end)
            if seen_batches.setdefault((batch.base, batch.epoch), content) != content:
                raise InvariantBroken(
                    f"{self._where(key)}: two replicas have different batches at {batch.base} in epoch {batch.epoch}"
                )
            if is_metadata:
                self._check_metadata_batch(batch)
        while log.ended:  # Transactional batches whose commit or abort marker has been read.
            base, epoch, committed = log.ended.pop()
            if self._outcomes.setdefault((key, base, epoch), committed) != committed and not self.budget.exceeded:
                here, there = ("committed", "aborted") if committed else ("aborted", "committed")
                raise InvariantBroken(
                    f"{self._where(key)}: the batch at {base} is {here} on broker {node_id}, and was {there} before"
                )
        if change.cut_to is not None:  # The offset to which the log was truncated.
            self._record_truncation(node_id, change, is_metadata=is_metadata)
        if is_metadata and log.restarts > self._restarts.get(node_id, 0):
            self._restarts[node_id] = log.restarts
            self.event_counts["FetchSnapshot"] += 1

    def _check_metadata_batch(self, batch: Batch) -> None:
        if ControlType.LEADER_CHANGE in batch.control_types:
            value = batch.values[0]  # Its first two bytes are the message's version.
            self._check_quorum_leader(codec.decode(LeaderChangeMessage, int.from_bytes(value[:2]), value).leader_id, batch.epoch)
        self.on_appended(batch)

    def _record_truncation(self, node_id: int, change: Change, *, is_metadata: bool) -> None:
        assert change.cut_to is not None
        if self._scanned_incarnations.get(node_id) == self.hosts[node_id].incarnations:
            # Count only truncations that follow a leader. One in the first scan after a start merely removes a torn tail.
            self.event_counts["metadata truncation" if is_metadata else "truncation by epoch"] += 1
        if is_metadata:
            self._agreed_ends[node_id] = min(self._agreed_ends.get(node_id, 0), change.cut_to)
        elif (node_id, change.key) in self._compared_ends:
            self._compared_ends[node_id, change.key] = min(self._compared_ends[node_id, change.key], change.cut_to)
        self.recheck(change.key)

    def _read_starts(self, node_id: int) -> None:
        """Ask the broker for its log start offsets. They may lie within a segment, so the disk does not show them."""
        broker = self.hosts[node_id].broker
        if broker is None:
            return
        for key, log in self.disks[node_id].logs.items():
            broker_log = broker.logs.logs.get((log.topic, key[1]))
            if broker_log is None or log.topic == CLUSTER_METADATA:
                continue
            old_start = log.start
            log.begin_at(broker_log.log_start_offset)
            if log.start > old_start:
                self.event_counts["records deleted"] += 1

    def _check_quorum_leader(self, leader_id: int, epoch: int) -> None:
        self.view.quorum_epoch = max(self.view.quorum_epoch, epoch)
        if self._quorum_leaders.setdefault(epoch, leader_id) != leader_id:
            raise InvariantBroken(f"the quorum has two leaders in epoch {epoch}: {self._quorum_leaders[epoch]} and {leader_id}")

    def _check_quorum_state(self, node_id: int) -> None:
        """Check in a node's `quorum-state` file that it votes once per epoch, and names the same leader as the other nodes."""
        file = self.hosts[node_id].storage.inside(METADATA_DIRECTORY).get("quorum-state")
        if file is None or file is self._quorum_files.get(node_id):
            return
        self._quorum_files[node_id] = file
        state = json.loads(bytes(file.content))  # type: ignore[union-attr]
        epoch, vote, leader = state["leaderEpoch"], state["votedId"], state["leaderId"]
        self._new_votes.pop(node_id, None)
        if vote != NOBODY and (node_id, epoch) not in self._votes:
            self._new_votes[node_id] = epoch
            self.on_voted(node_id)
        if vote != NOBODY and self._votes.setdefault((node_id, epoch), vote) != vote:
            raise InvariantBroken(
                f"node {node_id} has voted twice in epoch {epoch}: for {self._votes[node_id, epoch]} and {vote}"
            )
        if leader != NOBODY:
            self._check_quorum_leader(leader, epoch)

    def _forget_unfinished_vote(self, node_id: int) -> None:
        """Forget a vote that is not durable yet. The node has not sent it, so a power cut may undo it."""
        storage = self.hosts[node_id].storage
        if node_id in self._new_votes and (storage.is_interrupted or storage.fsyncs(Lane.QUORUM).waiting):  # Still writing.
            directory = storage.inside(DATA)[METADATA_DIRECTORY.rpartition("/")[2]]
            if isinstance(directory, Directory) and "quorum-state" not in directory.survives():  # Its durable entries.
                del self._votes[node_id, self._new_votes.pop(node_id)], self._quorum_files[node_id]

    def _check_high_watermarks(self, node_id: int) -> None:
        """Check that all replicas have equal logs below the high watermarks that they have checkpointed."""
        file: Any = self.hosts[node_id].storage.inside(DATA).get(HIGH_WATERMARKS)
        if file is None or file is self._checkpoints.get(node_id) or self.budget.exceeded:
            return
        self._checkpoints[node_id] = file
        high_watermarks = self._stored_high_watermarks(node_id)
        for key, log in self.disks[node_id].logs.items():
            high_watermark = min(high_watermarks.get((log.topic, key[1]), 0), log.end)
            settled_batches = self._settled_batches.setdefault(key, {})
            compared_end = self._compared_ends.get((node_id, key), log.start)
            for batch in log.between(max(compared_end, log.start), high_watermark):
                if settled_batches.setdefault(batch.base, batch) != batch:
                    raise InvariantBroken(
                        f"{self._where(key)}: logs differ at {batch.base}, below the high watermark of broker {node_id}"
                    )
                compared_end = batch.end
            self._compared_ends[node_id, key] = compared_end

    def _stored_high_watermarks(self, node_id: int) -> dict[tuple[str, int], int]:
        file: Any = self.hosts[node_id].storage.inside(DATA).get(HIGH_WATERMARKS)
        return checkpoint({HIGH_WATERMARKS: bytes(file.content)}, HIGH_WATERMARKS) if file is not None else {}

    def high_watermarks(self, key: PartitionKey) -> set[int]:
        """The high watermarks that the replicas of a partition have written to disk."""
        partition = self.view.partitions[key]
        return {self._stored_high_watermarks(node_id).get((partition.topic, key[1]), 0) for node_id in partition.replicas}

    # Metadata.

    def _log_of(self, node_id: int, key: PartitionKey) -> LogView | None:
        return self.disks[node_id].logs.get(key)

    def _follow_metadata(self) -> None:
        """Add the metadata that brokers consider committed to the history, which must be the same for all."""
        for node_id, host in self.hosts.items():
            if not host.opened or host.broker is None:
                continue
            log = self.metadata_log(node_id)
            committed_end = host.broker.metadata.image.offset + 1
            if host.broker.driver.voter_set.is_dynamic:
                # A change of the voters is a control record, which does not advance the image. So use the high watermark.
                committed_end = max(committed_end, host.broker.driver.core.high_watermark)
            agreed_end = max(self._agreed_ends.get(node_id, 0), log.start if log is not None else 0)
            if log is None or committed_end <= agreed_end:
                continue
            self._fill_history_gap(agreed_end, log)
            for batch in log.between(agreed_end, committed_end):
                self._add_to_history(node_id, batch)
                agreed_end = batch.end
            self._agreed_ends[node_id] = agreed_end

    def _fill_history_gap(self, start: int, later_log: LogView) -> None:
        """After a snapshot, `later_log` may begin past the history's end. Fill the gap from a log that matches it at `start`."""
        for node_id in self.hosts:
            log = self.metadata_log(node_id)
            if log is None or not log.start <= self._history_end < start:  # There is no gap, or this log does not cover it.
                continue
            if log.batches.get(start) == later_log.batches.get(start):
                for batch in log.between(self._history_end, start):
                    self._add_to_history(node_id, batch)

    def metadata_log(self, node_id: int) -> LogView | None:
        if self._metadata_key is None:
            for key, log in self.disks[node_id].logs.items():
                if log.topic == CLUSTER_METADATA:
                    self._metadata_key = key
        return self.disks[node_id].logs.get(self._metadata_key) if self._metadata_key is not None else None

    def _add_to_history(self, node_id: int, batch: Batch) -> None:
        """Append a committed metadata batch to the history and apply it, or compare it if the history already has its offset."""
        if batch.base < self._history_end:
            if self._history.get(batch.base) != batch:
                raise InvariantBroken(
                    f"node {node_id} has taken other metadata for committed at offset {batch.base} than another node"
                )
            return
        if batch.base != self._history_end:
            raise InvariantBroken(f"node {node_id} goes on at {batch.base} with metadata that was seen up to {self._history_end}")
        self._history[batch.base] = batch
        self._history_end = batch.end
        self.on_committed(batch)
        if batch.is_control:
            self.event_counts["controller change"] += ControlType.LEADER_CHANGE in batch.control_types
            self.quorum_epoch = batch.epoch
            return
        self.view.apply(batch.values, self.simulation.clock.now_ms)
        for fenced in self.view.fenced:
            self._record_fencing(fenced, batch.epoch)
        self.view.fenced.clear()

    def compare_images(self) -> None:
        """Compare the metadata of all brokers that are at the same offset. Raises InvariantBroken if they differ.

        The history of the logs does not cover what a broker has loaded from a snapshot.
        """
        first_by_offset: dict[int, tuple[int, MetadataImage]] = {}
        for node_id, host in self.hosts.items():
            if host.opened and host.broker is not None:
                image = _comparable(host.broker.metadata.image)
                other_id, other = first_by_offset.setdefault(image.offset, (node_id, image))
                if image != other:
                    raise InvariantBroken(f"nodes {other_id} and {node_id} have different metadata at offset {image.offset}")

    def _record_fencing(self, node_id: int, epoch: int) -> None:
        self.view.brokers[node_id].fenced_in = epoch
        crash_epoch, was_controller = self._unfenced_deaths.pop(node_id, (epoch, False))  # The default counts nothing.
        if crash_epoch < epoch:
            self.event_counts["the dead one was the controller" if was_controller else "controller change while fencing"] += 1

    @property
    def controller(self) -> int:
        """The leader of the quorum, by the last committed metadata."""
        return self._quorum_leaders.get(self.quorum_epoch, NOBODY)

    # Committed records.

    def learn(self, key: PartitionKey, offset: int, value: bytes) -> None:
        """Record that a client knows this record to be committed; the next scan looks for it on every ISR member."""
        committed = self.committed.setdefault(key, {})
        if offset not in committed:
            committed[offset] = value
            self._unchecked.setdefault(key, []).append(offset)

    def recheck(self, key: PartitionKey) -> None:
        """Check all committed records of a partition again."""
        self._unchecked[key] = list(self.committed.get(key, {}))

    def _check_committed(self) -> None:
        for key in sorted(self.view.joined):  # Partitions whose ISR has grown, sorted for determinism.
            self.recheck(key)
        self.view.joined.clear()
        unchecked, self._unchecked = self._unchecked, {}
        if self.budget.exceeded:
            return
        for key, offsets in unchecked.items():
            partition = self.view.partitions.get(key)
            if partition is None:
                continue
            for member in partition.isr:
                if member not in self.budget.torn and member not in self._unrecovered and self.hosts[member].opened:
                    self._check_member(key, member, offsets)

    def _check_member(self, key: PartitionKey, member: int, offsets: list[int]) -> None:
        log = self._log_of(member, key)
        committed = self.committed[key] if offsets else {}
        for offset in offsets:
            if log is None or (offset >= log.start and log.records.get(offset) != committed[offset]):
                actual = log.records.get(offset, b"nothing")[:32] if log is not None else b"no log"
                raise InvariantBroken(
                    f"{self._where(key)}: {committed[offset][:32]!r} is committed at {offset}, "
                    f"broker {member} of the ISR has {actual!r} there"
                )

    def forget_expired(self) -> dict[PartitionKey, int]:
        """Forget batches below the start of all logs on running brokers; returns these start offsets by partition."""
        self.scan()
        starts = {}
        for key in self._batches:
            logs = [disk.logs[key] for node_id, disk in self.disks.items() if key in disk.logs and self.hosts[node_id].opened]
            starts[key] = start = min((log.start for log in logs), default=0)
            for by_offset in (self.committed.get(key, {}), self._settled_batches.get(key, {})):
                for offset in [offset for offset in by_offset if offset < start]:
                    del by_offset[offset]
            self._batches[key] = {(base, epoch): batch for (base, epoch), batch in self._batches[key].items() if base >= start}
        if self._metadata_key is not None:
            self._history = {base: batch for base, batch in self._history.items() if base >= starts[self._metadata_key]}
        return starts

    def place_of(self, key: PartitionKey, value: bytes) -> int | None:
        """The offset of a record in the leader's log."""
        partition = self.view.partitions.get(key)
        log = self._log_of(partition.leader, key) if partition is not None and partition.leader != NOBODY else None
        if log is None:
            return None
        return next((offset for offset in reversed(log.records) if log.records[offset] == value), None)

    def _where(self, key: PartitionKey) -> str:
        return f"{self.view.topics.get(key[0], key[0])}-{key[1]}"

    # Hosts.

    def _id_of(self, host: Host) -> int:
        return next(node_id for node_id, known in self.hosts.items() if known is host)

    def started(self, host: Host) -> None:
        """Resume checking the logs of a broker that has become ready."""
        self._unrecovered.discard(self._id_of(host))
        self.scan()
        self.compare_images()

    def stopped(self, host: Host) -> None:
        """Do nothing: a clean stop loses no data."""

    def crashes(self, host: Host, mode: CrashMode) -> None:
        """Record the crash of a process or a machine."""
        self.scan()
        if not is_clean(host):
            self.budget.died(host, mode)
        node_id = self._id_of(host)
        if mode == "torn":
            self._forget_unfinished_vote(node_id)
            self._forget_disk(node_id)
        broker = self.view.brokers.get(node_id)
        if broker is not None and not broker.fenced:
            self._unfenced_deaths[node_id] = (self.quorum_epoch, self.controller == node_id)

    def replace_disk(self, host: Host) -> None:
        """Give a host whose broker is down an empty disk. Its votes are lost with the old one."""
        node_id = self._id_of(host)
        self.budget.wipe(host)
        host.replace_disk()
        self._forget_disk(node_id)
        self._agreed_ends.pop(node_id, None)
        self._new_votes.pop(node_id, None)
        self._votes = {(voter, epoch): vote for (voter, epoch), vote in self._votes.items() if voter != node_id}
        self.event_counts["disk replaced"] += 1

    def _forget_disk(self, node_id: int) -> None:
        """Discard what was read from a disk, because it may have lost any of it."""
        self._unrecovered.add(node_id)
        self.disks[node_id] = Disk(self.hosts[node_id].storage)
        self._restarts.pop(node_id, None)
        self._compared_ends = {(node, key): end for (node, key), end in self._compared_ends.items() if node != node_id}
