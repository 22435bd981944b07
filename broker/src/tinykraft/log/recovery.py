"""Opens a partition's directory, and recovers its segments, leader epochs and producer state (Kafka's ``LogLoader``).

After a clean shutdown, only a few batch headers of each segment are read. After a crash, every segment that reaches past the
recovery point (the offset below which all was fsynced) is checked batch by batch: its torn tail is truncated, its indexes are
rebuilt, and the segments after a truncation are deleted. So what was not fsynced survives up to some offset, without a gap. The
exception is a compacted log, where whole batches lost at a segment's end look like a gap that compaction left.

In both cases, an index that is missing or disagrees with its log is rebuilt, an index without a log is deleted, and lost leader
epochs are read from all batch headers. Transaction indexes are rebuilt for the checked segments and for those that do not match
`aborted_checkpoint`. A segment swap of compaction that a crash interrupted is completed (`finish_exchange`). Generators (`Steps`)
yield so that the event loop can run during a long recovery.
"""

import contextlib
import logging
import sys
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.record.batch import TRANSACTIONAL_FLAG, BatchHeader

from tinykraft.clock.slices import Steps, finish
from tinykraft.log.aborted_checkpoint import AbortedCheckpoint
from tinykraft.log.checkpoints import read_lines
from tinykraft.log.failure import is_of_directory, unless_disk_is_full
from tinykraft.log.file_names import (
    ABORTED_CHECKPOINT,
    CLEANED,
    DELETED,
    INDEX_SUFFIXES,
    LEADER_EPOCHS,
    LEFTOVER_SUFFIXES,
    LOG,
    OFFSET_DIGITS,
    SWAP,
    offset_in_name,
    offset_of,
)
from tinykraft.log.leader_epochs import LeaderEpochs
from tinykraft.log.open_files import LogFile, OpenFiles
from tinykraft.log.producer_recovery import load_producers_in_steps, rebuild_aborted_in_steps, recall_unreplicated_in_steps
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.scan import BATCHES_PER_STEP, scan_headers
from tinykraft.log.segment import Segment
from tinykraft.storage.port import InUseError

log = logging.getLogger("tinykraft.log")
SEGMENTS_PER_STEP = 10


@dataclass
class Loaded:
    """The result of loading a directory. `cut_bytes` is how much recovery had to discard."""

    segments: list[Segment]
    epochs: LeaderEpochs
    aborted_checkpoint: AbortedCheckpoint
    end_offset: int = 0
    cut_bytes: int = 0
    producers: ProducerState = field(default_factory=ProducerState)


class EpochSeen(NamedTuple):
    """A leader epoch found in batch headers. It began between `end_before` and `first_offset`; compaction may have left a gap."""

    epoch: int
    end_before: int  # The end offset of the batch before the epoch's first batch.
    first_offset: int


