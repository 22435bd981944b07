"""Computes how far an event topic can be truncated without losing state, from the marks that republishes leave in it."""

from collections.abc import Sequence
from contextlib import closing

from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.marks import Coverage
from servicekit.consuming.positions import Partition
from servicekit.upkeep.republishing.reading import TIMEOUT_SECONDS, records


def safe_cuts(bootstrap_servers: str, topics: Sequence[str]) -> dict[Partition, int]:
    """Return the offset before which no record is needed, for each partition that every source has republished to.

    Raises TopicMissing or KafkaException.
    """
    with closing(reader(bootstrap_servers, "republish")) as consumer:
        ranges = log_ranges(consumer, topics, TIMEOUT_SECONDS)
        coverages = {partition: Coverage(partition, offsets.start) for partition, offsets in ranges.items()}
        for partition, message in records(consumer, ranges):
            coverages[partition].take(message)
    return {partition: cut for partition, coverage in coverages.items() if (cut := coverage.safe_cut()) is not None}
