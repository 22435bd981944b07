"""Checks the voters of a simulated dynamic quorum (KIP-853), as read from the logs and snapshots on the nodes' disks.

- consecutive sets of voters differ by at most one, where a voter is a node id with a directory id (the id of its disk)
- what is committed is in the logs of a majority of the voters; observers and removed voters do not count
- a snapshot has the voters of its offset
- a disk votes only after its directory id was made a voter
"""

import math
import re
from uuid import UUID

from tinykraft.storage.simulated_nodes import Inode
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.raft_records import VotersRecord
from tinykraft_wire.protocol.types import ZERO_UUID, uuid_from_base64
from tinykraft_wire.record.builder import ControlType

from simulation.audit import METADATA_DIRECTORY, Audit  # `Audit` reads the disks, and reports batches and votes
from simulation.oracle import InvariantBroken
from simulation.replicas import Batch, batches_in
from simulation.world import DATA, Host

VoterIds = dict[int, UUID]  # directory ids by node id


def directory_id(host: Host) -> UUID:
    """Return the directory id in the host's `meta.properties`, or zero while its disk is not formatted."""
    file = host.storage.inside(DATA).get("meta.properties")
    id_match = re.search(rb"directory\.id=(\S+)", file.content) if isinstance(file, Inode) else None
    return uuid_from_base64(id_match[1].decode()) if id_match else ZERO_UUID


def _voters_in(batch: Batch) -> VoterIds:  # the voters in the batch's VotersRecord; empty if it has none
    if ControlType.KRAFT_VOTERS not in batch.control_types:
        return {}
    record = codec.decode(VotersRecord, 0, batch.values[batch.control_types.index(ControlType.KRAFT_VOTERS)])
    return {voter.voter_id: voter.voter_directory_id for voter in record.voters}


class Voters:
    """Follows the voter sets in the metadata logs. `first` is the set that the disks were formatted with, empty if static."""

    def __init__(self, audit: Audit, first: VoterIds) -> None:
        self._audit = audit
        self._first = first
        self._history = {0: first}  # the committed sets, by the end offsets of their batches
        self._end = 0  # the end offset of the committed metadata
        # The sets that were in any log, committed or not, by end offset and epoch.
        self.appended: dict[tuple[int, int], VoterIds] = {(0, 0): first}
        self._voted: set[tuple[int, UUID]] = set()  # the node and directory ids that have voted since the last `check`
        self._checked_snapshots: set[Inode] = set()
        audit.on_appended, audit.on_committed = self._on_appended, self._on_committed
        audit.on_voted = lambda node_id: self._voted.add((node_id, directory_id(audit.hosts[node_id])))

    @property
    def committed(self) -> VoterIds:
        """The latest committed voters; none while the quorum is static."""
        return self._at(self._end)

    @property
    def upgraded_at(self) -> float:
        """The offset after the first committed voter set; infinite while the quorum is static."""
        return next((end for end, voters in self._history.items() if voters), math.inf)

    def has(self, host: Host) -> bool:
        """Whether a host is a committed voter with the disk that it has now."""
        return self.committed.get(host.config.node_id) == directory_id(host)

    def _at(self, end_offset: int) -> VoterIds:  # the committed voters as of this offset
        return self._history[max(end for end in self._history if end <= end_offset)]

    def _on_appended(self, batch: Batch) -> None:
        if voters := _voters_in(batch):
            self.appended[batch.end, batch.epoch] = voters

    def _on_committed(self, batch: Batch) -> None:
        """Record and check a change of voters in a newly committed batch, and check that a majority has stored the batch."""
        before = self.committed
        self._end = batch.end
        if (after := _voters_in(batch)) and after != before:
            self._history[batch.end] = after
            self._audit.simulation.note("metadata", f"the voters are {sorted(after)} from offset {batch.base}")
            if before and len(before.items() ^ after.items()) > 1:
                raise InvariantBroken(
                    f"the voters {sorted(before)} and {sorted(after)} at offset {batch.base} differ by more than one"
                )
            change = "voter added" if len(after) > len(before) else "voter removed"
            self._audit.event_counts[change if before else "quorum upgraded"] += 1  # statistics; an upgrade is static to dynamic
            self._audit.event_counts["leader of the quorum removed"] += (
                self._audit.controller not in after
            )  # the leader's node id
        # A voter set takes effect when it is appended, so the majority that committed this batch may be of a later set.
        voter_sets = [self.committed, *(voters for (end, _), voters in self.appended.items() if end > batch.end)]
        if self.committed and not any(self._has_majority(voters, batch) for voters in voter_sets):
            raise InvariantBroken(
                f"metadata at offset {batch.base} is committed without a majority of voters {sorted(self.committed)}"
            )

    def _has_majority(self, voters: VoterIds, batch: Batch) -> bool:
        def may_have_stored(node_id: int) -> bool:
            log = self._audit.metadata_log(node_id)
            # A voter counts if its log cannot be read now, has replaced the batch with a snapshot, or has the batch.
            if log is None or log.start >= batch.end or log.batches.get(batch.base) == batch:
                return True
            return directory_id(self._audit.hosts[node_id]) != voters[node_id]  # its former disk may have had the batch

        return 2 * sum(map(may_have_stored, voters)) > len(voters)

    def check(self) -> None:
        """Check new votes and snapshots, after a `scan` of the audit. Raises InvariantBroken if an invariant is violated."""
        votes = sorted(self._voted) if self._first else []  # a quorum that began static has voters without directory ids
        for node_id, directory in votes:
            if all(voters.get(node_id) != directory for voters in self.appended.values()):
                raise InvariantBroken(f"node {node_id} has voted with a disk that never was a voter's")
        self._voted.clear()
        for node_id, host in self._audit.hosts.items():
            for name, file in host.storage.inside(METADATA_DIRECTORY).items():
                if name.endswith(".checkpoint") and isinstance(file, Inode) and file not in self._checked_snapshots:
                    self._check_snapshot(node_id, int(name.partition("-")[0]), file)  # the name begins with the end offset

    def _check_snapshot(self, node_id: int, end_offset: int, file: Inode) -> None:
        if end_offset > self._end:  # its voters are not known to be committed yet, so a later `check` compares them
            return
        self._checked_snapshots.add(file)
        stored_set = next((voters for batch in batches_in(bytes(file.content)) if (voters := _voters_in(batch))), {})
        if stored_set != (logged_set := self._at(end_offset)):
            raise InvariantBroken(
                f"the snapshot of node {node_id} at {end_offset} has voters {sorted(stored_set)}, the log {sorted(logged_set)}"
            )
        self._audit.event_counts["snapshot with changed voters"] += stored_set != self._first