class LogLoader:
    """Loads one partition's directory, once.

    Everything below `recovery_point` was durable, and with `clean` the whole log was. In a `compacted` log, offsets may be
    missing at the end of a segment. Transactions with markers at or after `high_watermark` still hold back the last stable
    offset. `may_be_unindexed` means that the log may have transactions although its directory has no transaction index.
    """

    def __init__(
        self,
        files: OpenFiles,
        directory: str,
        *,
        index_interval_bytes: int,
        recovery_point: int,
        clean: bool,
        compacted: bool,
        now_ms: int,
        high_watermark: int = sys.maxsize,
        may_be_unindexed: bool = False,
    ) -> None:
        self._files = files
        self._storage = files.storage
        self._directory = directory
        self._interval = index_interval_bytes
        self._recovery_point = recovery_point
        self._clean = clean
        self._compacted = compacted
        self._now_ms = now_ms
        self._high_watermark = high_watermark
        self._may_be_unindexed = may_be_unindexed
        # What the headers of the checked batches have shown, and the offset at which checking began.
        self._epochs_seen: list[EpochSeen] = []
        self._end_of_seen = 0
        self._checked_from: int | None = None
        self._has_checked_transactions = False
        self._removed = False  # Whether a file was deleted, so that the directory needs an fsync.

    def load(self) -> Loaded:
        """Open all segments, recovering those that need it. An empty directory gets its first segment."""
        return finish(self.load_in_steps())

    def load_in_steps(self) -> Steps[Loaded]:
        """Do the work of `load` in steps. Nothing else may use the directory between the steps."""
        names = self._names()
        bases = sorted(base for name in names if (base := offset_in_name(name, LOG)) is not None)
        segments: list[Segment] = []
        checkpoint = AbortedCheckpoint(self._storage, self._directory, segments, is_kept=ABORTED_CHECKPOINT in names)
        loaded = Loaded(segments, LeaderEpochs(), checkpoint)
        hole = False  # Set at the first gap. All segments after a gap are deleted.
        for number, base in enumerate(bases):
            segment = self._segment(base, names)
            last = number == len(bases) - 1
            # An empty segment left by a roll that failed on a full disk, or by a truncation that a power cut has undone.
            is_leftover = not segment.size and bool(loaded.segments) and (not last or self._reaches(loaded.segments[-1], base))
            hole = hole or (bool(loaded.segments) and not is_leftover and self._has_gap_before(base, loaded))
            if hole or is_leftover:
                loaded.cut_bytes += segment.size
                segment.remove()
                self._removed = True
                # The segment before it is now the last one, and its end offset is needed.
                if last and not hole:
                    yield from self._recover(loaded.segments[-1], loaded)
                continue
            if loaded.segments and not self._clean:
                self._cut_overlap(loaded.segments[-1], base)
            # After a crash, check the last segment and every one that reaches past the recovery point.
            suspect = not self._clean and (last or bases[number + 1] > self._recovery_point)
            yield from self._open(segment, loaded, suspect=suspect, last=last)
            if len(segments) % SEGMENTS_PER_STEP == 0:
                yield
        if not loaded.segments:
            first = self._segment(0, ())
            first.create()
            loaded.segments.append(first)
        loaded.epochs = yield from self._epochs(loaded)
        yield from self._load_producers(loaded)
        if self._removed:
            # Otherwise a power cut could restore the deleted files beside the batches that will take their offsets.
            self._storage.fsync_directory(self._directory)
        return loaded

    def _load_producers(self, loaded: Loaded) -> Steps[None]:
        """Load the producer state, repair the transaction indexes, and restore the unreplicated transactions."""
        storage, directory, segments = self._storage, self._directory, loaded.segments
        trusted = [segment for segment in segments if self._checked_from is None or segment.base_offset < self._checked_from]
        loaded.producers, removed = yield from load_producers_in_steps(
            storage,
            directory,
            segments,
            loaded.end_offset,
            recovered=segments[len(trusted) :],
            has_transactions=self._has_checked_transactions,
        )
        self._removed |= removed
        yield from self._check_aborted(loaded, trusted)
        if loaded.aborted_checkpoint.is_kept:
            yield from recall_unreplicated_in_steps(storage, directory, segments, loaded.producers, self._high_watermark)

    def _check_aborted(self, loaded: Loaded, trusted: list[Segment]) -> Steps[None]:
        """Rebuild the transaction indexes of those `trusted` (unchecked) segments that do not match the checkpoint."""
        checkpoint = loaded.aborted_checkpoint
        has_index = any(segment.aborted is not None for segment in loaded.segments)
        checkpoint.is_kept = checkpoint.is_kept or has_index or loaded.producers.has_transactions
        doubtful = checkpoint.differing(trusted) if checkpoint.is_kept or self._may_be_unindexed else []
        if doubtful:
            log.info("%s: indexing the aborted transactions of %d segments", self._directory, len(doubtful))
            checkpoint.is_kept |= yield from rebuild_aborted_in_steps(self._storage, self._directory, loaded.segments, doubtful)
            self._persist_aborted_indexes(checkpoint, doubtful)
        elif len(loaded.segments) > len(trusted):
            with contextlib.suppress(OSError):  # a full disk must not keep the log closed
                checkpoint.save()

    def _persist_aborted_indexes(self, checkpoint: AbortedCheckpoint, indexed: list[Segment]) -> None:
        """Fsync the rebuilt indexes. On a full disk they stay in memory, and the log opens so that retention can free space."""
        try:
            for segment in indexed:
                segment.fsync_aborted()
            checkpoint.save(durable=True)
        except OSError as error:
            # The next start will find the same mismatch and retry, unless only `may_be_unindexed` caused this check.
            if is_of_directory(error) or self._may_be_unindexed:
                raise

    @staticmethod
    def _reaches(segment: Segment, offset: int) -> bool:
        """Return whether a segment has a batch that ends at or after `offset`."""
        return segment.position_of(offset) is not None

    def _cut_overlap(self, before: Segment, base: int) -> None:
        """Truncate a segment that overlaps the next one, which happens when a power cut undoes a truncation."""
        if self._reaches(before, base):
            before.truncate_to(base, self._now_ms)
            before.seal()
            before.log.get().fsync()
            before.fsync_indexes()

    def _has_gap_before(self, base: int, loaded: Loaded) -> bool:
        """Return whether there is a gap before the segment at `base`: a truncated tail, or batches that never reached disk."""
        if loaded.cut_bytes:
            return True
        return not (self._clean or self._compacted) and base > self._recovery_point and loaded.end_offset != base

    def _names(self) -> list[str]:
        """Finish any interrupted swap, delete leftover files and orphaned indexes, and return the names that remain."""
        kept = []
        found = self._storage.list_directory(self._directory)
        if any(name.endswith(SWAP) for name in found):
            finish_exchange(self._files, self._directory, found)
            found = self._storage.list_directory(self._directory)
        logs = {offset_in_name(name, LOG) for name in found}
        for name in found:
            if name.endswith(LEFTOVER_SUFFIXES) or not _indexed_offsets(name) <= logs:
                # If the log is being reopened, a worker thread may be deleting the same files.
                # A held `.deleted` file does no harm, but any other would be mistaken for part of a later segment or swap.
                with contextlib.suppress(FileNotFoundError, *([InUseError] if name.endswith(DELETED) else [])):
                    self._storage.remove(f"{self._directory}/{name}")
            else:
                kept.append(name)
        return kept

    def _segment(self, base: int, names: list[str] | tuple[()]) -> Segment:
        existing = [suffix for suffix in (LOG, *INDEX_SUFFIXES) if f"{base:0{OFFSET_DIGITS}d}{suffix}" in names]
        return Segment(
            self._files,
            self._directory,
            base,
            index_interval_bytes=self._interval,
            created_ms=self._now_ms,
            existing=existing,
        )

    def _open(self, segment: Segment, loaded: Loaded, *, suspect: bool, last: bool) -> Steps[None]:
        """Add a segment to `loaded`. Recover it if it is `suspect` or ends with garbage; otherwise only check its indexes."""
        loaded.segments.append(segment)
        if suspect:
            yield from self._recover(segment, loaded)
            return
        if not segment.indexes_are_sound():
            yield from segment.rebuild_indexes_in_steps()
            with unless_disk_is_full():
                segment.fsync_indexes()
        if not last:
            segment.load_sealed()
            return
        loaded.end_offset, garbage = segment.load()
        if garbage:
            yield from self._recover(segment, loaded)

    def _recover(self, segment: Segment, loaded: Loaded) -> Steps[None]:
        if self._checked_from is None:
            self._checked_from = segment.base_offset
        loaded.end_offset, cut = yield from segment.recover_in_steps(self._note_checked)
        loaded.cut_bytes += cut

    def _note_checked(self, header: BatchHeader) -> None:
        self._note_epoch(header)
        if header.attributes & TRANSACTIONAL_FLAG:
            self._has_checked_transactions = True

    def _note_epoch(self, header: BatchHeader) -> None:
        if not self._epochs_seen or self._epochs_seen[-1].epoch != header.partition_leader_epoch:
            self._epochs_seen.append(EpochSeen(header.partition_leader_epoch, self._end_of_seen, header.base_offset))
        self._end_of_seen = header.next_offset

    def _epochs(self, loaded: Loaded) -> Steps[LeaderEpochs]:
        """Return the leader epochs: from the checkpoint and the checked batches, or from all headers if the file is unusable."""
        lines = read_lines(self._storage, f"{self._directory}/{LEADER_EPOCHS}")
        epochs = LeaderEpochs.parse(lines) if lines is not None else None
        if epochs is None or not _epochs_match_segments(epochs, loaded.segments):
            epochs = LeaderEpochs()
            self._epochs_seen.clear()
            self._end_of_seen = 0
            for segment in loaded.segments:
                for number, (_, header) in enumerate(scan_headers(segment.log, 0, segment.size), start=1):
                    self._note_epoch(header)
                    if number % BATCHES_PER_STEP == 0:
                        yield
        starts = dict(epochs.entries)
        # The checkpoint may predate a truncation, so for the checked range trust only the batch headers.
        epochs.truncate_from_end(loaded.end_offset if self._checked_from is None else self._checked_from)
        for seen in self._epochs_seen:
            if seen.epoch > epochs.latest:
                start = starts.get(seen.epoch, seen.first_offset)  # Prefer the checkpoint's start, if the batches allow it.
                epochs.assign(seen.epoch, start if seen.end_before <= start <= seen.first_offset else seen.first_offset)
        return epochs


