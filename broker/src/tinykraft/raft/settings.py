"""Extracts the quorum's settings from the broker's configuration."""

from dataclasses import dataclass, field

from tinykraft.config import BrokerConfig
from tinykraft.raft.ports import Timing


@dataclass(frozen=True)
class QuorumSettings:
    """Kafka's `controller.quorum.*` and `metadata.*` settings, with its defaults, in milliseconds and bytes."""

    timing: Timing = field(default_factory=Timing)
    request_timeout_ms: int = 2000
    listener_name: str = "CONTROLLER"
    snapshot_bytes: int = 20 * 2**20
    snapshot_interval_ms: int = 3_600_000
    retention_bytes: int = 100 * 2**20
    retention_ms: int = 7 * 24 * 3_600_000
    auto_join: bool = False  # Whether a controller that is not a voter asks the leader to add it.

    @classmethod
    def of(cls, config: BrokerConfig) -> "QuorumSettings":
        fetch_timeout_ms = config.value("controller.quorum.fetch.timeout.ms")
        return cls(
            timing=Timing(
                election_timeout_ms=config.value("controller.quorum.election.timeout.ms"),
                fetch_timeout_ms=fetch_timeout_ms,
                retry_backoff_ms=config.value("controller.quorum.retry.backoff.ms"),
                # An idle leader must respond well within the follower's fetch timeout.
                fetch_wait_ms=min(Timing().fetch_wait_ms, fetch_timeout_ms // 4),
                election_backoff_max_ms=config.value("controller.quorum.election.backoff.max.ms"),
            ),
            request_timeout_ms=config.value("controller.quorum.request.timeout.ms"),
            listener_name=config.quorum_listener_name,
            snapshot_bytes=config.value("metadata.log.max.record.bytes.between.snapshots"),
            snapshot_interval_ms=config.value("metadata.log.max.snapshot.interval.ms"),
            retention_bytes=config.value("metadata.max.retention.bytes"),
            retention_ms=config.value("metadata.max.retention.ms"),
            auto_join=config.value("controller.quorum.auto.join.enable"),
        )
