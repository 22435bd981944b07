"""Defines the log settings of `__cluster_metadata`. Retention is off: records are deleted once a snapshot covers them."""

import uuid
from dataclasses import dataclass

from tinykraft.config import BrokerConfig

METADATA_TOPIC_ID = uuid.UUID(int=1)  # The fixed id that Kafka gives this topic.


@dataclass
class MetadataLogConfig:
    """The metadata log's `LogConfig`. The fields are Kafka's topic settings; 2**63 - 1 and a retention of -1 mean no limit."""

    segment_bytes: int = 2**30
    segment_ms: int = 2**63 - 1
    segment_index_bytes: int = 10 * 2**20
    index_interval_bytes: int = 4096
    max_message_bytes: int = 2**31 - 1
    segment_jitter_ms: int = 0
    compression_type: str = "producer"
    compression_gzip_level: int = -1
    compression_lz4_level: int = 9
    compression_zstd_level: int = 3
    message_timestamp_type: str = "CreateTime"
    message_timestamp_before_max_ms: int = 2**63 - 1
    message_timestamp_after_max_ms: int = 2**63 - 1
    retention_ms: int = -1
    retention_bytes: int = -1
    file_delete_delay_ms: int = 60_000
    cleanup_policy: str = "delete"
    delete_retention_ms: int = 86_400_000
    min_cleanable_dirty_ratio: float = 0.5
    min_compaction_lag_ms: int = 0
    max_compaction_lag_ms: int = 2**63 - 1
    checks_every_record: bool = False

    @classmethod
    def of(cls, config: BrokerConfig) -> "MetadataLogConfig":
        return cls(
            segment_bytes=config.value("metadata.log.segment.bytes"),
            segment_ms=config.value("metadata.log.segment.ms"),
            file_delete_delay_ms=config.value("internal.metadata.delete.delay.millis"),
        )
