"""What of one log is durable, and making more of it so: fsyncs off the loop, the recovery point, the checkpoint of the epochs.

Invariants: one fsync is in flight, the next covers all who came meanwhile; the recovery point is passed only by what is durable
with its indexes and epochs, so a start after a crash trusts what lies below it unseen; a truncation takes back what it cuts off.
Logs take turns (`open_files`), so that a thousand that have grown need neither a thousand descriptors nor one long job.
Source: ``UnifiedLog.flush``, ``LogManager``.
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

# How many segments one round of fsyncs covers: each needs up to four descriptors until it is done.
SEGMENTS_PER_FLUSH = 8
OnDurable = Callable[[OSError | None], None]
# Indexes of aborted transactions, each with the number of its changes that are written.
WrittenAborted = dict[AbortedIndex, int]


class Durability:
    """See the module. `segments`, `epochs` and `end_offset()` are the log's, which keeps them current.

    `on_error` hears of a write or an fsync that failed, `on_cut` of a recovery point that went back.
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
        # What of the log survives the death of the machine.
        self.persisted_end_offset = self._end_offset() if clean else min(recovery_point, self._end_offset())
        # Kept in recovery-point-offset-checkpoint.
        self.recovery_point = self.persisted_end_offset
        self._flushing = False
        # What the fsync in flight will have made durable; a truncation meanwhile lowers it.
        self._flush_target = 0
        # Who waits for the fsync after the one in flight; the callers have one call under way each.
        self._waiting: list[OnDurable] = []
        # Those of them that are urgent.
        self._urgent: set[OnDurable] = set()
        # How often files that a start needs were made, replaced or removed, and how many of these changes are durable.
        self._name_changes, self._durable_name_changes = 1, 0
        # Sealed segments whose index files were not fsynced yet, oldest first.
        self._loose_indexes = [segment for segment in self._segments[:-1] if not segment.indexes_durable]
        # Whether the checkpoint of the epochs on disk says the same as `epochs`, and how often it was written.
        self._epochs_durable = clean and not self._epochs.dirty
        self._epochs_written = 0
        # Whether the names of the directory and its small files are durable. A clean stop leaves out a log that is empty.
        self._names_durable = clean and self._end_offset() > 0
        # The oldest segment, by its base offset, that may be longer on a disk that loses its power: cut, and not fsynced since.
        self._shortened = None if clean else self._cut_in_an_earlier_incarnation()
        # How often something was cut off since the start, and how many of these cuts are durable.
        self.cuts = self._durable_cuts = 0
        self.closed = False

    def _cut_in_an_earlier_incarnation(self) -> int | None:
        """A segment that ends at the recovery point may have been cut there, and nobody knows of an fsync."""
        ends = [*(segment.base_offset for segment in self._segments), self._end_offset()]
        return next((base for base, end in pairwise(ends) if end == self.recovery_point), None)

    # What the log does.

    def sealed(self, segment: Segment) -> None:
        """A segment is closed; its indexes are complete."""
        self._name_changes += 1
        self._loose_indexes.append(segment)

    def dropped(self, segment: Segment) -> None:
        """A segment is gone, or is the active one again."""
        self._name_changes += 1
        if segment in self._loose_indexes:
            self._loose_indexes.remove(segment)

    def cut_back(self, end_offset: int) -> None:
        """The log ends earlier now. What a start would trust must be taken back before anything else stands there."""
        self.cuts += 1
        base = self._segments[-1].base_offset
        self._shortened = base if self._shortened is None else min(base, self._shortened)
        self.persisted_end_offset = min(self.persisted_end_offset, end_offset)
        self._flush_target = min(self._flush_target, end_offset)
        if end_offset < self.recovery_point:
            self.recovery_point = end_offset
            self._on_cut()

    def epochs_changed(self) -> None:
        """The checkpoint lacks an epoch; its first records, or the next flush, write it."""
        self._epochs_durable = False

    def save_epochs(self) -> bool:
        """Replace the checkpoint, to be fsynced by the next flush; False when that must try again."""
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

    # Flushing.

    @property
    def needs_flush(self) -> bool:
        """Whether something of the log would not survive the death of the machine, or is not noted as such."""
        return self.recovery_point < self._end_offset() or self._durable_cuts < self.cuts

    def flush_soon(self, done: OnDurable, *, urgent: bool = False) -> None:
        """fsync on the worker what was appended before this call.

        An `urgent` one goes ahead of other logs, and leaves the directory out while the log's own files keep their names.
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
        waiting, self._waiting = self._waiting, []
        segments = self._unflushed()
        rest = segments[SEGMENTS_PER_FLUSH:]
        self._flush_target = rest[0].base_offset if rest else self._end_offset()
        epochs_written, name_changes, cuts = self._epochs_written, self._name_changes, self.cuts
        indexed: list[Segment] = []
        aborted: WrittenAborted | None = None

        def finished(error: OSError | None) -> None:
            if error is not None and not is_of_directory(error) and self._files.flush_queue.wait_for_others(self._flush):
                self._waiting = [*waiting, *self._waiting]
                return
            self._flushing = False
            self._files.flush_queue.end()
            if error is not None:
                if is_of_directory(error):
                    self._on_error(error)
            elif not self.closed:
                self._durable_cuts, self._durable_name_changes = cuts, name_changes
                if cuts == self.cuts:
                    self._shortened = None
                self._note_durable(indexed, epochs_written, aborted)
                if rest:
                    self._waiting = [*waiting, *self._waiting]
                    self._enqueue_flush()
                    return
            responded = waiting
            if self.closed or error is not None:
                responded, self._waiting = [*waiting, *self._waiting], []
            self._urgent.difference_update(responded)
            for done in responded:
                done(error)
            if self._waiting and not self._flushing:
                self._enqueue_flush()

        if self.closed:
            finished(None)
            return
        small = self._small_files()
        epochs_written, name_changes = self._epochs_written, self._name_changes
        indexed += self._written_indexes()
        aborted = self._written_aborted([*segments[:SEGMENTS_PER_FLUSH], *indexed])
        files = [segment.log for segment in segments[:SEGMENTS_PER_FLUSH]]
        files += [index.file for segment in indexed for index in (segment.offset_index, segment.time_index)]
        files += [index.file for index in aborted or ()]
        directories = self._directories(records_only=not (indexed or aborted) and self._urgent.issuperset(waiting))
        self._storage.fsync_soon(self._opened(files, small), finished, directories, lane=self._files.lane)

    def _directories(self, *, records_only: bool) -> list[str]:
        if not self._names_durable:
            return [self._directory, posixpath.dirname(self._directory)]
        return [] if records_only and self._durable_name_changes == self._name_changes else [self._directory]

    def _opened(self, files: Sequence[LogFile], small: Sequence[str]) -> Iterator[File]:
        """One file after the other, each open until the next is asked for."""
        yield from self._files.one_by_one(files)
        for path in small:
            file = self._storage.open(path)
            try:
                yield file
            finally:
                file.close()

    def _unflushed(self) -> Sequence[Segment]:
        """Segments with bytes that were not fsynced, or that are longer on the disk than here."""
        segments = self._segments
        start = self.persisted_end_offset if self._shortened is None else min(self.persisted_end_offset, self._shortened)
        first = max(bisect_right(segments, start, key=lambda segment: segment.base_offset) - 1, 0)
        return segments[first:]

    def _small_files(self) -> list[str]:
        """The checkpoints and the topic id, as far as they have to be fsynced."""
        names = []
        if not self._epochs_durable and (not self._epochs.dirty or self.save_epochs()):
            names.append(LEADER_EPOCHS)
        if not self._names_durable:
            names.append(PARTITION_METADATA)
        if self._durable_name_changes != self._name_changes:
            names.append(ABORTED_CHECKPOINT)
        paths = [f"{self._directory}/{name}" for name in names]
        return [path for path in paths if self._storage.exists(path)]

    def _written_indexes(self) -> list[Segment]:
        """Sealed segments whose indexes were not fsynced and are written completely: all, unless the disk is full."""
        found = []
        for segment in self._loose_indexes[:SEGMENTS_PER_FLUSH]:
            try:
                segment.flush_indexes()
            except OSError as error:
                self._on_error(error)
                break
            found.append(segment)
        return found

    def _written_aborted(self, segments: Sequence[Segment]) -> WrittenAborted | None:
        """Write their indexes of aborted transactions that were not fsynced; None when the disk is full.

        Also that of the active segment: when it is sealed at the recovery point, no start checks it.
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
        """Everything up to the target, some indexes and a version of the epochs are durable."""
        for index, changes in (aborted or {}).items():
            index.durable_changes = changes
        for segment in indexed if aborted is not None else ():
            segment.indexes_durable = True
        self._loose_indexes = [segment for segment in self._loose_indexes if not segment.indexes_durable]
        if epochs_written == self._epochs_written and not self._epochs.dirty:
            self._epochs_durable = True
        self._names_durable = True
        self.persisted_end_offset = max(self.persisted_end_offset, self._flush_target)
        if self._epochs_durable and aborted is not None:
            ends = [self.persisted_end_offset, *(segment.base_offset for segment in self._loose_indexes[:1])]
            self.recovery_point = max(self.recovery_point, min(ends))

    # Closing.

    def close(self) -> None:
        """Whoever waits for an fsync is answered by the one in flight; nothing is noted any more."""
        self.closed = True

    def write_out(self, write_snapshot: Callable[[], None], *, has_producers: bool) -> list[str]:
        """Write everything for a clean stop; the files and directories that must be fsynced before it is one. OSError.

        `write_snapshot` is called when the snapshot of the producers is missing or may be outdated.
        """
        paths = self._written_out(write_snapshot, has_producers=has_producers)
        self.persisted_end_offset = self.recovery_point = self._end_offset()
        return [*paths, self._directory] if paths else []

    def _written_out(self, write_snapshot: Callable[[], None], *, has_producers: bool) -> list[str]:
        if not self._end_offset() and not self.cuts:
            return []  # An empty log is made again.
        self._segments[-1].seal()
        paths = []
        # A log that got nothing since it was durable has its snapshot, and no records in an epoch that the file lacks.
        changed = self.cuts > 0 or self.needs_flush
        snapshot = segment_path(self._directory, self._end_offset(), SNAPSHOT)
        if changed or not self._storage.exists(snapshot):
            write_snapshot()
            checkpoint = f"{self._directory}/{ABORTED_CHECKPOINT}"
            paths += [snapshot] if has_producers else []
            paths += [checkpoint] if self._storage.exists(checkpoint) else []
        if self._shortened is not None or self.persisted_end_offset < self._end_offset():
            paths += [segment.log.path for segment in self._unflushed()]
        for segment in [*self._loose_indexes, self._segments[-1]]:
            if not segment.indexes_durable:
                segment.flush_indexes()
                # Opening makes the file of an index that has no entry yet.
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
            self.save_epochs()  # Of epochs without records: whether they survive does not matter.
        return paths
