"""Opens and deletes the logs of the partitions on this node, and remembers those that failed to open.

If the disk is full or a partition's files cannot be read, requests for it fail with KAFKA_STORAGE_ERROR until a retry opens it
(docs/adr/0017). Deleting many partitions is spread over iterations of the event loop (`Slices`), so that the broker's heartbeats
continue.
"""

import logging
from collections.abc import Iterator

from tinykraft.clock.slices import Slices
from tinykraft.config import TopicConfig
from tinykraft.log.failure import LogDirFailure, is_of_directory
from tinykraft.log.log_manager import LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.metadata.image import TopicImage

log = logging.getLogger("tinykraft.replication")
# After a failed attempt to open a log, wait this many times as long as it took, so that retries cannot occupy the broker.
REOPENING_SHARE = 50
Key = tuple[str, int]  # (topic name, partition index)


class Hosting:
    """Wraps the `LogManager` with a backoff for failed opens and with time-sliced deletion."""

    def __init__(self, logs: LogManager, slices: Slices) -> None:
        self._logs = logs
        self._slices = slices
        self._clock = slices.clock
        # The partitions that failed to open, and the earliest time for the next attempt.
        self.refused: dict[Key, int] = {}
        # Deleted partitions whose directories have not been removed yet, with their file.delete.delay.ms.
        self._deleted: dict[Key, int] = {}

    def open(self, topic: TopicImage, index: int, config: TopicConfig) -> PartitionLog | None:
        """Open or create a partition's log. Return None if that fails, or the backoff after a failure has not passed."""
        key = (topic.name, index)
        began_ms = self._clock.monotonic_ms()
        if began_ms < self.refused.get(key, 0):
            return None
        if key in self._deleted:  # An earlier partition of this name still awaits its deletion.
            self._remove(key)
        try:
            opened = self._logs.get_or_create(topic.name, index, topic.topic_id, config)
        except OSError as error:
            if is_of_directory(error):  # The whole log directory has failed, and not just this partition.
                self._logs.fail(LogDirFailure(f"{topic.name}-{index}", error))
            elif key not in self.refused:
                log.error("failed to open %s-%d, will retry: %s", *key, error)
            now = self._clock.monotonic_ms()
            self.refused[key] = now + REOPENING_SHARE * (now - began_ms)
            return None
        self.refused.pop(key, None)
        return opened

    def delete(self, key: Key, delay_ms: int) -> None:
        """Delete a partition's log, now or in a later time slice. Its files are unlinked `delay_ms` after that."""
        self.refused.pop(key, None)
        self._deleted[key] = delay_ms
        if self._slices.take_step():  # This iteration of the event loop has time left.
            self._remove(key)
        elif len(self._deleted) == 1:  # Otherwise the background job is already running.
            self._slices.add(self._remove_rest())

    def _remove_rest(self) -> Iterator[None]:
        while self._deleted:
            self._remove(next(iter(self._deleted)))
            yield

    def _remove(self, key: Key) -> None:
        self._logs.delete(*key, self._deleted.pop(key))

    def finish(self) -> None:
        """Complete all pending deletions at shutdown, so that the next start finds no partitions of deleted topics."""
        for key in list(self._deleted):
            self._remove(key)
