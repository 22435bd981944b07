"""Measures how fast a consumer group of 100 members rebalances after a join (KIP-848), and whether the others keep reading.

Both brokers use their default heartbeat interval of 5 s. All members are librdkafka consumers in this process.
"""

import time
from collections.abc import Callable
from contextlib import ExitStack, closing

from confluent_kafka import Consumer, ConsumerGroupState, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft_wire.client.closing import close_consumer

from bench.broker.measurements import create_topic, delete_topic
from bench.harness.brokers import Broker, client_settings
from bench.report.table import Figures

MEMBERS, PARTITIONS_EACH = 100, 3
# Seconds before the join, by round. The members' heartbeats come close together, and joins should fall everywhere between them.
DELAYS_S = (2.5, 1.5, 3.5, 0.5, 4.5)
RECORD_EVERY_S, DESCRIBE_EVERY_S, ROUND_S, TIMEOUT_S = 0.25, 0.1, 0.02, 120
NAME = "join to 100 members"


class Member:
    """A consumer that tracks its assigned and revoked partitions, and the longest gap between its records."""

    def __init__(self, broker: Broker, topic: str) -> None:
        self.owned: set[int] = set()
        self.revoked: set[int] = set()
        self.last_record_s = self.longest_gap_s = 0.0
        settings = {"group.id": topic, "group.protocol": "consumer", "auto.offset.reset": "earliest", "log_level": 0}
        self._consumer = Consumer({**client_settings(broker), **settings})
        self._consumer.subscribe([topic], on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._revoked)

    def _assigned(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self.owned |= {topic_partition.partition for topic_partition in partitions}

    def _revoked(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self.owned -= {topic_partition.partition for topic_partition in partitions}
        self.revoked |= {topic_partition.partition for topic_partition in partitions}

    def poll(self) -> None:
        if self._consumer.consume(100, 0):
            now = time.monotonic()
            self.longest_gap_s, self.last_record_s = max(self.longest_gap_s, now - self.last_record_s), now

    def reset_counters(self) -> None:
        self.revoked, self.longest_gap_s, self.last_record_s = set(), 0.0, time.monotonic()

    def close(self) -> None:
        close_consumer(self._consumer)


class Group:
    """The members, and a producer that keeps every partition busy."""

    def __init__(self, broker: Broker, topic: str, partitions: int) -> None:
        self.members: list[Member] = []
        self._topic, self._partitions = topic, partitions
        self._producer = Producer(client_settings(broker))
        self._admin = AdminClient(client_settings(broker))
        self._produced_s = self._described_s = 0.0

    def run_until(self, condition: Callable[[], bool]) -> float:
        """Keep producing and polling until `condition` is true, and return that time. Raises TimeoutError."""
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            if time.monotonic() > deadline:
                raise TimeoutError(f"the group has not settled in {TIMEOUT_S} s")
            if time.monotonic() >= self._produced_s + RECORD_EVERY_S:
                self._produced_s = time.monotonic()
                for partition in range(self._partitions):
                    self._producer.produce(self._topic, b"x", partition=partition)
                self._producer.poll(0)
            for member in self.members:
                member.poll()
            time.sleep(ROUND_S)
        return time.monotonic()

    def run_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.run_until(lambda: time.monotonic() >= end)

    def is_balanced(self) -> bool:
        """Return whether every partition has exactly one owner, and every member has its share."""
        owned = sorted(partition for member in self.members for partition in member.owned)
        share = self._partitions // len(self.members)
        return owned == list(range(self._partitions)) and all(len(member.owned) >= share for member in self.members)

    def is_stable(self) -> bool:
        """Return whether the broker reports the group as Stable, which needs all members to have the new epoch."""
        if time.monotonic() < self._described_s + DESCRIBE_EVERY_S:
            return False
        self._described_s = time.monotonic()
        described = self._admin.describe_consumer_groups([self._topic])[self._topic].result()
        return bool(described.state == ConsumerGroupState.STABLE)

    def close(self) -> None:
        self._producer.flush(TIMEOUT_S)


def joins(broker: Broker, topic: str, number: int, members: int = MEMBERS) -> Figures:
    """Let one more member join a stable group, and return the rebalance times. `number` is the round."""
    partitions = (members + 1) * PARTITIONS_EACH
    create_topic(broker, topic, partitions=partitions)
    with ExitStack() as stack:
        group = stack.enter_context(closing(Group(broker, topic, partitions)))
        group.members += [stack.enter_context(closing(Member(broker, topic))) for _ in range(members)]
        group.run_until(lambda: group.is_balanced() and group.is_stable())
        group.run_for(DELAYS_S[number % len(DELAYS_S)])
        before = {member: set(member.owned) for member in group.members}
        for member in before:
            member.reset_counters()
        began = time.monotonic()
        group.members.append(stack.enter_context(closing(Member(broker, topic))))
        settled, stable = group.run_until(group.is_balanced) - began, group.run_until(group.is_stable) - began
        keepers = [member for member, owned in before.items() if member.owned == owned]
        paused = sum(bool(member.revoked) for member in keepers)
        longest_gap = max(max(member.longest_gap_s, time.monotonic() - member.last_record_s) for member in keepers)
    delete_topic(broker, topic)
    return {
        f"{NAME}, s until all partitions have their new owners": settled,
        f"{NAME}, s until the group is Stable": stable,
        f"{NAME}, members that keep their partitions and pause": paused,
        f"{NAME}, their longest wait for a record (4 a second), s": longest_gap,
    }
