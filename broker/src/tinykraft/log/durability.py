"""Tracks how much of one log is durable, and runs its fsyncs on a worker thread.

The log has at most one round of fsyncs in flight, and the next covers all callers that came meanwhile (group commit).
`persisted_end_offset` says how far the records are fsynced. The recovery point is the offset below which recovery after a crash
checks nothing, so it advances only when the records' indexes and leader epochs are fsynced too. A truncation lowers both.

Only some logs fsync at a time (`open_files`), so a thousand logs that have grown need neither a thousand file descriptors nor
one long job. This corresponds to Kafka's ``UnifiedLog.flush`` and the flushing in ``LogManager``. A cut is a truncation. A sealed
segment is one that is no longer appended to. `aborted` refers to the index of a segment's aborted transactions. A file's name is
durable only after its directory is fsynced.
"""

import posixpath
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

from tinykraft.log.aborted import AbortedIndex
from tinykraft.log.failure import is_of_directory
from tinykraft.log.file_names import ABORTED_CHECKPOINT, LEADER_EPOCHS, PARTITION_METADATA, SNAPSHOT, segment_path
from tinykraft.log.leader_epochs import LeaderEpochs
from tinykraft.log.open_files import LogFile, OpenFiles
from tinykraft.log.segment import Segment
from tinykraft.storage.port import File

# One round fsyncs the records of at most this many segments, and the indexes of as many. Each file needs a descriptor meanwhile.
SEGMENTS_PER_FLUSH = 8
OnDurable = Callable[[OSError | None], None]
# Transaction indexes, each with the number of its changes that were written before the fsync.
WrittenAborted = dict[AbortedIndex, int]


