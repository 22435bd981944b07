"""Connects a projection in Valkey to Kafka: creates the consumer that fills it, and tells whether that has caught up."""

from collections.abc import Sequence

from confluent_kafka import KafkaException
from tinykraft_wire.client.closing import close_consumer

from servicekit.config import project
from servicekit.consuming import log_ends
from servicekit.consuming.positions import Positions
from servicekit.consuming.runner import GroupConsumer
from servicekit.projections.projecting import configured_projection, live_store
from servicekit.runtime.outages import is_permanent
from servicekit.waiting import wait_until


def make_consumer() -> GroupConsumer:
    projection = configured_projection()
    return GroupConsumer(project.bootstrap_servers(), projection.group_name, projection.topics, projection.into(live_store()))


def is_read(bootstrap_servers: str, topics: Sequence[str], store: Positions) -> bool:
    """Return whether the projection has applied all events that were in the log when this call began.

    It waits up to `log_ends.TIMEOUT_SECONDS` for the consumer to get there, and returns False if the end offsets are not
    available. Importing this function loads the Kafka client.
    """
    consumer = log_ends.reader(bootstrap_servers, "comparison")
    try:
        ranges = log_ends.log_ranges(consumer, topics, log_ends.TIMEOUT_SECONDS)
    except (log_ends.TopicMissing, KafkaException) as error:
        if is_permanent(error):
            raise
        return False
    finally:
        close_consumer(consumer)

    def has_caught_up() -> bool:
        positions = store.positions(list(ranges))
        return all((positions[partition] or 0) >= offsets.stop for partition, offsets in ranges.items())

    return wait_until(has_caught_up, log_ends.TIMEOUT_SECONDS, log_ends.POLL_SECONDS)
