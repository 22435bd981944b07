"""Assigns the replicas of new partitions to brokers, round-robin over the racks and over the brokers within each rack.

A partition uses as many racks as it can, even if that gives the brokers of a small rack more replicas. Brokers without
``broker.rack`` count as one rack. Apart from that, unfenced (serving) brokers come first. This corresponds to Kafka's
``StripedReplicaPlacer``.
"""

from collections import Counter
from collections.abc import Container, Iterator
from itertools import count, zip_longest
from typing import TypeVar

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord
from tinykraft_wire.protocol.types import UUID

from tinykraft.clock.randomness import Randomness
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import is_active
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import BrokerImage
from tinykraft.metadata.records import DIRECTORY_RECORDS_SINCE

T = TypeVar("T")


def place(context: DecisionContext, partitions: int, replication_factor: int) -> list[list[int]]:
    """Return the replicas of each new partition. Raises KafkaError if there are too few brokers, or all are fenced."""
    usable = [context.image.brokers[broker_id] for broker_id in context.usable_brokers]
    _check_enough(context, usable, replication_factor)
    racks: dict[str, list[BrokerImage]] = {}
    for broker in usable:
        racks.setdefault(broker.rack or "", []).append(broker)
    # Only a rack with an unfenced broker can come first, because the first replica leads.
    live = [name for name, brokers in racks.items() if not all(broker.fenced for broker in brokers)]
    down = [name for name in racks if name not in live]
    _shuffle(live, context.randomness)
    rotations = {name: _rotations(brokers, context.randomness) for name, brokers in racks.items()}
    placed = []
    for number in range(partitions):
        if number % len(live) == 0:
            # Every rack has led a partition, so each of them puts its next broker first.
            order = {name: next(rotation) for name, rotation in rotations.items()}
        stripe: list[BrokerImage] = []  # All brokers, interleaved by rack; the first ones get the replicas.
        for one_of_each_rack in zip_longest(*(order[name] for name in _rotated(live, number) + _rotated(down, number))):
            stripe += sorted(filter(None, one_of_each_rack), key=lambda broker: broker.fenced)
        placed.append([broker.broker_id for broker in stripe[:replication_factor]])
    return placed


def _check_enough(context: DecisionContext, usable: list[BrokerImage], replication_factor: int) -> None:
    has_cordons = any(broker.is_cordoned for broker in context.image.brokers.values())
    cordons = " or some brokers have all their log directories cordoned" if has_cordons else ""
    if replication_factor > len(usable):
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to replicate the partition {replication_factor} time(s): The target replication factor of "
            f"{replication_factor} cannot be reached because only {len(usable)} broker(s) are registered{cordons}.",
        )
    if all(broker.fenced for broker in usable):
        raise KafkaError(ErrorCode.INVALID_REPLICATION_FACTOR, f"All brokers are currently fenced{cordons}.")


def _rotations(rack: list[BrokerImage], random: Randomness) -> Iterator[list[BrokerImage]]:
    """Yield the brokers of a rack endlessly, unfenced ones first, each time starting one further from a random start."""
    unfenced = [broker for broker in rack if not broker.fenced]
    fenced = [broker for broker in rack if broker.fenced]
    start, fenced_start = (random.randint(0, max(len(brokers) - 1, 0)) for brokers in (unfenced, fenced))
    for number in count():
        if number and len(unfenced) > 1 and number % len(unfenced) == 0:
            # The order changes after each full round, so that the same brokers do not always share partitions.
            _shuffle(unfenced, random)
            _shuffle(fenced, random)
        yield _rotated(unfenced, start + number) + _rotated(fenced, fenced_start + number)


def _rotated(items: list[T], by: int) -> list[T]:
    cut = by % len(items) if items else 0
    return items[cut:] + items[:cut]


def _shuffle(items: list[T], random: Randomness) -> None:  # Fisher-Yates, reproducible in the simulation.
    for last in range(len(items) - 1, 0, -1):
        other = random.randint(0, last)
        items[last], items[other] = items[other], items[last]


def check_assignment(context: DecisionContext, replicas: list[int], existing: Container[int] = ()) -> None:
    """Raise KafkaError if a manual assignment is empty, names a broker twice, or names one that is unregistered or cordoned.

    A cordoned broker gets no new replicas, but may keep those that it has (KAFKA-20832), so brokers in `existing` are allowed.
    """
    if not replicas:
        raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, "The manual partition assignment includes an empty replica list.")
    if len(set(replicas)) != len(replicas):
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"The manual partition assignment includes the broker {_first_duplicate(replicas)} more than once.",
        )
    for broker_id in replicas:
        if broker_id not in context.image.brokers:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"The manual partition assignment includes broker {broker_id}, but no such broker is registered.",
            )
        if context.image.brokers[broker_id].is_cordoned and broker_id not in existing:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"The manual partition assignment includes broker {broker_id}, but all its log directories are cordoned.",
            )


def _first_duplicate(replicas: list[int]) -> int:
    return next(broker_id for broker_id, times in Counter(replicas).items() if times > 1)


def new_partition(context: DecisionContext, topic_id: UUID, index: int, replicas: list[int]) -> PartitionRecord:
    """Build a new partition's record: the active replicas are its ISR, and the first leads. Raises KafkaError if none is."""
    isr = [broker_id for broker_id in replicas if is_active(context, broker_id)]
    if not isr:
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"All brokers specified in the manual partition assignment for partition {index} are fenced or in controlled "
            "shutdown.",
        )
    has_directories = metadata_version(context.image) >= DIRECTORY_RECORDS_SINCE
    return PartitionRecord(
        partition_id=index,
        topic_id=topic_id,
        replicas=list(replicas),
        isr=isr,
        leader=isr[0],
        leader_epoch=0,
        partition_epoch=0,
        directories=[context.default_directory(broker_id) for broker_id in replicas] if has_directories else [],
    )
