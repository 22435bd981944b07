"""Reconstructs a lost partition history from where the keys are in the event topics (docs/board-brokers.md).

A record's key is a snowflake id, which contains its creation time. Its partition is its hash modulo the number of partitions that
applied at that time. The history is the list of these numbers, each with its start time (`Period`), and they only grow. Of all
such histories, the one is chosen that maps the most keys to the partitions where they are found. That is all keys, unless a
foreign producer or an earlier fault has misplaced some.
"""

import json
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from confluent_kafka import Consumer, TopicPartition
from tinykraft_wire.client.closing import closing_consumer
from tinykraft_wire.client.partitioner import murmur2

from board_cli.deployment import kafka_clients
from board_cli.running.clients.records import Ranges, records
from board_cli.running.startup.partitions import DEFAULT, TIMEOUT_SECONDS, Period

EPOCH_MS, LOW_BITS = 1_704_067_200_000, 22  # A snowflake id has the milliseconds since 2024 above its lowest 22 bits.
# These are the limits of `servicekit.outbox.partition_history`, beyond which a key is not taken for an id.
FUTURE_SECONDS, ID_DIGITS_MAX = 24 * 3600, 19


class Candidate(NamedTuple):
    """A history, and how many of the keys seen so far are in another partition than it would assign."""

    misplaced: int
    periods: tuple[Period, ...]


def offsets(bootstrap_servers: str, counts: Mapping[str, int]) -> dict[tuple[str, int], range]:
    """Return the offsets in each partition of topics with these numbers of partitions. Raises KafkaException if that fails."""
    with closing_consumer(Consumer(kafka_clients.for_consumer(bootstrap_servers, {}))) as consumer:
        partitions = [(topic, number) for topic, count in counts.items() for number in range(count)]
        return {key: range(*consumer.get_watermark_offsets(TopicPartition(*key), TIMEOUT_SECONDS)) for key in partitions}


def placed_keys(bootstrap_servers: str, ranges: Ranges) -> Iterator[tuple[bytes, int]]:
    """Yield the key and the partition of every event that has a key. Raises CliError or KafkaException if reading fails."""
    for record in records(bootstrap_servers, ranges):
        if (key := record.key()) and not _is_mark(record.value()):
            yield key, record.partition() or 0


def _is_mark(value: bytes | None) -> bool:
    """Return whether this is a `log.*` marker event, which is written to every partition with one key, and so proves nothing."""
    try:
        return bool(json.loads(value or b"")["type"].startswith("log."))
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return False


def reconstruct(keys: Iterable[tuple[bytes, int]], counts: Mapping[str, int]) -> Candidate:
    """Return the history that fits the keys best. `counts` has the present number of partitions of each topic."""
    keys_by_ms: dict[int, list[tuple[int, int]]] = defaultdict(list)  # The hash and the actual partition of each key.
    highest_partition = 0
    for key, partition in set(keys):
        keys_by_ms[_made_ms(key)].append((murmur2(key) & 0x7FFFFFFF, partition))  # As in Kafka's default partitioner.
        highest_partition = max(highest_partition, partition)
    # The smallest partition count that covers all partitions in use. Empty partitions beyond it were added by hand.
    current_count = min(count for count in counts.values() or [DEFAULT] if count > highest_partition)
    # This is the Viterbi algorithm: for each number of partitions, `best` has the best history that ends with that number.
    best = {count: Candidate(0, (Period(0, count),)) for count in range(DEFAULT, current_count + 1)}
    next_ms = 0
    for made_ms in sorted(keys_by_ms):
        _allow_raise(best, next_ms)
        for count, (misplaced, periods) in best.items():
            mismatches = sum(key_hash % count != partition for key_hash, partition in keys_by_ms[made_ms])
            best[count] = Candidate(misplaced + mismatches, periods)
        next_ms = made_ms + 1
    # Running producers use the current count for ids newer than all these keys, so the history must end with that count.
    _allow_raise(best, next_ms)
    return best[current_count]


def _allow_raise(best: dict[int, Candidate], from_ms: int) -> None:
    """For each count, switch to a history that has fewer partitions until `from_ms`, if that misplaces fewer keys."""
    cheapest = best[DEFAULT]  # The best history so far among those with fewer partitions.
    for count, candidate in best.items():
        if cheapest.misplaced < candidate.misplaced:
            best[count] = Candidate(cheapest.misplaced, (*cheapest.periods, Period(from_ms, count)))
        else:
            cheapest = candidate


def _made_ms(key: bytes) -> int:
    """Return the creation time of a snowflake id in Unix milliseconds, or 0 for a key that is no plausible id."""
    made_ms = (int(key) >> LOW_BITS) + EPOCH_MS if key.isdigit() and len(key) <= ID_DIGITS_MAX else 0
    return made_ms if made_ms < (time.time() + FUTURE_SECONDS) * 1000 else 0
