"""Assigns the replicas of new partitions to brokers, round-robin from a random start, with unfenced brokers first.

Each partition starts one broker further than the previous one. After a full round the order is shuffled, so that the same brokers
do not always share partitions. This corresponds to Kafka's ``StripedReplicaPlacer``, without rack awareness.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord
from tinykraft_wire.protocol.types import UUID, ZERO_UUID

from tinykraft.clock.randomness import Randomness
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import is_active
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.records import DIRECTORY_RECORDS_SINCE


def place(context: DecisionContext, partitions: int, replication_factor: int) -> list[list[int]]:
    """Return the replicas of each new partition. Raises KafkaError if there are too few brokers, or all are fenced."""
    usable = context.usable_brokers
    unfenced = [broker_id for broker_id in usable if not context.image.brokers[broker_id].fenced]
    fenced = [broker_id for broker_id in usable if context.image.brokers[broker_id].fenced]
    if replication_factor > len(usable):
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to replicate the partition {replication_factor} time(s): The target replication factor of "
            f"{replication_factor} cannot be reached because only {len(usable)} broker(s) are registered.",
        )
    if not unfenced:
        raise KafkaError(ErrorCode.INVALID_REPLICATION_FACTOR, "All brokers are currently fenced.")
    random = context.randomness
    start, fenced_start = random.randint(0, len(unfenced) - 1), random.randint(0, max(len(fenced) - 1, 0))
    placed = []
    for number in range(partitions):
        if number and number % len(unfenced) == 0 and len(unfenced) > 1:
            _shuffle(unfenced, random)
            _shuffle(fenced, random)
        stripe = _rotated(unfenced, start + number) + _rotated(fenced, fenced_start + number)
        placed.append(stripe[:replication_factor])
    return placed


def _rotated(brokers: list[int], by: int) -> list[int]:
    cut = by % len(brokers) if brokers else 0
    return brokers[cut:] + brokers[:cut]


def _shuffle(brokers: list[int], random: Randomness) -> None:
    for last in range(len(brokers) - 1, 0, -1):
        other = random.randint(0, last)
        brokers[last], brokers[other] = brokers[other], brokers[last]


def check_assignment(context: DecisionContext, replicas: list[int]) -> None:
    """Raise KafkaError if a manual assignment is empty, names a broker twice, or names one that is not registered."""
    if not replicas:
        raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, "The manual partition assignment includes an empty replica list.")
    if len(set(replicas)) != len(replicas):
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"The manual partition assignment includes the broker {_twice(replicas)} more than once.",
        )
    for broker_id in replicas:
        if broker_id not in context.image.brokers:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"The manual partition assignment includes broker {broker_id}, but no such broker is registered.",
            )


def _twice(replicas: list[int]) -> int:
    return next(broker_id for broker_id in replicas if replicas.count(broker_id) > 1)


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
        directories=[_directory(context, broker_id) for broker_id in replicas] if has_directories else [],
    )


def _directory(context: DecisionContext, broker_id: int) -> UUID:
    directories = context.image.brokers[broker_id].directories
    return directories[0] if len(directories) == 1 else ZERO_UUID
