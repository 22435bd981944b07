"""Converts Kafka cluster snapshots and changes to and from JSON, so that one process can poll and others can show them.

Write with `json.dumps(value, default=plain)`, which also handles snapshots and changes inside other values. To read, pass the
result of `json.loads` to `cluster_of` or `change_of`.
"""

from functools import lru_cache
from typing import Any

from tinykraft_cluster import changes
from tinykraft_cluster.changes import Change
from tinykraft_cluster.values import Broker, Cluster, Denial, Group, Member, Partition, Position, Quorum, Transaction, Voter

Json = Any
# Most of a snapshot is unchanged since the last one, so its objects are cached instead of being built again.
_KNOWN_MAX = 4096
_partition = lru_cache(_KNOWN_MAX)(Partition)
_position = lru_cache(_KNOWN_MAX)(Position)
_member = lru_cache(_KNOWN_MAX)(Member)
KINDS: dict[str, type[Change]] = {kind.__name__: kind for kind in Change.__args__}  # The classes of the union `Change`.


def plain(value: object) -> Json:
    """Convert a snapshot, a part of one, or a change to a tuple of its fields. A change's tuple begins with its class name."""
    if isinstance(value, Cluster):
        maps = (tuple(mapping.values()) for mapping in (value.brokers, value.partitions, value.groups, value.transactions))
        newer_fields = value.transactions_complete, tuple(value.share_groups.values()), value.denied
        return (value.cluster_id, value.quorum, value.groups_complete, *maps, *newer_fields, value.failures, value.has_quorum)
    fields = tuple(vars(value).values())
    if isinstance(value, Group) and value.blind_spot is None:
        return fields[:-1]  # During an upgrade, pages of release 1.4.0 read this, and they refuse a field that they do not know.
    return (type(value).__name__, *fields) if type(value).__name__ in KINDS else fields


def cluster_of(found: Json) -> Cluster:
    """Rebuild a snapshot from the decoded JSON that `plain` produced. Raises ValueError if it has another shape."""
    try:
        cluster_id, quorum, groups_complete, brokers, partitions, groups, *newer_fields = found
        # Snapshots of earlier releases have no fields for transactions, share groups, denials or failures.
        transactions, transactions_complete = newer_fields[:2] or ([], False)
        (share_groups,) = newer_fields[2:3] or ([],)
        (denied,) = newer_fields[3:4] or ([],)
        failures, has_quorum = newer_fields[4:] or ([], True)
        return Cluster(
            cluster_id,
            {row[0]: Broker(*row) for row in brokers},  # The first field of a broker, group or transaction is its id.
            # The fields of a quorum are its leader, its epoch and its voters.
            None if quorum is None else Quorum(quorum[0], quorum[1], tuple(Voter(*row) for row in quorum[2])),
            {
                # `rest` has the remaining fields of `Partition`, from `log_start` on.
                (topic, index): _partition(topic, index, leader, epoch, tuple(replicas), tuple(isr), tuple(elr), *_frozen(rest))
                for topic, index, leader, epoch, replicas, isr, elr, *rest in partitions
            },
            {row[0]: _group(*row) for row in groups},
            groups_complete,
            {row[0]: Transaction(*row) for row in _frozen(transactions)},
            transactions_complete,
            {row[0]: _group(*row) for row in share_groups},
            tuple(Denial(*row) for row in denied),
            tuple(failures),
            has_quorum,
        )
    except (TypeError, ValueError, LookupError) as error:
        raise ValueError(f"this is no cluster: {error}") from error


def _group(group_id: str, state: str, coordinator: int, members: Json, positions: Json, *newer_fields: Json) -> Group:
    """Rebuild a group from its row. `newer_fields` has the fields from `type` on, which rows of earlier releases lack."""
    group_members = tuple(_member(*row) for row in _frozen(members))
    group_positions = tuple(_position(*row) for row in positions)
    return Group(group_id, state, coordinator, group_members, group_positions, *map(_frozen, newer_fields))


def change_of(found: Json) -> Change:
    """Rebuild a change from the decoded JSON that `plain` produced. Raises ValueError if it has another shape."""
    try:
        name, *fields = _frozen(found)
        kind = KINDS[name]
        if kind in (changes.MemberJoined, changes.MemberLeft):
            fields[1] = Member(*fields[1])  # The fields are the group id and the member.
        return kind(*fields)
    except (TypeError, ValueError, LookupError) as error:
        raise ValueError(f"this is no change: {error}") from error


def _frozen(value: Json) -> Json:
    """Convert nested lists to tuples. The type is checked before recursing, because most elements are not lists."""
    return tuple([_frozen(element) if type(element) is list else element for element in value]) if type(value) is list else value
