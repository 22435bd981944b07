"""The workload of the outbox: a service publishes numbered events for cold and hot keys, and new relays send them.

The service is `programs/outbox_service.py`, with these commands:

- `relay` stops the relay, and starts a new one.
- `publish TOPIC EVENTS` publishes a JSON list of `[number, key, bytes of padding]` in one transaction.
- `unsent` prints the number of each event that is not marked as sent.
"""

import itertools
import json
import random
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from delivery.ledger import Event, event_problems
from delivery.program import PROGRAMS, Program
from delivery.topics import Topics
from tinykraft_wire.client.partitioner import partition_for_key
from waiting import wait_until

# Two such events fill a batch of librdkafka. So a first batch is small, and a second follows it at once, whatever the timing.
LARGE_BYTES = 400_000
LARGE_EVENTS = 4
# The relay pipelines a batch in which a key has at least five events.
HOT_KEY_EVENTS, WARM_KEY_EVENTS = (5, 30), (1, 3)
COLD_KEYS = (20, 300)


class RelayWorkload:
    """A `scenario.Workload` whose ledger has every event that was published."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._events: list[Event] = []
        self._burst_size = 0
        self._has_hot_keys = False

    def new_producer(self, rng: random.Random) -> None:
        # Hot keys go through a producer of their own. If all bursts of a relay are alike, the second meets a running producer.
        self._has_hot_keys = rng.random() < 0.5
        self._program.tell("relay")

    def start_burst(self, rng: random.Random, topic: str, partitions: Sequence[int], partition_count: int) -> None:
        keys = self._draw_keys(rng, [_keys_of(partition, partition_count) for partition in partitions])
        sizes = [LARGE_BYTES] * LARGE_EVENTS if rng.random() < 0.7 else []
        first = len(self._events)
        self._events += [Event(number, topic, key, is_sent=False) for number, key in enumerate(keys, first)]
        self._burst_size = len(keys)
        events = list(itertools.zip_longest(range(first, len(self._events)), keys, sizes, fillvalue=0))
        self._program.ask("publish", topic, json.dumps(events))
        if rng.random() < 0.15:  # This relay is stopped in the middle of its work.
            self._program.tell("relay")

    def _draw_keys(self, rng: random.Random, unused_keys: Sequence[Iterator[str]]) -> list[str]:
        """Return the key of each event. The leading keys, all in the last partition, come first and have further events."""
        leading = list(itertools.islice(unused_keys[-1], LARGE_EVENTS))
        counts = HOT_KEY_EVENTS if self._has_hot_keys else WARM_KEY_EVENTS
        repeated = [key for key in leading for _ in range(rng.randint(*counts))]
        # Each partition gets a quarter as many keys as the one before, so a quiet one has small batches even of small events.
        weights = [4.0**-rank for rank in range(len(unused_keys))]
        cold = [next(keys) for keys in rng.choices(unused_keys, weights, k=rng.randint(*COLD_KEYS))]
        return leading + rng.sample(repeated + cold, len(repeated) + len(cold))

    def finish_burst(self) -> int:
        wait_until(lambda: not self._program.ask("unsent"), "all events are marked as sent")
        return self._burst_size

    def problems(self, topics: Topics) -> list[str]:
        unsent = set(map(int, self._program.ask("unsent")))
        events = [event._replace(is_sent=event.number not in unsent) for event in self._events]
        return [
            f"{topic}: {problem}"
            for topic in topics.partition_counts
            for problem in event_problems([event for event in events if event.topic == topic], topics.read(topic, _number_of))
        ]


def _keys_of(partition: int, partition_count: int) -> Iterator[str]:
    """Yield keys of one partition. Adding a partition moves keys and so ends their order, so each count has its own."""
    keys = (f"{partition_count}/{number}" for number in itertools.count())
    return (key for key in keys if partition_for_key(key.encode(), partition_count) == partition)


def _number_of(value: bytes) -> int:
    return json.loads(value)["data"]["number"]


def service_command(database: Path) -> list[str]:
    """Return the command that starts the service. It takes the bootstrap servers as a further argument."""
    return [sys.executable, str(PROGRAMS / "outbox_service.py"), str(database)]
