"""A Kafka consumer that reads partitions without joining a group."""

from confluent_kafka import Consumer, KafkaError, Message
from tinykraft_wire.client.failover import with_failover

from servicekit.config import kafka_config
from servicekit.config.project import kafka_options

READ_AHEAD_KB = 2048
# Even a client that never joins looks up its group's coordinator, which needs the permission DESCRIBE on that group. All readers
# use this group id, so that one ACL is enough.
READER_GROUP = "board-reader"


def reader(bootstrap_servers: str, name: str, *, tells_end: bool = False, is_quiet: bool = False) -> Consumer:
    """Create a consumer for manual assignment. It has a group.id, because the client requires one, but never joins or commits.

    With `tells_end`, it returns a message at the end of each partition (see `is_end`). With `is_quiet`, it logs no broker errors.
    """
    config = {
        "bootstrap.servers": bootstrap_servers,
        **kafka_options(),
        "group.id": READER_GROUP,
        "client.id": name,
        "enable.auto.commit": False,
        "auto.offset.reset": "error",  # Otherwise records deleted during the read would be skipped silently.
        "enable.partition.eof": tells_end,
        # Otherwise the client fetches 64 MB ahead, and pauses for a second when it has them.
        "queued.max.messages.kbytes": READ_AHEAD_KB,
        "fetch.queue.backoff.ms": 10,
        # After `assign`, the client first waits for its pending Fetch of the previous partitions, so keep that wait short.
        "fetch.wait.max.ms": 100,
        **kafka_config.for_consumer(),
        **({"log_level": 0} if is_quiet else {}),
    }
    return Consumer(with_failover(config))  # adds short timeouts, so that a hanging broker is given up quickly


def is_end(message: Message) -> bool:
    """Return whether the message reports the end of a partition.

    Waiting for the record just before the end offset would not work: it may be a transaction marker, which is never delivered.
    """
    error = message.error()
    return error is not None and error.code() == KafkaError._PARTITION_EOF