def finish_exchange(files: OpenFiles, directory: str, names: list[str]) -> None:
    """Complete a segment swap of compaction that a crash has interrupted, as Kafka's ``LogLoader`` does.

    A `.swap` segment replaces the segments that it covers, and may be the only copy of their records. But if a `.cleaned` file
    exists at the same or a lower offset, no old segment has been removed yet, and the `.swap` file is deleted instead.
    """
    storage = files.storage
    unfinished = min((offset_of(name, CLEANED) for name in names if name.endswith(CLEANED)), default=sys.maxsize)
    swaps = [name for name in names if name.endswith(SWAP)]
    for name in [name for name in swaps if offset_of(name, SWAP) >= unfinished]:
        storage.remove(f"{directory}/{name}")
        swaps.remove(name)
    replaced: list[range] = []  # The offsets that each `.swap` segment covers. Old files in these ranges are deleted.
    for name in [name for name in swaps if name.endswith(LOG + SWAP)]:
        file = LogFile(files, f"{directory}/{name}", exists=True)
        ends = [header.next_offset for _, header in scan_headers(file, 0, file.size)]
        replaced.append(range(offset_of(name, SWAP), max(ends, default=0)))
        file.close()
    for name in names:
        offset = next((found for kind in (LOG, *INDEX_SUFFIXES) if (found := offset_in_name(name, kind)) is not None), -1)
        if any(offset in offsets for offsets in replaced):
            storage.remove(f"{directory}/{name}")
    for name in swaps:
        storage.rename(f"{directory}/{name}", f"{directory}/{name.removesuffix(SWAP)}")
    if swaps:
        storage.fsync_directory(directory)


def _epochs_match_segments(epochs: LeaderEpochs, segments: list[Segment]) -> bool:
    """Return whether the epochs match the first batch of each segment, as far as they reach. The file may be torn."""
    for segment in segments:
        _, first = next(scan_headers(segment.log, 0, segment.size), (0, None))
        if first is None or first.partition_leader_epoch > epochs.latest:
            continue
        if epochs.epoch_at(first.base_offset) != first.partition_leader_epoch:
            return False
    return True


def _indexed_offsets(name: str) -> set[int]:
    """Return the base offset of an index file as a set of one, or an empty set for any other file."""
    return {offset for suffix in INDEX_SUFFIXES if (offset := offset_in_name(name, suffix)) is not None}
