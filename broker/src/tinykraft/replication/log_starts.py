"""Makes a raised log start offset durable, so that records which DeleteRecords has removed stay deleted after a power cut.

With flush.messages=1, a replica acknowledges its previous start (`Partition.acknowledged_start`) until the new one is on disk.
That takes an fsync of the partition's directory, from which whole segments were removed, and then the checkpoint of start
offsets, for a start within a segment. All partitions that wait share one round. Apache Kafka responds without either.
"""

from collections.abc import Callable
from functools import partial

from tinykraft.clock.port import Clock
from tinykraft.log.log_manager import LogManager
from tinykraft.replication.partition import Partition

RETRY_MS = 100  # The backoff after a round that has failed, as on a full disk.
Starts = dict[Partition, int]


class LogStarts:
    """Stores log start offsets, one round at a time. `on_stored` is called with a partition whose stored start has grown."""

    def __init__(self, clock: Clock, logs: LogManager, on_stored: Callable[[Partition], None]) -> None:
        self._clock = clock
        self._logs = logs
        self._on_stored = on_stored
        self._waiting: dict[Partition, None] = {}  # An ordered set. A round is due or running while it has members.

    def store(self, partition: Partition) -> None:
        """Store the partition's start offset in the next round."""
        if not self._waiting:
            self._clock.call_soon(self._flush_logs)
        self._waiting[partition] = None

    def _flush_logs(self) -> None:
        starts = {partition: partition.log.log_start_offset for partition in self._waiting}
        errors: list[OSError | None] = []

        def flushed(error: OSError | None) -> None:
            errors.append(error)
            if len(errors) < len(starts):
                return
            if any(errors) or all(partition.log.durability.closed for partition in starts):
                self._end_round(starts, is_stored=False)
            else:
                self._logs.write_recovery_points(partial(self._end_round, starts))

        for partition in starts:
            partition.log.flush_soon(flushed)

    def _end_round(self, starts: Starts, is_stored: bool) -> None:
        for partition, start in starts.items():
            if partition.log.durability.closed:
                del self._waiting[partition]
            elif is_stored:
                if start < partition.log.log_start_offset:  # It was raised again during the round.
                    partition.previous_start = start
                else:
                    partition.previous_start = None
                    del self._waiting[partition]
                self._clock.call_soon(partial(self._on_stored, partition))
        if self._waiting:
            self._clock.call_at(self._clock.monotonic_ms() + (0 if is_stored else RETRY_MS), self._flush_logs)
