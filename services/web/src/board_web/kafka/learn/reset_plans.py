"""Works out the offsets to which a reset would move a consumer group. It only reads; `kafka_writes` commits them."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial

from django.utils.translation import gettext as _
from tinykraft_cluster import queries
from tinykraft_cluster.records import Marker, Outcome, Unreadable, scan
from tinykraft_cluster.values import Cluster, Group, Position, TopicPartition

from board_web.kafka.console.brokers import ask_each, ask_leader
from board_web.kafka.learn.kafka_writes import DATETIME, NO_OFFSETS, SKIP, Failed, Move, plan_reset

_SCANNED_RECORDS_MAX = 2000  # A skip looks this far for a record behind transaction markers and aborted records.


def scopes(cluster: Cluster, group: Group) -> dict[str, list[Position]]:
    """Return the parts of a group that can be reset alone, named TOPIC or TOPIC:PARTITION as in Kafka's tool.

    They include the partitions in which the group has no offset, because a consumer may be blocked at its first record.
    """
    known = {(position.topic, position.partition): position for position in group.positions}
    topics = {position.topic for position in group.positions}
    found: dict[str, list[Position]] = {}
    for topic, index in sorted(cluster.partitions):
        if topic in topics:
            position = known.get((topic, index)) or Position(group.group_id, topic, index, committed=None, log_end=None)
            found.setdefault(topic, []).append(position)
            found[f"{topic}:{index}"] = [position]
    return found


def plan(cluster: Cluster, group: Group, *, scope: str, to: str, offset: int | None, time: datetime | None) -> list[Move]:
    """Return the moves for the values of a valid `ResetForm`. Raises Failed if there are none, with the reason."""
    if scope:
        group = replace(group, positions=tuple(scopes(cluster, group)[scope]))
    if to == DATETIME and time is not None:
        moves = _to_time(cluster, group.positions, time)
    elif to == SKIP:
        (position,) = group.positions
        moves = _past_next_record(cluster, position)
    else:
        moves = plan_reset(cluster, group, to, offset)
    if not moves:
        raise Failed(NO_OFFSETS)
    return moves


def _to_time(cluster: Cluster, positions: Sequence[Position], time: datetime) -> list[Move]:
    """Move to each partition's first record at or after the time, or else to its end. Return none if a leader is silent."""
    timestamp = max(0, round(time.timestamp() * 1000))  # Negative timestamps have special meanings in ListOffsets.
    # The ends are read first, so that a record which arrives between the two requests is not passed.
    ends = _list_offsets(cluster, positions, queries.LATEST)
    offsets = _list_offsets(cluster, positions, timestamp)
    moves = []
    for position in positions:
        address = position.topic, position.partition
        if address not in ends or address not in offsets:
            return []
        offset = offsets[address] if offsets[address] >= 0 else ends[address]
        moves.append(Move(*address, position.committed, offset, lag=max(0, ends[address] - offset)))
    return moves


def _list_offsets(cluster: Cluster, positions: Sequence[Position], timestamp: int) -> dict[TopicPartition, int]:
    by_leader: dict[int, list[TopicPartition]] = defaultdict(list)
    for position in positions:
        partition = cluster.partitions.get((position.topic, position.partition))
        if partition is not None and partition.leader is not None:
            by_leader[partition.leader].append((partition.topic, partition.index))
    requests = [(leader, partial(queries.offsets, partitions=led, timestamp=timestamp)) for leader, led in by_leader.items()]
    offsets: dict[TopicPartition, int] = {}
    for response in ask_each(cluster, requests):
        offsets |= response or {}
    return offsets


def _past_next_record(cluster: Cluster, position: Position) -> list[Move]:
    """Move past the record that the group gets next. Return no move if the leader is silent.

    Adding one to the committed offset is not enough. That offset may hold a transaction marker or an aborted record, or nothing
    after compaction or retention.
    """
    address = position.topic, position.partition
    read = partial(scan, partition=address, offset=position.committed or 0, count=_SCANNED_RECORDS_MAX)
    response = ask_leader(cluster, cluster.partitions[address], read)
    if response is None:
        return []
    excerpt, next_offset = response
    for record in excerpt.records:
        if isinstance(record, Marker) or excerpt.outcomes.get(record.offset) == Outcome.ABORTED:
            continue
        if isinstance(record, Unreadable):
            problem = _("The next batch cannot be read here. To skip all of it, reset to the offset %(offset)d.")
            raise Failed(problem % {"offset": record.last + 1})
        offset = record.offset + 1
        return [Move(*address, position.committed, offset, lag=max(0, excerpt.log_end - offset))]
    if next_offset < excerpt.log_end:
        raise Failed(_("Many aborted records come next. Reset to the offset %(offset)d first.") % {"offset": next_offset})
    raise Failed(_("No record waits in this partition, so there is none to skip."))
