"""Writes a snapshot when enough metadata has been committed or enough time has passed, then applies retention to the log.

`Publication` delivers the committed records to the rest of the node; a snapshot ends at the offset that it has `delivered`.
`Slices` runs the writing one batch at a time between requests, so that the event loop stays responsive. This corresponds to
Kafka's ``SnapshotGenerator`` and ``KafkaRaftLog.maybeClean``.
"""

import logging
from collections.abc import Callable, Iterator, Sequence

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.clock.slices import Slices
from tinykraft.log.failure import is_of_directory
from tinykraft.raft.kraft_version import quorum_records
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.publication import Publication
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.snapshots import SnapshotWriter
from tinykraft.raft.voter_history import VoterHistory
from tinykraft.storage.port import File

log = logging.getLogger("tinykraft.raft")
Records = Callable[[], Iterator[Sequence[bytes]]]


class Snapshotting:
    """Decides when to write a snapshot. `records()` yields the current metadata as batches; with None, nothing is written."""

    def __init__(
        self,
        settings: QuorumSettings,
        slices: Slices,
        quorum_log: QuorumLog,
        publication: Publication,
        records: Records | None,
        *,
        on_failure: Callable[[OSError], None],
        voters: VoterHistory | None = None,
    ) -> None:
        self._voters = voters
        self._settings = settings
        self._slices = slices
        self._clock = slices.clock
        self._log = quorum_log
        self._publication = publication
        self._records = records
        self._on_failure = on_failure
        # The value of `Publication.delivered_bytes` when the last snapshot began.
        self._bytes_at_last_snapshot = 0
        # The monotonic time since which there have been records that no snapshot covers.
        self._changed_since_ms: int | None = None
        self._writing = False
        self._stopped = False

    def next_deadline(self) -> int | None:
        """Return the monotonic time at which a snapshot is due because of its interval, or None."""
        interval_ms = self._settings.snapshot_interval_ms
        if self._changed_since_ms is None or self._records is None or self._writing or not interval_ms:
            return None
        return self._changed_since_ms + interval_ms

    def consider(self) -> None:
        """Start a snapshot if one is due by size or by time. Call this after records were delivered, and at the deadline."""
        delivered = self._publication.delivered
        if self._records is None or self._writing or self._stopped or delivered <= self._log.newest.end_offset:
            return
        now = self._clock.monotonic_ms()
        if self._changed_since_ms is None:
            self._changed_since_ms = now
        enough = self._publication.delivered_bytes - self._bytes_at_last_snapshot >= self._settings.snapshot_bytes
        deadline = self.next_deadline()
        if enough or (deadline is not None and deadline <= now):
            self._begin(EpochEnd(self._log.log.epochs.epoch_at(delivered - 1), delivered))

    def stop(self) -> None:
        self._stopped = True

    def _begin(self, snapshot: EpochEnd) -> None:
        assert self._records is not None
        self._changed_since_ms = None
        self._bytes_at_last_snapshot = self._publication.delivered_bytes
        quorum = quorum_records(self._voters.at(snapshot.end_offset)) if self._voters is not None else ()
        file = None
        try:
            file = self._log.snapshots.begin(snapshot)
            writer = SnapshotWriter(file, snapshot, self._publication.last_timestamp, self._clock.wall_ms(), quorum)
        except OSError as error:
            if file is not None:
                self._log.snapshots.abandon(snapshot, file)
            self._refused(error)
            return
        self._writing = True
        self._slices.add(self._write(snapshot, file, writer, self._records()))

    def _write(
        self, snapshot: EpochEnd, file: File, writer: SnapshotWriter, batches: Iterator[Sequence[bytes]]
    ) -> Iterator[None]:
        """Write one batch in each step, then the footer, and have the file made durable."""
        try:
            for values in batches:
                if self._stopped:
                    return
                if values:
                    writer.append(values)
                yield
            writer.finish()
            self._log.snapshots.finish(snapshot, file, lambda error: self._finished(snapshot, error))
        except OSError as error:
            self._writing = False
            self._log.snapshots.abandon(snapshot, file)
            self._refused(error)

    def _finished(self, snapshot: EpochEnd, error: OSError | None) -> None:
        self._writing = False
        if error is not None:
            self._refused(error)
        elif not self._stopped:
            log.info("wrote a metadata snapshot at offset %d, epoch %d", snapshot.end_offset, snapshot.epoch)
            self.clean()

    def clean(self) -> None:
        settings = self._settings
        try:
            self._log.clean(self._clock.wall_ms(), settings.retention_bytes, settings.retention_ms)
        except OSError as error:
            self._refused(error)
        except KafkaError as error:
            # The log has reported the error, and keeps the segments that it could not delete.
            log.warning("failed to delete old metadata, will retry: %s", error)

    def _refused(self, error: OSError) -> None:
        """Call `on_failure` if the whole log directory has failed. After other errors (a full disk) the next snapshot retries."""
        if is_of_directory(error):
            self._on_failure(error)
        else:
            log.warning("failed to write a metadata snapshot, will retry: %s", error)
