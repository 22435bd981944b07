"""Runs the schedule that a seed decides: rounds in which a new producer writes bursts of records while faults hit its requests.

The seed decides the topics, the records, the faults and the changes of leaders. It cannot decide how a real client batches its
records, or which broker is faster, so a failure may need several replays.
"""

import random
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

from delivery.faults import ELECTION, KILL, BrokerFaults, Fault, ProxyFaults
from delivery.topics import Topics
from produce_proxy import DELAY, DROP_AFTER, DROP_BEFORE, REFUSE
from tinykraft.testing import Cluster

T = TypeVar("T")
ROUNDS = 9
BURSTS_PER_ROUND = 2
NEW_TOPIC, ADDED_PARTITION, OLD_TOPIC = "new topic", "added partition", "old topic"
# Most faults are refusals, because only after one of those does the connection's next request still reach the broker.
ACTIONS = (REFUSE, REFUSE, REFUSE, REFUSE, DELAY, DROP_BEFORE, DROP_AFTER)
# Before a burst, a change of leaders leaves a running producer with stale metadata. During one, it meets requests in flight.
BEFORE, DURING, NEVER = "before", "during", "never"


class Workload(Protocol):
    """What writes the records, and keeps their ledger."""

    def new_producer(self, rng: random.Random) -> None:
        """Replace the producer with one that no partition knows."""

    def start_burst(self, rng: random.Random, topic: str, partitions: Sequence[int], partition_count: int) -> None:
        """Begin to write to these partitions of the topic."""

    def finish_burst(self) -> int:
        """Wait until every record of the burst has its outcome, and return how many count as delivered."""

    def problems(self, topics: Topics) -> list[str]:
        """Compare the ledger with the topics."""


@dataclass(frozen=True)
class Brokers:
    """A cluster, the way to inject faults into it, and the kinds of leader changes. Restarts and kills need `cluster`."""

    bootstrap_servers: str
    faults: BrokerFaults | ProxyFaults
    leader_changes: Sequence[str] = (ELECTION,)
    cluster: Cluster | None = None


class Scenario:
    """One seed's run. `seen` counts the requests that each kind of fault has hit, the leader changes and the deliveries."""

    def __init__(self, seed: int, brokers: Brokers, workload: Workload, topics: Topics) -> None:
        self.seen: Counter[str] = Counter()
        self._brokers, self._workload, self._topics = brokers, workload, topics
        self._rng = rng = random.Random(seed)
        self._places = _deck(rng, (NEW_TOPIC, ADDED_PARTITION, OLD_TOPIC))
        self._first_actions = _deck(rng, ACTIONS)
        self._moments = _deck(rng, (BEFORE, DURING, NEVER, NEVER, NEVER) if brokers.leader_changes else (NEVER,))
        self._leader_changes = _deck(rng, brokers.leader_changes)

    def run(self) -> list[str]:
        """Run all rounds, and return the ledger's problems and whatever the run should have done but has not."""
        for number in range(ROUNDS):
            self._run_round(next(self._places) if number else NEW_TOPIC)
        expected = sorted({*ACTIONS, *self._brokers.leader_changes, "delivered"})
        return self._workload.problems(self._topics) + [f"never seen: {kind}" for kind in expected if not self.seen[kind]]

    def _run_round(self, place: str) -> None:
        topic = self._choose_topic(place)
        print(f"a new producer writes to {topic} ({place})")
        self._workload.new_producer(self._rng)
        # Each burst reaches further back from the newest partition, so it too meets partitions that do not know the producer.
        partitions = range(self._topics.partition_counts[topic])[::-1]
        for number in range(BURSTS_PER_ROUND):
            self._run_burst(topic, partitions[: self._rng.randint(2, len(partitions)) if number else 1])

    def _choose_topic(self, place: str) -> str:
        if place == NEW_TOPIC:
            return self._topics.create(self._rng.randint(2, 5))
        topic = self._rng.choice(list(self._topics.partition_counts))
        if place == ADDED_PARTITION:
            self._topics.add_partition(topic)
        return topic

    def _run_burst(self, topic: str, partitions: Sequence[int]) -> None:
        faults, moment = self._draw_faults(), next(self._moments)
        print(f"  partitions {list(partitions)}, leaders change: {moment}, faults: {[tuple(fault) for fault in faults]}")
        change_leaders = self._prepare_leader_change(topic) if moment != NEVER else None
        with self._brokers.faults.inject(topic, faults) as injected:
            if moment == BEFORE:
                change_leaders()
            self._workload.start_burst(self._rng, topic, partitions, self._topics.partition_counts[topic])
            if moment == DURING:
                change_leaders()
            self.seen["delivered"] += self._workload.finish_burst()
            for fault, outcome in zip(faults, injected, strict=True):
                self.seen[fault.action] += outcome.hits

    def _draw_faults(self) -> list[Fault]:
        """Draw up to three faults. Only the first is sure to meet a request, so its action comes from a deck."""
        rng = self._rng
        actions = [next(self._first_actions), *rng.choices(ACTIONS, k=rng.choice((0, 0, 1, 2)))]
        errors = self._brokers.faults.errors
        return [Fault(action, rng.choice((1, 1, 1, 2)), rng.choice(errors), rng.randint(5, 30) / 100) for action in actions]

    def _prepare_leader_change(self, topic: str) -> Callable[[], None]:
        """Do the waiting now, and return a function that changes leaders at once."""
        kind, leaders = next(self._leader_changes), self._topics.settled_leaders(topic)

        def change() -> None:
            print(f"  {kind}; the leaders were {leaders}")
            if kind == ELECTION:
                self._topics.elect_next_leaders(topic, leaders)
            else:
                self._restart(leaders[-1], kill=kind == KILL)
            self.seen[kind] += 1

        return change

    def _restart(self, node_id: int, *, kill: bool) -> None:
        cluster = self._brokers.cluster
        (cluster.kill if kill else cluster.stop)(node_id)
        cluster.start(node_id)
        cluster.wait_until_in_sync()


def _deck(rng: random.Random, cards: Sequence[T]) -> Iterator[T]:
    """Deal the cards in random order, again and again. Unlike independent draws, this leaves none out of a short run."""
    while True:
        yield from rng.sample(cards, len(cards))
