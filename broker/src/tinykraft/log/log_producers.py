"""Holds the producer state of one open log, and runs the work on it that is too long for one turn of the event loop.

The state has the epochs and sequence numbers of idempotent producers. The long work, done by generators (`Steps`), is rebuilding
the state after a truncation, writing a large snapshot, and freeing memory. No caller ever sees a half-rebuilt state: those that
can wait check `is_rebuilding`, and for the others `current` completes the rebuild at once. `producer_state` defines the state,
and `producer_recovery` reads it from the files.
"""

from collections.abc import Callable, Iterator

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.clock.slices import Steps, clear_in_steps, finish
from tinykraft.log.file_names import SNAPSHOT, segment_path
from tinykraft.log.producer_recovery import drop_snapshots_after, rebuild_producers
from tinykraft.log.producer_snapshot import encode_in_steps
from tinykraft.log.producer_state import ProducerEntry, ProducerState
from tinykraft.log.segment import Segment
from tinykraft.storage.port import Storage

# Schedules a generator to be run step by step, as `Slices.add` does.
RunInSlices = Callable[[Iterator[None]], None]


def run_at_once(work: Iterator[None]) -> None:
    """Run all steps now. This is the `RunInSlices` of a log that is used without an event loop."""
    for _ in work:
        pass


class LogProducers:
    """The producer state of the log whose live list of segments is `segments`.

    `on_error` is called if a snapshot cannot be written. `on_torn` is called if a rebuild fails, after which the log must be
    reopened, and returns the error to raise to the caller.
    """

    def __init__(
        self,
        storage: Storage,
        directory: str,
        segments: list[Segment],
        state: ProducerState,
        *,
        in_slices: RunInSlices,
        on_error: Callable[[OSError], None],
        on_torn: Callable[[OSError], KafkaError],
    ) -> None:
        self._storage = storage
        self._directory = directory
        self._segments = segments
        self._in_slices = in_slices
        self._on_error = on_error
        self._on_torn = on_torn
        # Read-only for callers. During a rebuild, `state` is still the one from before the truncation.
        self.state = state
        self.is_rebuilding = False
        self._rebuild: Steps[None] | None = None
        # The snapshot being written, and at most one queued one. Each has the segment at whose base offset it was taken.
        self._snapshots: list[tuple[Segment, dict[int, ProducerEntry]]] = []
        self._is_closed = False

    def current(self) -> ProducerState:
        """Return the state at the log's end, finishing any rebuild first. Raises KafkaError if the disk fails during that."""
        if self._rebuild is not None:
            try:
                finish(self._rebuild)
            except OSError as error:
                raise self._on_torn(error) from error
        return self.state

    def replace(self, state: ProducerState) -> None:
        """Use this state from now on, abandon any rebuild, and free the old state in time slices."""
        before, self.state = self.state, state
        self._rebuild, self.is_rebuilding = None, False
        if len(before):
            self._in_slices(before.release())

    def close(self) -> None:
        """Abandon all work. If a snapshot is then missing, the next opening replays the batches instead."""
        self._is_closed, self._rebuild = True, None

    def truncated(self, end_offset: int, *, unchanged_from: int, has_transactions: bool) -> None:
        """Start to rebuild the state after a truncation at `end_offset`, unless the removed batches did not affect it.

        Compaction has not touched the batches from `unchanged_from` on. Raises OSError if the disk fails.
        """
        drop_snapshots_after(self._storage, self._directory, end_offset)
        before = self.state
        # Checkpoints are in-memory copies of the state at earlier offsets. Keep those from which the rebuild can replay.
        before.checkpoints = [
            checkpoint for checkpoint in before.checkpoints if unchanged_from <= checkpoint.offset <= end_offset
        ]
        if not self.is_rebuilding and (before.end_offset <= end_offset or not (len(before) or has_transactions)):
            return
        self._rebuild = rebuild = self._rebuild_at(end_offset)
        self.is_rebuilding = True
        # The first step is usually the only one. `next` returns None if the rebuild has yielded, and so has more steps.
        if next(rebuild, rebuild) is None:
            self._in_slices(self._continue(rebuild))

    def _rebuild_at(self, end_offset: int) -> Steps[None]:
        self.replace((yield from rebuild_producers(self._storage, self._directory, self._segments, end_offset, self.state)))

    def _continue(self, rebuild: Steps[None]) -> Iterator[None]:
        # Yield first, as the scheduler may run a step at once: an error must not close the log under the caller of `truncated`.
        yield
        try:
            while self._rebuild is rebuild and next(rebuild, rebuild) is None:
                yield
        except OSError as error:
            self._on_torn(error)

    def write_snapshot_in_slices(self, segment: Segment) -> None:
        """Write the current state as the snapshot at the start of this new segment."""
        state = self.current()
        # The in-memory checkpoint serves a truncation that comes before the file is written.
        state.take_checkpoint(segment.base_offset)
        is_writing = bool(self._snapshots)
        self._snapshots[1:] = [(segment, state.frozen())]  # Replaces any queued snapshot; `frozen` is a copy-on-write copy.
        if not is_writing:
            self._in_slices(self._write_snapshots())

    def _write_snapshots(self) -> Iterator[None]:
        while self._snapshots:
            segment, producers = self._snapshots[0]
            content = yield from encode_in_steps(producers)
            # Truncation, retention and compaction make a snapshot invalid exactly when they remove its segment.
            if not self._is_closed and segment in self._segments:
                try:
                    path = segment_path(self._directory, segment.base_offset, SNAPSHOT)
                    self._storage.write_atomically(path, content, durable=False)
                except OSError as error:
                    self._on_error(error)
            yield from clear_in_steps(producers)
            del self._snapshots[0]
