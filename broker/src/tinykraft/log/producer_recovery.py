"""Rebuilds a log's producer state from a snapshot and the batches after it, as ``UnifiedLog.rebuildProducerState`` does.

The producer state has each producer's epoch, recent batches and open transaction. The same replay rebuilds the segments' indexes
of aborted transactions, and finds the transactions whose markers are not replicated yet. `recovery` decides which segments
survive and which must be replayed. An `*_in_steps` function yields to the event loop as it works.
"""

import contextlib
import sys
from collections.abc import Collection, Iterator, Sequence

from tinykraft_wire.record.batch import BatchHeader

from tinykraft.clock.slices import Steps, finish
from tinykraft.log import producer_snapshot
from tinykraft.log.file_names import SNAPSHOT, offset_in_name, segment_path
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.scan import BATCHES_PER_STEP, scan_headers
from tinykraft.log.segment import Segment
from tinykraft.storage.port import InUseError, Storage

# How many offsets before a producer snapshot are searched for the producers' earlier batches.
RECALLED_OFFSETS = 500


def write_snapshot(storage: Storage, directory: str, offset: int, state: ProducerState, *, durable: bool = False) -> None:
    storage.write_atomically(segment_path(directory, offset, SNAPSHOT), producer_snapshot.encode(state), durable=durable)


def drop_snapshot(storage: Storage, directory: str, offset: int) -> None:
    path = segment_path(directory, offset, SNAPSHOT)
    if storage.exists(path):
        with contextlib.suppress(InUseError):  # Its segment is gone, so the next start deletes it.
            storage.remove(path)


def drop_snapshots_before(storage: Storage, directory: str, start_offset: int) -> None:
    for offset, path in _snapshots(storage, directory):
        if offset < start_offset:
            storage.remove(path)


def drop_snapshots_after(storage: Storage, directory: str, end_offset: int) -> None:
    """Delete the producer snapshots after `end_offset`, which include batches that a truncation has removed."""
    for offset, path in _snapshots(storage, directory):
        if offset > end_offset:
            storage.remove(path)


def _snapshots(storage: Storage, directory: str) -> list[tuple[int, str]]:
    """Return (offset, path) of each producer snapshot, the newest first."""
    names = reversed(storage.list_directory(directory))
    return [(offset, f"{directory}/{name}") for name in names if (offset := offset_in_name(name, SNAPSHOT)) is not None]


def load_producers(
    storage: Storage,
    directory: str,
    segments: list[Segment],
    end_offset: int,
    *,
    recovered: Sequence[Segment] = (),
    has_transactions: bool = False,
) -> tuple[ProducerState, bool]:
    """Return the producer state from the newest usable snapshot and the batches after it, and whether a snapshot was deleted.

    Snapshots are deleted if they lie outside the log, are damaged, or are older than the one used and not at a segment's base
    offset. `recovered` are the last segments, which were checked after a crash, and get their transaction indexes rebuilt.
    `has_transactions` says whether that check saw a transaction. With transactions, a snapshot inside those segments is not
    trusted, since a power cut may have restored it from before a truncation.
    """
    return finish(
        load_producers_in_steps(storage, directory, segments, end_offset, recovered=recovered, has_transactions=has_transactions)
    )


def load_producers_in_steps(
    storage: Storage,
    directory: str,
    segments: list[Segment],
    end_offset: int,
    *,
    recovered: Sequence[Segment] = (),
    has_transactions: bool = False,
) -> Steps[tuple[ProducerState, bool]]:
    """Do the work of `load_producers` in steps. The segments must not change between the steps."""
    bases = {segment.base_offset for segment in segments}
    trusted_offset = recovered[0].base_offset if recovered else end_offset  # With transactions, later snapshots are deleted.
    state, start = ProducerState(), 0
    found = removed = False
    for offset, path in _snapshots(storage, directory):
        is_outside = offset > end_offset or offset < segments[0].base_offset
        if found and offset in bases:  # Keep an older snapshot that is at a segment's start.
            continue
        decoded = None if found or is_outside else (yield from producer_snapshot.decode_in_steps(storage.read(path)))
        if decoded is not None and offset > trusted_offset:
            has_transactions = has_transactions or decoded.has_transactions
        if decoded is None or (has_transactions and offset > trusted_offset):
            storage.remove(path)
            removed = True
        else:
            state, start, found = decoded, offset, True
    _restore_earlier_batches(state, start, segments)
    state.transactions.seen_from = state.end_offset = start  # Transactions that ended before `start` are unknown.
    for segment in _segments_from(segments, start):
        if has_transactions and segment.base_offset > trusted_offset:
            with contextlib.suppress(OSError):  # Without the snapshot, the next start only has to read more.
                write_snapshot(storage, directory, segment.base_offset, state)
        yield from _replay(state, start, segment, indexes=bool(recovered) and segment.base_offset >= trusted_offset)
    return state, removed


