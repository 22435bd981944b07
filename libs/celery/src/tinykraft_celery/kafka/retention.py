"""Changes how long a Kafka topic keeps its records, and deletes records from the start of its log.

The transport's topics have no limit of age, unless somebody has chosen one. Releases 1.x gave them 14 days, and a topic that was
made by hand inherits its broker's limit. Neither is a choice, so both are lifted.
"""

from tinykraft_wire.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import Refused, check
from tinykraft_celery.kafka.configs import alter, overrides_of
from tinykraft_celery.link import REQUEST_TIMEOUT_S
from tinykraft_celery.loop import log
from tinykraft_celery.topics import DAY_MS, UNLIMITED, Topic

END = -1  # For `delete_before`: the end of the log.
RETENTION, SEGMENT = "retention.ms", "segment.ms"
# The defaults of 1.x. Lifting the retention also changes segment.ms, so 14 days that somebody sets afterwards stay.
OLD_DEFAULTS = {RETENTION: str(14 * DAY_MS), SEGMENT: str(DAY_MS), "retention.bytes": UNLIMITED}
_KEYS = [*OLD_DEFAULTS, "cleanup.policy", "segment.bytes", "max.compaction.lag.ms"]


def lift_default_retention(cluster: Cluster, topic: Topic) -> None:
    """Give an existing topic the retention of a new one, unless somebody has chosen its own.

    Raises Refused if an ACL is missing, or if a change is needed and the option `create` is false.
    """
    placement = cluster.find(topic)
    if placement is None or cluster.options.retention_days is not None:
        return
    current = overrides_of(cluster, placement, _KEYS)
    if all(current.get(key) == OLD_DEFAULTS[key] for key in (RETENTION, SEGMENT)):
        current = {key: value for key, value in current.items() if value != OLD_DEFAULTS.get(key)}
    if RETENTION in current:
        return
    changes = {key: value for key, value in topic.configs if key in _KEYS and key not in current}
    if not changes:
        return
    if not cluster.options.create:
        raise Refused(f"its {RETENTION} is a default, and the option create is false")
    alter(cluster, "topic", placement.name, changes)
    log.info("Topic %s now has %s", placement.name, changes)


def has_own_retention(cluster: Cluster, placement: Placement) -> bool:
    """Return whether the brokers delete the topic's old records, or somebody has told a topic of 1.x to keep them all."""
    current = overrides_of(cluster, placement, _KEYS)
    return current.get(RETENTION) != UNLIMITED or current.get(SEGMENT) == OLD_DEFAULTS[SEGMENT]


def delete_before(cluster: Cluster, placement: Placement, partition: int, offset: int) -> None:
    """Delete a partition's records below `offset`, or all of them if it is END."""
    topic = DeleteRecordsTopic(name=placement.name, partitions=[DeleteRecordsPartition(partition_index=partition, offset=offset)])
    request = DeleteRecordsRequest(topics=[topic], timeout_ms=int(REQUEST_TIMEOUT_S * 1000))
    result = cluster.ask(placement.leader(partition), request, DeleteRecordsResponse).topics[0].partitions[0]
    check(result.error_code, "Delete", f"topic {placement.name}")
