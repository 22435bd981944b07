"""The segments of one partition's log: opens, rolls, truncates and removes them, and reads.

Invariants: segments are consecutive, the last one is active; `log_start_offset <= log_end_offset`; producers and leader epochs
are those of the log as it stands. Only `flush_soon` and a clean close make it durable. Below the recovery point the log, its
indexes and its leader epochs are durable, and a start after a crash trusts them unseen.
Only this class adds and removes segments. Its parts see the list of segments, not the log: `reader` finds batches, `retention`
says which segments are due, `durability` fsyncs them, `log_producers` keeps their producers.
Leaves out: appending (`partition_log`), what is visible (`replication`), which logs exist (`log_manager`). Source: ``LocalLog``.
"""

import contextlib
import logging
import sys
from collections.abc import Callable, Iterator, Sequence

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import BatchHeader, Buffer

from tinykraft.log.durability import Durability
from tinykraft.log.failure import LogDirFailure, is_of_directory
from tinykraft.log.file_names import DELETED, SWAP
from tinykraft.log.file_slice import Batches, FileSlice
from tinykraft.log.leader_epochs import UNDEFINED_EPOCH
from tinykraft.log.log_config import LogConfig, compacts, deletes
from tinykraft.log.log_producers import LogProducers, RunInSlices, run_at_once
from tinykraft.log.open_files import OpenFiles
from tinykraft.log.producer_recovery import drop_snapshot, drop_snapshots_before, write_snapshot
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.reader import LogReader, Search
from tinykraft.log.recovery import Loaded, LogLoader
from tinykraft.log.retention import Retention
from tinykraft.log.segment import Segment
from tinykraft.log.transactions import AbortedTransaction
from tinykraft.storage.port import ReadError

log = logging.getLogger("tinykraft.log")
# How much of a segment is read batch by batch after the disk has failed to read some of it.
SUSPECT_BYTES = 1 << 20
# A roll writes the snapshot of more producers than this in slices.
SNAPSHOT_AT_ONCE_MAX = 1000
# How many old segments one step takes out of the log.
SEGMENTS_PER_STEP = 10
# Calls back after so many milliseconds.
CallLater = Callable[[int, Callable[[], None]], object]


