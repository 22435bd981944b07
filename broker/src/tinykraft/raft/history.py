"""Detects a leader whose log contradicts the metadata that this node knows to be committed (docs/adr/0087).

Raft rules that out, unless voters have lost their disks or were restored from a backup. Then a leader can lack committed records,
or have other records with the same offsets and epochs. Following it would drop topics, so the node stops instead.

The high watermark is kept across restarts in the file `committed-offset`, which Apache Kafka ignores. The file is not fsynced:
with an older value, or none, the checks merely cover less.
"""

import contextlib
import struct
import zlib
from dataclasses import replace

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.record.batch import BatchHeader, iter_batches

from tinykraft.raft.core import RaftError
from tinykraft.raft.messages import Fetch, FetchResponse, LoadSnapshot, LogChange, Truncate
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.storage.port import Storage

FILE = "committed-offset"
# One entry: an offset and its CRC-32. Entries are appended, since replacing the file could block. A full file is emptied first.
ENTRY = struct.Struct(">qI")
FILE_BYTES_MAX = 100 * ENTRY.size
ADVICE = (
    "The voters have different histories of the metadata, as happens when several lose their disks or one is restored from a "
    "backup. This node has stopped with its data unchanged. To keep its history: stop all nodes, move the log.dirs of the voters "
    "with the other history aside, start this node, and then the others one at a time. To give it up: move the log.dirs of this "
    'node aside and start it again. See "Replacing a disk" in docs/reliability.md'
)


class CommittedHistory:
    """Checks a leader's responses against this node's log, which is known to be committed up to `end_offset`."""

    def __init__(self, storage: Storage, quorum_log: QuorumLog) -> None:
        self._storage = storage
        self._log = quorum_log
        self._path = f"{quorum_log.log.directory}/{FILE}"
        self.end_offset = max(min(self._read(), quorum_log.end_offset), quorum_log.newest.end_offset)
        # The epoch whose leader's log was compared with this one.
        self._compared_epoch: int | None = None

    def _read(self) -> int:
        content = self._storage.read(self._path) if self._storage.exists(self._path) else b""
        entries = ENTRY.iter_unpack(content[: len(content) - len(content) % ENTRY.size])
        return max((offset for offset, checksum in entries if checksum == _checksum(offset)), default=0)

    def advance(self, high_watermark: int) -> None:
        """Record the high watermark, but only up to the fsynced offset: a power cut can bring back truncated records."""
        offset = min(high_watermark, self._log.log.persisted_end_offset)
        if offset <= self.end_offset:
            return
        self.end_offset = offset
        # Ignore errors: the quorum must work without space or descriptors for this file, and the log reports a failed disk.
        with contextlib.suppress(OSError), contextlib.closing(self._storage.open(self._path)) as file:
            if file.size >= FILE_BYTES_MAX or file.size % ENTRY.size:
                file.truncate(0)
            file.append([ENTRY.pack(offset, _checksum(offset))])

    def check_change(self, leader_id: int, change: LogChange) -> None:
        """Raise RaftError if the change that the leader asks for would remove committed records from this node."""
        if isinstance(change, Truncate) and change.offset < self.end_offset:
            raise RaftError(
                f"node {leader_id} asks to truncate the metadata log to offset {change.offset}, "
                f"but it is committed up to {self.end_offset}"
            )
        if isinstance(change, LoadSnapshot) and change.snapshot.end_offset < self.end_offset:
            raise RaftError(
                f"node {leader_id} asks to replace the metadata log by a snapshot at offset {change.snapshot.end_offset}, "
                f"but it is committed up to {self.end_offset}"
            )

    def probe_before(self, fetch: Fetch) -> tuple[Fetch, BatchHeader] | None:
        """Return a probe (a Fetch of our last committed batch) and our header of it; None if no comparison is needed or possible.

        An ordinary fetch compares only offsets and epochs, which two histories can share. The header also has the batch's CRC.
        """
        if self.end_offset <= self._log.start_offset:
            self._compared_epoch = fetch.epoch
        if fetch.epoch == self._compared_epoch:
            return None
        try:
            own, _ = next(iter_batches(self._log.log.read(self.end_offset - 1, 1, self.end_offset)[0]))  # Read just one batch.
        except KafkaError:
            return None  # The log has reported the read error, and the next fetch tries again.
        probe = Fetch(fetch.replica_id, fetch.epoch, own.base_offset, own.partition_leader_epoch, max_bytes=own.size)
        return replace(probe, directory_id=fetch.directory_id), own

    def check_probe(self, leader_id: int, epoch: int, own: BatchHeader, answer: FetchResponse) -> None:
        """Raise RaftError if the leader's batch differs from `own`. A leader that has only a snapshot of that offset passes."""
        leader_header = next((header for header, _ in iter_batches(answer.records)), None)
        if answer.diverging is not None or (leader_header is not None and leader_header != own):
            raise RaftError(
                f"node {leader_id} leads the quorum without the metadata that was committed at offset {own.base_offset} "
                f"in epoch {own.partition_leader_epoch}"
            )
        self._compared_epoch = epoch


def _checksum(offset: int) -> int:
    return zlib.crc32(offset.to_bytes(8, signed=True))