def rebuild_producers(
    storage: Storage, directory: str, segments: list[Segment], end_offset: int, before: ProducerState
) -> Steps[ProducerState]:
    """Return the producer state after a truncation at `end_offset`, replayed from an in-memory checkpoint or a snapshot.

    `before` is the old state, and must have only checkpoints that are still valid.
    """
    if before.checkpoints:
        state, start = before.at_last_checkpoint(), before.checkpoints[-1].offset
        for segment in _segments_from(segments, start):
            yield from _replay(state, start, segment, indexes=False)
    else:
        state, _ = yield from load_producers_in_steps(storage, directory, segments, end_offset)
    state.take_over(before, end_offset)
    return state


def rebuild_aborted_in_steps(
    storage: Storage, directory: str, segments: list[Segment], doubtful: Collection[Segment]
) -> Steps[bool]:
    """Rebuild the transaction indexes of the `doubtful` segments. Return whether the replay saw a transaction."""
    bases = {segment.base_offset for segment in doubtful}
    state, start = yield from _snapshot_before(storage, directory, segments, min(bases))
    last_base = max(bases)
    for segment in _segments_from(segments, start):
        if segment.base_offset in bases:
            segment.reset_aborted()
            yield from _replay(state, start, segment, indexes=True)
        elif segment.base_offset < last_base:
            yield from _replay(state, start, segment, indexes=False)
    return state.has_transactions or any(segment.aborted is not None for segment in doubtful)


def recall_unreplicated_in_steps(
    storage: Storage, directory: str, segments: list[Segment], state: ProducerState, offset: int
) -> Steps[None]:
    """Make `state` hold back the last stable offset for transactions with markers at or after `offset`, the high watermark.

    A snapshot lists only open transactions, so those that ended between `offset` and the snapshot must be replayed.
    """
    seen_from = state.transactions.seen_from
    if offset >= seen_from:
        return
    # The replay is only needed if there is a marker between `offset` and the snapshot.
    headers = (header for segment in _segments_from(segments, offset) for _, header in _headers(segment, offset))
    for number, header in enumerate(headers, start=1):
        if header.base_offset >= seen_from:
            return
        if header.is_control:
            break
        if number % BATCHES_PER_STEP == 0:
            yield
    else:
        return
    earlier, start = yield from _snapshot_before(storage, directory, segments, offset)
    for segment in _segments_from(segments, start):
        yield from _replay(earlier, start, segment, indexes=False)
    state.transactions.take_unreplicated(earlier.transactions, sys.maxsize)


def _snapshot_before(storage: Storage, directory: str, segments: list[Segment], limit: int) -> Steps[tuple[ProducerState, int]]:
    """Return the newest readable snapshot at or before `limit`, and its offset; an empty state and 0 if there is none."""
    for offset, path in _snapshots(storage, directory):
        if segments[0].base_offset <= offset <= limit:
            state = yield from producer_snapshot.decode_in_steps(storage.read(path))
            if state is not None:
                return state, offset
    return ProducerState(), 0


def _restore_earlier_batches(state: ProducerState, start: int, segments: list[Segment]) -> None:
    """Restore the producers' earlier batches from the log just before a snapshot, which has only the last batch of each.

    A restarted Kafka leader knows only that last batch, and rejects a retry of an earlier one as out of order, which is fatal for
    an idempotent producer. A broker that restarts quickly does get such retries.
    """
    if not len(state):
        return
    for segment in [earlier for earlier in segments if earlier.base_offset < start][-2:]:  # The two segments before `start`.
        for _, header in _headers(segment, start - RECALLED_OFFSETS):
            if header.base_offset >= start:
                return
            state.recall(header)


def _segments_from(segments: list[Segment], offset: int) -> list[Segment]:
    """Return the segment that holds `offset`, and those after it."""
    return segments[max(0, sum(segment.base_offset <= offset for segment in segments) - 1) :]


def _headers(segment: Segment, offset: int) -> Iterator[tuple[int, BatchHeader]]:
    """Return (position, header) for a segment's batches, from the one that holds `offset`."""
    found = segment.position_of(max(offset, segment.base_offset)) if segment.size else None
    return scan_headers(segment.log, found[0], segment.size) if found is not None else iter(())


def _replay(state: ProducerState, start: int, segment: Segment, *, indexes: bool) -> Steps[None]:
    """Apply a segment's batches from `start` on to `state`. With `indexes`, add aborted transactions to its index."""
    for number, (position, header) in enumerate(_headers(segment, start), start=1):
        if number % BATCHES_PER_STEP == 0:
            yield
        if header.producer_id < 0:
            continue
        aborted = state.update(header, segment.log.pread(header.size, position) if header.is_control else None)
        if aborted is not None and indexes:
            segment.add_aborted(aborted)
