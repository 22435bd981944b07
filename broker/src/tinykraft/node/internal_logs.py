"""Keeps the coordinators' logs short on every replica, since a new coordinator reads its whole partition (docs/adr/0052).

These are the internal topics, such as `__consumer_offsets`. Their segments are small, whatever segment.bytes says. A separate log
cleaner compacts them whenever a segment is rolled, so that they never wait behind a large topic. Tombstones are removed after
delete.retention.ms as usual. Transaction markers (commit and abort records) are removed after seconds, but only once every
replica has them on disk: a replica that missed a marker would see its transaction as open forever.
"""

from collections.abc import Callable
from contextlib import suppress

from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.log_manager import Key, LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, INTERNAL, SHARE_GROUP_STATE, TRANSACTION_STATE
from tinykraft.replication.manager import ReplicaManager

# Segments per load buffer: the active one, one that is being cleaned, one of live records, and room for a cleaner that lags.
SEGMENTS_PER_LOAD = 5
MARKER_FLUSH_MS = 3_000  # How soon a marker is fsynced.


class InternalLogs:
    """Rolls and compacts the logs of the internal topics.

    `is_loading(key)` tells whether a coordinator is reading the partition, and must still find the markers of what it has read.
    `is_up_to_date(for_ms)` tells whether this node has had the quorum's latest metadata for that long, and so knows the real
    ISRs.
    """

    def __init__(
        self,
        config: BrokerConfig,
        logs: LogManager,
        slices: Slices,
        replicas: ReplicaManager,
        is_loading: Callable[[Key], bool],
        *,
        is_up_to_date: Callable[[int], bool] = lambda for_ms: True,
    ) -> None:
        self._is_up_to_date = is_up_to_date
        self._logs = logs
        self._replicas = replicas
        self._clock = slices.clock
        # After this long each follower has fsynced a marker, or has died and left the ISR, in which case markers are kept.
        self._marker_retention_ms: int = 2 * MARKER_FLUSH_MS + config.value("broker.session.timeout.ms")
        # By (topic, partition): the last partition epoch seen, which changes with the ISR, and since when.
        self._epochs: dict[Key, tuple[int, int]] = {}
        self._load_bytes: dict[str, int] = {
            CONSUMER_OFFSETS: config.value("offsets.load.buffer.size"),
            TRANSACTION_STATE: config.value("transaction.state.log.load.buffer.size"),
            # This topic is not compacted, but needs small segments too: its start is deleted in whole segments.
            SHARE_GROUP_STATE: config.value("offsets.load.buffer.size"),
        }
        self._cleaner = LogCleaner(
            logs,
            slices,
            left_out=(),
            is_under_replicated=lambda key: self._may_lack_markers(key) or is_loading(key),  # While true, markers are kept.
            only=INTERNAL,
            marker_retention_ms=self._marker_retention_ms,
        )
        self._has_logs = False
        logs.on_opened = self._opened

    def _opened(self, key: Key, log: PartitionLog) -> None:
        if key[0] in INTERNAL:
            log.roll_bytes = self._load_bytes[key[0]] // SEGMENTS_PER_LOAD
            log.on_rolled = self.clean
            self._has_logs = True

    def _may_lack_markers(self, key: Key) -> bool:
        """Whether a replica may not have all markers on disk: it is outside the ISR, or joined too recently to have fsynced.

        A node with stale metadata must assume so: it goes on replicating, and does not learn that the ISR has shrunk.
        """
        partition = self._replicas.partitions.get(key)
        if partition is None or partition.image is None or self._replicas.is_under_replicated(key):
            return True
        epoch, now_ms = partition.image.partition_epoch, self._clock.monotonic_ms()
        if key not in self._epochs or self._epochs[key][0] != epoch:
            self._epochs[key] = epoch, now_ms
        return now_ms - self._epochs[key][1] < self._marker_retention_ms or not self._is_up_to_date(self._marker_retention_ms)

    def clean(self) -> None:
        if not self._has_logs:
            return
        for (topic, _), log in self._logs.logs.items():
            # Roll a large segment left by Apache Kafka (up to 100 MB). On a full disk the next append retries and reports.
            if topic in INTERNAL and log.active.size > self._load_bytes[topic] and not log.durability.closed:
                with suppress(OSError):
                    log.roll(self._clock.wall_ms())
        self._cleaner.clean(self._replicas.high_watermark_of)

    def flush_markers(self) -> None:
        """Fsync the logs that may have new markers, every `MARKER_FLUSH_MS`. A log without producers has none."""
        for (topic, _), log in self._logs.logs.items():
            if topic == CONSUMER_OFFSETS and log.producer_count and log.persisted_end_offset < log.log_end_offset:
                log.flush_soon(lambda error: None)
