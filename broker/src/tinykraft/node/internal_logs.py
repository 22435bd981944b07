"""Keeps the logs of coordinators short on every replica, since a new coordinator reads its whole partition (docs/adr/0052).

Their segments are small, whatever segment.bytes says. A cleaner of their own looks at them whenever one is closed, so that they
never wait behind a large topic. Markers go after seconds, and tombstones after delete.retention.ms as everywhere.
"""

from collections.abc import Callable

from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.log_manager import Key, LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, INTERNAL, TRANSACTION_STATE
from tinykraft.replication.manager import ReplicaManager

# A log is the active segment, one that is being cleaned, and what is live. The rest is room for a cleaner that lags.
SEGMENTS_PER_LOAD = 5
# How soon a marker is fsynced.
MARKER_FLUSH_MS = 3_000


class InternalLogs:
    """See the module. `is_loading(key)`: a coordinator reads this partition, and must find the markers of what it has read."""

    def __init__(
        self, config: BrokerConfig, logs: LogManager, slices: Slices, replicas: ReplicaManager, is_loading: Callable[[Key], bool]
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        self._load_bytes: dict[str, int] = {
            CONSUMER_OFFSETS: config.value("offsets.load.buffer.size"),
            TRANSACTION_STATE: config.value("transaction.state.log.load.buffer.size"),
        }
        self._cleaner = LogCleaner(
            logs,
            slices,
            (),
            lambda key: replicas.is_under_replicated(key) or is_loading(key),
            only=INTERNAL,
            # By then each follower has fsynced the marker, or has died and left the ISR, which keeps the marker for it.
            marker_retention_ms=2 * MARKER_FLUSH_MS + config.value("broker.session.timeout.ms"),
        )
        self._has_logs = False
        logs.on_opened = self._opened

    def _opened(self, key: Key, log: PartitionLog) -> None:
        if key[0] in INTERNAL:
            log.roll_bytes = self._load_bytes[key[0]] // SEGMENTS_PER_LOAD
            log.on_rolled = self.clean
            self._has_logs = True

    def clean(self) -> None:
        if self._has_logs:
            self._cleaner.clean(self._replicas.high_watermark_of)

    def flush_markers(self) -> None:
        """Called every `MARKER_FLUSH_MS`. A log that knows no producer has no markers."""
        for (topic, _), log in self._logs.logs.items():
            if topic == CONSUMER_OFFSETS and len(log.producers) and log.persisted_end_offset < log.log_end_offset:
                log.flush_soon(lambda error: None)