class LocalLog:
    """See the module. `on_failure` hears of a directory that cannot be trusted, `on_refusal` of an error that concerns one
    operation, `on_cut` of less being durable, `on_torn` of a cut that was left half done: the log has to be opened again.
    `high_watermark`, `may_be_unindexed`: see `LogLoader`. `in_slices` runs long work.
    `loaded`: what a `LogLoader` with the same arguments has found already.
    """

    # Corrects the checkpoints on disk when they say more than is true of this log. OSError refuses the append.
    before_append: Callable[[], None] | None = None
    # Segments are closed at this size if it is below segment.bytes.
    roll_bytes: int | None = None
    # Whether the start of a compacted log waits for an fsync.
    _superseding = False

    def __init__(
        self,
        files: OpenFiles,
        directory: str,
        config: LogConfig,
        *,
        recovery_point: int,
        start_offset: int,
        clean: bool,
        now_ms: int,
        call_later: CallLater,
        on_failure: Callable[[LogDirFailure], None],
        on_refusal: Callable[[OSError], None] = lambda error: None,
        on_cut: Callable[[], None] = lambda: None,
        on_torn: Callable[[OSError], None] = lambda error: None,
        high_watermark: int = sys.maxsize,
        may_be_unindexed: bool = False,
        in_slices: RunInSlices = run_at_once,
        loaded: Loaded | None = None,
    ) -> None:
        self._files, self._storage = files, files.storage
        self.directory, self.call_later, self._in_slices = directory, call_later, in_slices
        self._on_failure, self._on_refusal, self._on_torn = on_failure, on_refusal, on_torn
        self.configure(config)
        loader = LogLoader(
            files,
            directory,
            index_interval_bytes=config.index_interval_bytes,
            recovery_point=recovery_point,
            clean=clean,
            compacted=compacts(config),
            now_ms=now_ms,
            high_watermark=high_watermark,
            may_be_unindexed=may_be_unindexed,
        )
        loaded = loaded or loader.load()
        # The parts hold `segments` and `epochs` too, so both are changed in place and never replaced.
        self.segments, self.epochs = loaded.segments, loaded.epochs
        self._producers = LogProducers(
            self._storage, directory, self.segments, loaded.producers, in_slices=in_slices, on_error=self.fail, on_torn=self._torn
        )
        self.cut_bytes, self._aborted_checkpoint = loaded.cut_bytes, loaded.aborted_checkpoint
        self.log_end_offset = max(loaded.end_offset, self.segments[-1].base_offset)
        self.log_start_offset = min(max(start_offset, self.segments[0].base_offset), self.log_end_offset)
        self.first_dirty_offset = self.log_start_offset  # Compaction has seen all keys before it (`cleaning`).
        self.durability = Durability(
            files,
            directory,
            self.segments,
            self.epochs,
            lambda: self.log_end_offset,
            recovery_point=recovery_point,
            clean=clean,
            on_error=self.fail,
            on_cut=on_cut,
        )
        # Hears when a closed segment is durable.
        self.on_rolled: Callable[[], None] = lambda: None
        self._segments_removed = 0
        self._reader, self._retention = LogReader(self.segments, self.slice_failed), Retention(self.segments)

    def configure(self, config: LogConfig) -> None:
        """Obey other settings from now on."""
        self.config = config

    @property
    def active(self) -> Segment:
        return self.segments[-1]

    @property
    def producers(self) -> ProducerState:
        """Their state at the log end offset. While `is_rebuilding_producers`, this blocks until the rebuild is complete."""
        return self._producers.current() if self._producers.is_rebuilding else self._producers.state

    @producers.setter
    def producers(self, state: ProducerState) -> None:
        self._producers.replace(state)

    @property
    def is_rebuilding_producers(self) -> bool:
        """Whether the state of the producers is being rebuilt after a truncation. Appends and maintenance should wait."""
        return self._producers.is_rebuilding

    @property
    def producer_count(self) -> int:
        """How many producers are in memory. This never waits for a rebuild."""
        return len(self._producers.state)

    @property
    def size_bytes(self) -> int:
        return sum(segment.size for segment in self.segments)

    @property
    def has_transactions(self) -> bool:
        """Whether it has ever had one."""
        return self._aborted_checkpoint.is_kept

    # Errors of the disk.

    def refusal(self, error: OSError) -> KafkaError:
        """What the writer is answered. Most errors are the end of the directory."""
        self.fail(error)
        return KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"{self.directory}: {error.strerror or error}")

    def _torn(self, error: OSError) -> KafkaError:
        """As `refusal`, for a truncation that is left half done."""
        self._on_torn(error)
        return self.refusal(error)

    def fail(self, error: OSError) -> None:
        """Tell the node that the directory has failed, or that one operation has."""
        if is_of_directory(error):
            self._on_failure(LogDirFailure(self.directory, error))
        else:
            self._on_refusal(error)

    # The end.

    def roll(self, now_ms: int) -> None:
        """Close the active segment and begin the next at the log end offset, with a snapshot of the producers.

        OSError leaves everything as it was.
        """
        has_many_producers = len(self.producers) > SNAPSHOT_AT_ONCE_MAX
        if has_many_producers:
            self._aborted_checkpoint.save()
        else:
            self.write_snapshot()
        self.active.seal()
        new = Segment(
            self._files,
            self.directory,
            self.log_end_offset,
            index_interval_bytes=self.config.index_interval_bytes,
            created_ms=now_ms,
        )
        try:
            new.create()
        except OSError:
            new.remove()
            raise
        self.durability.sealed(self.active)
        self.segments.append(new)
        if has_many_producers:
            self._producers.write_snapshot_in_slices(new)
        self.flush_soon(lambda error: self.on_rolled() if error is None and not self.durability.closed else None)

    def write_snapshot(self, *, durable: bool = False) -> None:
        """Keep what is known of the producers at the log end offset. OSError."""
        write_snapshot(self._storage, self.directory, self.log_end_offset, self.producers, durable=durable)
        self._aborted_checkpoint.save()

    def _save_aborted_checkpoint(self) -> None:
        with contextlib.suppress(OSError):  # without it, the next start reads more
            self._aborted_checkpoint.save()

    def assign_epoch(self, epoch: int, start_offset: int) -> None:
        """Note that a leader epoch begins here, if that is news. Its first records write it down; a leader change does not."""
        if self.epochs.assign(epoch, start_offset):
            self.durability.epochs_changed()
        if self.epochs.dirty and start_offset < self.log_end_offset:
            self.durability.save_epochs()

    # Truncating.

    def truncate_to(self, offset: int) -> bool:
        """Cut off the batch that holds `offset` and everything after it; False when the log ends there or before.

        Indexes and epochs are then those of the shorter log; the producers may take longer (`is_rebuilding_producers`).
        OSError of the disk is the end of the directory.
        """
        if offset >= self.log_end_offset:
            # Epochs without a record of their own go all the same: this node led, and another one was chosen before anything
            # was written. Asked about by them, the leader would answer the same for ever (``UnifiedLog.truncateTo``).
            self.epochs.truncate_from_end(self.log_end_offset)
            if self.epochs.dirty:
                self.durability.save_epochs()
            return False
        if offset <= self.log_start_offset:
            self.truncate_fully(offset)
            return True
        unchanged_from = self.active.base_offset
        try:
            while self.active.base_offset > offset:
                self.remove(self.segments.pop())
            end_offset = self.active.truncate_to(offset, self.active.created_ms)
            # Compaction leaves holes before both.
            end_offset = max(end_offset, self.active.base_offset, self.log_start_offset)
            self.epochs.truncate_from_end(end_offset)
            self._cut_back_to(end_offset)
            self._producers.truncated(end_offset, unchanged_from=unchanged_from, has_transactions=self.has_transactions)
        except OSError as error:
            raise self._torn(error) from error
        return True

    def truncate_fully(self, offset: int, epoch: int = UNDEFINED_EPOCH) -> None:
        """Drop everything and begin anew at `offset`, behind records of `epoch` that are not here (a snapshot has them)."""
        try:
            for segment in reversed(self.segments):
                self.remove(segment)
            self.segments[:] = [
                Segment(
                    self._files,
                    self.directory,
                    offset,
                    index_interval_bytes=self.config.index_interval_bytes,
                    created_ms=self.active.created_ms,
                )
            ]
            self.active.create()
            drop_snapshots_before(self._storage, self.directory, sys.maxsize)
            self.producers = ProducerState()
            self.epochs.clear()
            self.epochs.assign(epoch, offset)
            self.log_start_offset = offset
            self._cut_back_to(offset)
        except OSError as error:
            raise self._torn(error) from error

    def _cut_back_to(self, end_offset: int) -> None:
        self.log_end_offset = end_offset
        self.first_dirty_offset = min(self.first_dirty_offset, end_offset)
        self._reader.forget()
        self.durability.dropped(self.active)
        self.durability.cut_back(end_offset)
        self.durability.save_epochs()

    def remove(self, segment: Segment) -> None:
        """Take the files out of the log at once, and free their space off the loop."""
        self.durability.dropped(segment)
        segment.close()
        self._storage.remove_soon(self._taken_out(segment), self.removed)

    def remove_later(self, segment: Segment) -> None:
        """Take the files out of the log at once, and remove them after file.delete.delay.ms: slices are being sent from them."""
        self.durability.dropped(segment)
        paths = self._taken_out(segment)

        def remove() -> None:
            segment.close()
            self._storage.remove_soon(paths, self.removed)

        self.call_later(self.config.file_delete_delay_ms, remove)

    def _taken_out(self, segment: Segment) -> list[str]:
        """The new paths of its files. Compaction gives several segments the same base offset, so their names have a number."""
        self._segments_removed += 1
        return segment.rename(f".{self._segments_removed}{DELETED}")

    def removed(self, error: OSError | None) -> None:
        """What is left is removed by the next start (``LEFTOVER_SUFFIXES``)."""
        if error is not None:
            log.warning("%s: failed to delete the files of old segments, will retry at the next start: %s", self.directory, error)

    def replace(self, old: Sequence[Segment], new: Segment) -> None:
        """Let a segment take the place of those that it was made from. It is durable under names that end with `CLEANED`.

        Whenever a crash comes, the next start finds all that is old or all that is new (`recovery.finish_exchange`).
        """
        first = self.segments.index(old[0])
        try:
            # Also that of the first segment, or of a clean stop: it may know an open transaction whose marker compaction removes.
            drop_snapshots_before(self._storage, self.directory, self.segments[first + len(old)].base_offset)
            new.rename(SWAP)
            for segment in old:
                self.remove_later(segment)
            new.rename("")
        except OSError as error:
            self._on_torn(error)
            raise
        self.segments[first : first + len(old)] = [new]
        self._save_aborted_checkpoint()
        self._reader.forget()

    # The start.

    def advance_start(self, offset: int) -> bool:
        """The log begins at `offset` from now on; segments that end before it are removed. False when it did already.

        What lies beyond the end of the log is as far as it goes. A compacted log begins there some time later, and answers False.
        KafkaError when the disk refuses it.
        """
        if min(offset, self.log_end_offset) <= self.log_start_offset:
            return False
        if not deletes(self.config):
            self._supersede(offset)
            return False
        try:
            self._drop_before(offset)
        except OSError as error:
            raise self.refusal(error) from error
        return True

    def _drop_before(self, offset: int) -> None:
        """OSError."""
        # A rebuild reads the segments that are about to go.
        self._producers.current()
        self.log_start_offset = offset = min(offset, self.log_end_offset)
        has_more = self._drop_first_segments()
        self.begin_at(offset)
        if has_more:
            self._in_slices(self._drop_remaining_segments())

    def _drop_first_segments(self) -> bool:
        """Remove some of the segments that end before the start of the log; whether there are more. OSError."""
        due = self._retention.count_before(self.log_start_offset)
        for segment in self.segments[: min(due, SEGMENTS_PER_STEP)]:
            self.remove_later(segment)
            drop_snapshot(self._storage, self.directory, segment.base_offset)
            del self.segments[0]
        if due <= SEGMENTS_PER_STEP:
            drop_snapshots_before(self._storage, self.directory, self.segments[0].base_offset)
        self._reader.forget()
        return due > SEGMENTS_PER_STEP

    def _drop_remaining_segments(self) -> Iterator[None]:
        """If this is interrupted, retention removes the rest."""
        yield
        try:
            while not (self.durability.closed or self.is_rebuilding_producers) and self._drop_first_segments():
                yield
        except OSError as error:
            self.fail(error)

    def _supersede(self, offset: int) -> None:
        """Move the start of a compacted log. What lay before it was written again behind it: that must be durable first.

        The next segment begins at the same time, so that the rest of this one goes when the start is moved again.
        """

        def durable(error: OSError | None) -> None:
            self._superseding = False
            if error is not None or self.durability.closed or self.is_rebuilding_producers:
                return
            try:
                self._drop_before(offset)
                if self.active.base_offset < self.log_start_offset:
                    self.roll(self.active.created_ms)
            except OSError as refused:
                self.fail(refused)

        if not self._superseding:
            self._superseding = True
            self.flush_soon(durable)

    def apply_retention(self, now_ms: int, high_watermark: int, *, most: int = sys.maxsize) -> int:
        """Drop whole old segments by time and size, only below the high watermark; how many went. `now_ms` is wall time.

        A topic that is only compacted loses nothing. `most`: how many segments this call may drop.
        """
        if not deletes(self.config) or self.is_rebuilding_producers:
            return 0
        dropped = 0
        try:
            while dropped < most and (
                self._retention.count_before(self.log_start_offset)
                or self._retention.first_is_due(self.config, now_ms, high_watermark, self.log_end_offset)
            ):
                if len(self.segments) == 1:
                    self.roll(now_ms)
                self.remove_later(self.segments[0])
                drop_snapshot(self._storage, self.directory, self.segments[0].base_offset)
                del self.segments[0]
                dropped += 1
        except OSError as error:
            self.fail(error)
        if dropped:
            self.begin_at(max(self.log_start_offset, self.segments[0].base_offset))
        return dropped

    def begin_at(self, offset: int) -> None:
        """The log has no record before `offset` any more, and no segment without one behind it."""
        self.log_start_offset = offset
        self.epochs.truncate_from_start(offset)
        self.durability.save_epochs()
        self._reader.forget()

    # Reading.

    def slice(
        self, offset: int, max_bytes: int, upper_offset: int, *, at_least_one: bool = True, skip_empty: bool = False
    ) -> Batches | None:
        """Whole batches from the one that holds `offset`, below `upper_offset`: at most `max_bytes`, but `at_least_one`.

        None when there are none. KafkaError(KAFKA_STORAGE_ERROR) when the disk fails to read: this read alone is concerned, as
        with the next three. `skip_empty` is for consumers; followers need empty batches for their producer state.
        """
        try:
            # Only compaction empties batches, and never those of the active segment.
            if skip_empty and offset < (self.active.base_offset if compacts(self.config) else self.first_dirty_offset):
                offset = self._reader.skip_empty(offset, upper_offset)
            return self._reader.slice(offset, max_bytes, upper_offset, self.log_end_offset, at_least_one=at_least_one)
        except OSError as error:
            raise self._unreadable(error) from error

    def headers_in_slice(self, batches: Batches, end_offset: int, max_bytes: int, max_count: int) -> list[BatchHeader]:
        """The first headers of what `slice` has just returned, until they reach `end_offset` or a bound; at least one."""
        try:
            return self._reader.headers_in_slice(batches, end_offset, max_bytes, max_count)
        except OSError as error:
            raise self._unreadable(error) from error

    def aborted_in_slice(self) -> list[AbortedTransaction]:
        """The aborted transactions that reach into the batches which `slice` has just returned."""
        return self.aborted_among(self._reader.sliced)

    def aborted_among(self, offsets: range) -> list[AbortedTransaction]:
        """The aborted transactions that reach into `offsets`, in the order of their markers."""
        try:
            return self._reader.aborted_among(offsets) if self.has_transactions else []
        except OSError as error:
            raise self._unreadable(error) from error

    def slice_failed(self, segment: Segment, position: int, error: OSError) -> None:
        """The disk failed to read what a slice promised: from now on the batches there are read one by one."""
        segment.suspect = range(position, position + SUSPECT_BYTES)
        self._on_refusal(error)

    def read(self, offset: int, max_bytes: int, upper_offset: int) -> list[Buffer]:
        """As `slice`, but read at once; for callers within this node."""
        found = self.slice(offset, max_bytes, upper_offset)
        if isinstance(found, FileSlice):
            try:
                return [found.read()]
            except ReadError as error:
                found.failed(error)
            # The first batch alone, or the reason why not even that.
            found = self.slice(offset, max_bytes, upper_offset)
        return [found] if isinstance(found, bytes) else []

    def offset_for_timestamp(self, timestamp: int, upper_offset: int) -> Search:
        """The first record that is not older than `timestamp`; None when there is none below `upper_offset`."""
        try:
            return self._reader.offset_for_timestamp(timestamp, range(self.log_start_offset, upper_offset))
        except OSError as error:
            raise self._unreadable(error) from error

    def max_timestamp_offset(self, upper_offset: int) -> Search:
        """The first record with the largest timestamp; None when it is not below `upper_offset`."""
        try:
            return self._reader.max_timestamp_offset(range(self.log_start_offset, upper_offset))
        except OSError as error:
            raise self._unreadable(error) from error

    def _unreadable(self, error: OSError) -> KafkaError:
        """What the reader is answered. Whatever the reason, what was written before is as sound as it was."""
        self._on_refusal(error)
        return KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"{self.directory}: {error.strerror or error}")

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        """The largest known epoch not above `epoch`, and where it ends."""
        return self.epochs.end_offset(epoch, self.log_end_offset)

    # Durability.

    @property
    def persisted_end_offset(self) -> int:
        """What of the log survives the death of the machine."""
        return self.durability.persisted_end_offset

    @property
    def recovery_point(self) -> int:
        """Below it a start after a crash trusts the log unseen."""
        return self.durability.recovery_point

    @property
    def needs_flush(self) -> bool:
        """Whether something of the log would not survive the death of the machine, or is not noted as such."""
        return self.durability.needs_flush

    def flush_soon(self, done: Callable[[OSError | None], None]) -> None:
        """fsync on the worker what was appended before this call; `done` is told when that is done, or the error."""
        self.durability.flush_soon(done)

    def write_out(self) -> list[str]:
        """Write everything for a clean stop, the producers in a snapshot; what must be fsynced before it is one. OSError."""
        self.durability.close()
        if self.is_rebuilding_producers:
            # The stop does not wait for the rebuild: the next start replays the same batches.
            return self.durability.write_out(self._aborted_checkpoint.save, has_producers=False)
        return self.durability.write_out(self.write_snapshot, has_producers=len(self.producers) > 0)

    def close(self, *, clean: bool) -> None:
        """On a clean stop everything is durable. OSError says what could not be."""
        self.durability.close()
        try:
            if clean:
                self._storage.fsync_all(self.write_out())
        finally:
            self._producers.close()
            for segment in self.segments:
                segment.close()