class Durability:
    """The durability state of one log. `segments`, `epochs` and `end_offset()` are live views of that log.

    `clean` means that it was closed cleanly, so all of it is durable. `on_error` is called when a write or an fsync fails, and
    `on_cut` when a truncation lowers the recovery point.
    """

    def __init__(
        self,
        files: OpenFiles,
        directory: str,
        segments: Sequence[Segment],
        epochs: LeaderEpochs,
        end_offset: Callable[[], int],
        *,
        recovery_point: int,
        clean: bool,
        on_error: Callable[[OSError], None],
        on_cut: Callable[[], None],
    ) -> None:
        self._files = files
        self._storage = files.storage
        self._directory = directory
        self._segments = segments
        self._epochs = epochs
        self._end_offset = end_offset
        self._on_error = on_error
        self._on_cut = on_cut
        # The offset up to which the records survive a power cut.
        self.persisted_end_offset = self._end_offset() if clean else min(recovery_point, self._end_offset())
        self.recovery_point = self.persisted_end_offset  # `LogManager` stores this in recovery-point-offset-checkpoint.
        self._flushing = False
        # The offset that the fsync in flight will have made durable. A truncation meanwhile lowers it.
        self._flush_target = 0
        # The callbacks that wait for the next fsync, and the urgent ones among them, for which a client is waiting.
        self._waiting: list[OnDurable] = []
        self._urgent: set[OnDurable] = set()
        # How often files that recovery needs were created, replaced or removed, and how many of these changes are durable.
        self._name_changes, self._durable_name_changes = 1, 0
        # Sealed segments whose index files were not fsynced yet, oldest first.
        self._unsynced_sealed = [segment for segment in self._segments[:-1] if not segment.indexes_durable]
        # Whether the leader epoch checkpoint is durable and equal to `epochs`, and how often it was written.
        self._epochs_durable = clean and not self._epochs.dirty
        self._epochs_written = 0
        # Whether the directory entry and the topic id are durable. A clean shutdown does not fsync an empty log.
        self._names_durable = clean and self._end_offset() > 0
        # The base offset of the oldest segment that was truncated and not fsynced since. A power cut may restore its tail.
        self._truncated_base = None if clean else self._possibly_truncated_base()
        self.cuts = self._durable_cuts = 0  # Truncations since the log was opened, and how many are durable.
        self.closed = False

    def _possibly_truncated_base(self) -> int | None:
        """Return the base offset of a segment that ends at the recovery point: it may have been truncated without an fsync."""
        ends = [*(segment.base_offset for segment in self._segments), self._end_offset()]
        return next((base for base, end in pairwise(ends) if end == self.recovery_point), None)

    # Notifications from the log.

    def sealed(self, segment: Segment) -> None:
        """Note that a segment was rolled, so its complete indexes must be fsynced."""
        self._name_changes += 1
        self._unsynced_sealed.append(segment)

    def dropped(self, segment: Segment) -> None:
        """Note that a segment was removed, or became the active one again."""
        self._name_changes += 1
        if segment in self._unsynced_sealed:
            self._unsynced_sealed.remove(segment)

    def cut_back(self, end_offset: int) -> None:
        """Note a truncation. The recovery point must go back before other records are written at those offsets."""
        self.cuts += 1
        base = self._segments[-1].base_offset
        self._truncated_base = base if self._truncated_base is None else min(base, self._truncated_base)
        self.persisted_end_offset = min(self.persisted_end_offset, end_offset)
        self._flush_target = min(self._flush_target, end_offset)
        if end_offset < self.recovery_point:
            self.recovery_point = end_offset
            self._on_cut()

    def epochs_changed(self) -> None:
        """Note a new leader epoch. Its first records, or the next flush, write it to the checkpoint."""
        self._epochs_durable = False

    def save_epochs(self) -> bool:
        """Write the leader epoch checkpoint, which the next flush fsyncs. Return False if that failed; the flush retries."""
        self._epochs_durable = False
        self._epochs_written += 1
        self._name_changes += 1
        try:
            path = f"{self._directory}/{LEADER_EPOCHS}"
            self._storage.write_atomically(path, self._epochs.render(), durable=False)
        except OSError as error:
            self._on_error(error)
            return False
        self._epochs.dirty = False
        return True

    @property
    def needs_flush(self) -> bool:
        """Whether the log has records past its recovery point, or a truncation that is not durable."""
        return self.recovery_point < self._end_offset() or self._durable_cuts < self.cuts

    def flush_soon(self, done: OnDurable, *, urgent: bool = False) -> None:
        """Fsync everything appended so far on the worker thread, then call `done` with None or the error.

        An `urgent` flush has its own queue (`FlushQueue`), and may skip the directory's fsync if the file names are unchanged. If
        the log is closed first, `done` gets None although nothing was fsynced.
        """
        self._waiting.append(done)
        if urgent:
            self._urgent.add(done)
        if not self._flushing:
            self._enqueue_flush()
        elif urgent:
            self._files.flush_queue.hurry(self._flush)

    def _enqueue_flush(self) -> None:
        self._flushing = True
        self._files.flush_queue.ask(self._flush, urgent=bool(self._urgent))

    def _flush(self) -> None:
        """Run one round of fsyncs: at most `SEGMENTS_PER_FLUSH` segments, with the indexes and checkpoints that are due."""
        waiting, self._waiting = self._waiting, []
        segments = self._unflushed()
        rest = segments[SEGMENTS_PER_FLUSH:]
        self._flush_target = rest[0].base_offset if rest else self._end_offset()
        # Remember the counters: changes made while the fsync runs must not be marked as durable.
        epochs_written, name_changes, cuts = self._epochs_written, self._name_changes, self.cuts
        indexed: list[Segment] = []
        aborted: WrittenAborted | None = None

        def finished(error: OSError | None) -> None:  # Called when the fsyncs that are started below have ended.
            # A transient error, such as no free descriptor: try again after another log's fsync has ended.
            if error is not None and not is_of_directory(error) and self._files.flush_queue.wait_for_others(self._flush):
                self._waiting = [*waiting, *self._waiting]
                return
            self._flushing = False
            self._files.flush_queue.end()
            if error is not None:
                if is_of_directory(error):  # The whole log directory has failed, not just this operation.
                    self._on_error(error)
            elif not self.closed:
                self._durable_cuts, self._durable_name_changes = cuts, name_changes
                if cuts == self.cuts:
                    self._truncated_base = None
                self._note_durable(indexed, epochs_written, aborted)
                if rest:
                    # More segments are due, so the callers wait for another round.
                    self._waiting = [*waiting, *self._waiting]
                    self._enqueue_flush()
                    return
            completed = waiting
            if self.closed or error is not None:
                completed, self._waiting = [*waiting, *self._waiting], []
            self._urgent.difference_update(completed)
            for done in completed:
                done(error)
            if self._waiting and not self._flushing:
                self._enqueue_flush()

        if self.closed:
            finished(None)
            return
        small = self._small_files()
        epochs_written, name_changes = self._epochs_written, self._name_changes  # Again, as `_small_files` may write the epochs.
        indexed += self._write_sealed_indexes()
        aborted = self._written_aborted([*segments[:SEGMENTS_PER_FLUSH], *indexed])
        files = [segment.log for segment in segments[:SEGMENTS_PER_FLUSH]]
        files += [index.file for segment in indexed for index in (segment.offset_index, segment.time_index)]
        files += [index.file for index in aborted or ()]
        directories = self._directories(records_only=not (indexed or aborted) and self._urgent.issuperset(waiting))
        self._storage.fsync_soon(self._opened(files, small), finished, directories, lane=self._files.lane)

    def _directories(self, *, records_only: bool) -> list[str]:
        """Return the directories to fsync. A new log needs its parent too; `records_only` needs none if no name has changed."""
        if not self._names_durable:
            return [self._directory, posixpath.dirname(self._directory)]
        return [] if records_only and self._durable_name_changes == self._name_changes else [self._directory]

    def _opened(self, files: Sequence[LogFile], small: Sequence[str]) -> Iterator[File]:
        """Yield the files to fsync. Each is kept open only until the next one is requested."""
        yield from self._files.one_by_one(files)
        for path in small:
            file = self._storage.open(path)
            try:
                yield file
            finally:
                file.close()

    def _unflushed(self) -> Sequence[Segment]:
        """Return the segments that have bytes which were not fsynced, or a truncation which was not."""
        segments = self._segments
        start = (
            self.persisted_end_offset if self._truncated_base is None else min(self.persisted_end_offset, self._truncated_base)
        )
        first = max(bisect_right(segments, start, key=lambda segment: segment.base_offset) - 1, 0)
        return segments[first:]

    def _small_files(self) -> list[str]:
        """Return the paths of the checkpoints and the topic id file that need an fsync. Stale epochs are written first."""
        names = []
        if not self._epochs_durable and (not self._epochs.dirty or self.save_epochs()):
            names.append(LEADER_EPOCHS)
        if not self._names_durable:
            names.append(PARTITION_METADATA)
        if self._durable_name_changes != self._name_changes:
            names.append(ABORTED_CHECKPOINT)
        paths = [f"{self._directory}/{name}" for name in names]
        return [path for path in paths if self._storage.exists(path)]

    def _write_sealed_indexes(self) -> list[Segment]:
        """Write out the indexes of the next sealed segments that need an fsync, and return the segments for which that worked."""
        found = []
        for segment in self._unsynced_sealed[:SEGMENTS_PER_FLUSH]:
            try:
                segment.flush_indexes()
            except OSError as error:
                self._on_error(error)
                break
            found.append(segment)
        return found

    def _written_aborted(self, segments: Sequence[Segment]) -> WrittenAborted | None:
        """Write out the segments' transaction indexes that need an fsync, and return them; None if a write fails.

        The active segment's is included: if that segment is later sealed at the recovery point, recovery does not check it.
        """
        indexes = [segment.aborted for segment in segments if segment.aborted is not None and not segment.aborted.is_durable]
        try:
            for index in indexes:
                index.flush()
        except OSError as error:
            self._on_error(error)
            return None
        return {index: index.changes for index in indexes}

    def _note_durable(self, indexed: list[Segment], epochs_written: int, aborted: WrittenAborted | None) -> None:
        """Record a finished round: advance the persisted offset, and the recovery point as far as indexes and epochs allow."""
        for index, changes in (aborted or {}).items():
            index.durable_changes = changes
        for segment in indexed if aborted is not None else ():
            segment.indexes_durable = True
        self._unsynced_sealed = [segment for segment in self._unsynced_sealed if not segment.indexes_durable]
        if epochs_written == self._epochs_written and not self._epochs.dirty:
            self._epochs_durable = True
        self._names_durable = True
        self.persisted_end_offset = max(self.persisted_end_offset, self._flush_target)
        if self._epochs_durable and aborted is not None:
            ends = [self.persisted_end_offset, *(segment.base_offset for segment in self._unsynced_sealed[:1])]
            self.recovery_point = max(self.recovery_point, min(ends))

    def close(self) -> None:
        """Stop recording progress. Callers that still wait are called back when the fsync in flight ends."""
        self.closed = True

    def write_out(self, write_snapshot: Callable[[], None], *, has_producers: bool) -> list[str]:
        """Write all buffered state for a clean shutdown, and return the paths that the caller must fsync.

        `write_snapshot` is called if the producer snapshot is missing or may be outdated. Raises OSError if a write fails.
        """
        paths = self._write_buffered_state(write_snapshot, has_producers=has_producers)
        self.persisted_end_offset = self.recovery_point = self._end_offset()
        return [*paths, self._directory] if paths else []

    def _write_buffered_state(self, write_snapshot: Callable[[], None], *, has_producers: bool) -> list[str]:
        if not self._end_offset() and not self.cuts:
            return []  # An empty log is simply created again.
        self._segments[-1].seal()
        paths = []
        # A log that has not changed since it was durable has its snapshot, and no records in an epoch that the file lacks.
        changed = self.cuts > 0 or self.needs_flush
        snapshot = segment_path(self._directory, self._end_offset(), SNAPSHOT)
        if changed or not self._storage.exists(snapshot):
            write_snapshot()
            checkpoint = f"{self._directory}/{ABORTED_CHECKPOINT}"
            paths += [snapshot] if has_producers else []
            paths += [checkpoint] if self._storage.exists(checkpoint) else []
        if self._truncated_base is not None or self.persisted_end_offset < self._end_offset():
            paths += [segment.log.path for segment in self._unflushed()]
        for segment in [*self._unsynced_sealed, self._segments[-1]]:
            if not segment.indexes_durable:
                segment.flush_indexes()
                # Opening creates the file of an index that has no entry yet.
                paths += [index.file.get().path for index in (segment.offset_index, segment.time_index)]
        for segment in self._segments:
            if segment.aborted is not None and not segment.aborted.is_durable:
                segment.aborted.flush()
                paths.append(segment.aborted.file.get().path)
        topic_id = f"{self._directory}/{PARTITION_METADATA}"
        if not self._names_durable and self._storage.exists(topic_id):
            paths.append(topic_id)
        if changed:
            epochs = f"{self._directory}/{LEADER_EPOCHS}"
            self._storage.write_atomically(epochs, self._epochs.render(), durable=False)
            paths.append(epochs)
        elif self._epochs.dirty:
            self.save_epochs()  # These epochs have no records, so they need not be durable.
        return paths
