"""Defines the settings that a log needs. Both a topic's config (`config.TopicConfig`) and the metadata log's provide them."""

from typing import Protocol


class LogConfig(Protocol):
    """The settings of one log, named as Kafka's topic configs, in milliseconds and bytes. A retention of -1 is unlimited."""

    segment_bytes: int
    segment_ms: int
    segment_index_bytes: int
    index_interval_bytes: int
    max_message_bytes: int
    segment_jitter_ms: int
    compression_type: str
    compression_gzip_level: int
    compression_lz4_level: int
    compression_zstd_level: int
    message_timestamp_type: str
    message_timestamp_before_max_ms: int
    message_timestamp_after_max_ms: int
    retention_ms: int
    retention_bytes: int
    file_delete_delay_ms: int
    cleanup_policy: str
    delete_retention_ms: int
    min_cleanable_dirty_ratio: float
    min_compaction_lag_ms: int
    max_compaction_lag_ms: int
    checks_every_record: bool  # The broker's log.record.validation.enable.


def compacts(config: LogConfig) -> bool:
    return "compact" in config.cleanup_policy.split(",")


def deletes(config: LogConfig) -> bool:
    return "delete" in config.cleanup_policy.split(",")
