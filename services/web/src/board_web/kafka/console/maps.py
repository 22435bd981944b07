"""Computes the Kafka console's cluster map: a table with a row for each partition and a column for each broker and group.

`{% cluster_map %}` renders it. The requested topics, by default the board's own, get a row for each partition as long as there is
room. The other topics are folded (collapsed) into one summary line.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from board_events.topics import TOPICS
from tinykraft_cluster.values import Broker, Cluster, Partition, Position

from board_web.kafka.console.certainty import count_unconfirmed, is_isr_known
from board_web.kafka.console.history import caught_up_voters

# Further partitions are folded, so that the map can be read at a glance. A filtered map has the higher limit.
PARTITIONS_MAX = 30
FOUND_PARTITIONS_MAX = 200
GROUPS_MAX = 6  # The board has four groups. The other columns are for those that a learner adds.
_COLOURS = 3
INTERNAL = "__"  # The prefix of Kafka's internal topics.


@dataclass(frozen=True)
class Column:
    """A broker. `state` is "alive", "silent" (it hangs) or "off"."""

    node_id: int
    is_controller: bool
    state: str
    rack: str | None = None


@dataclass(frozen=True)
class Controller:
    """A voter of the metadata quorum."""

    node_id: int
    is_active: bool
    is_broker: bool
    is_following: bool  # Whether it keeps up with the metadata log.


@dataclass(frozen=True)
class Tile:
    """The cell of a replica. `state` is "leader", "in-sync", "unknown", "behind", "adding", "removing", "silent" or "off".

    `end` is the log end offset, or None if that is unknown or the replica is being reassigned. `place` (0 to 2) selects one of
    the three colours that the brokers take in turn.
    """

    place: int
    state: str
    end: int | None
    # Whether it is a leader that a reassignment removes. It stays the leader until the reassignment completes.
    is_removing: bool = False


@dataclass(frozen=True)
class Reader:
    """A consumer group's committed offset and lag in one partition."""

    committed: int | None
    lag: int | None
    is_past_end: bool = False


@dataclass(frozen=True)
class Row:
    """A partition. A tile is None for a broker without a replica, and a reader for a group that does not consume it.

    `end` is the log end offset. `held_at` is the last stable offset, if an open transaction holds it back.
    """

    topic: str
    index: int
    tiles: tuple[Tile | None, ...]
    end: int | None
    readers: tuple[Reader | None, ...]
    held_at: int | None = None


@dataclass(frozen=True)
class Folded:
    """A topic that is shown only with its numbers of partitions. `unconfirmed` counts those that may or may not be in sync."""

    topic: str
    partitions: int
    under_replicated: int
    unconfirmed: int = 0


@dataclass(frozen=True)
class Map:
    columns: tuple[Column, ...]
    groups: tuple[str, ...]
    rows: tuple[Row, ...]
    folded: tuple[Folded, ...]

    @property
    def is_wide(self) -> bool:
        """Whether it has more brokers or groups than a new board, for which the columns have fixed widths."""
        return len(self.columns) > 3 or len(self.groups) > 4

    @property
    def folded_partitions(self) -> int:
        return sum(topic.partitions for topic in self.folded)

    @property
    def folded_under_replicated(self) -> int:
        return sum(topic.under_replicated for topic in self.folded)

    @property
    def folded_unconfirmed(self) -> int:
        return sum(topic.unconfirmed for topic in self.folded)


def draw(
    cluster: Cluster,
    names: Collection[str] = (),
    about: Collection[str] = (),
    *,
    is_current: bool = True,
    past_end: Collection[Position] = (),
    ranks: Mapping[str, int] | None = None,
) -> Map:
    """Build the map of the topics in `names`, or else of the board's own.

    `about` names the consumer groups to prefer. `past_end` has the positions that are known to stay beyond their log's end.
    `ranks` is as for `readers`.
    """
    topics: dict[str, list[Partition]] = defaultdict(list)
    for partition in cluster.partitions.values():
        if not names or partition.topic in names:
            topics[partition.topic].append(partition)
    row_topics = _fitting(topics.keys(), topics, FOUND_PARTITIONS_MAX) if names else _shown(cluster, topics)
    places = {node_id: place for place, node_id in enumerate(sorted(cluster.brokers))}  # Each broker's column number.
    groups = readers(cluster, row_topics, about, ranks)
    all_positions = [position for name in groups for position in cluster.groups[name].positions]
    cells = {
        (position.group, position.topic, position.partition): Reader(position.committed, position.lag, position in past_end)
        for position in all_positions
    }
    return Map(
        tuple(_column(cluster, cluster.brokers[node_id]) for node_id in places),
        groups,
        tuple(
            _row(cluster, places, partition, groups, cells, is_known=is_isr_known(cluster, partition, is_current=is_current))
            for topic in row_topics
            for partition in topics[topic]
        ),
        tuple(
            Folded(
                topic,
                len(partitions),
                sum(not partition.in_sync for partition in partitions),
                count_unconfirmed(cluster, partitions, is_current=is_current),
            )
            for topic, partitions in sorted(topics.items())
            if topic not in row_topics
        ),
    )


def controllers(cluster: Cluster) -> tuple[Controller, ...]:
    """Return the quorum's voters, including those that are not brokers. The result is empty during an election."""
    if cluster.quorum is None:
        return ()
    followers = caught_up_voters(cluster.quorum, cluster)
    ids = [voter.node_id for voter in cluster.quorum.voters]
    return tuple(Controller(node, node == cluster.controller, node in cluster.brokers, node in followers) for node in ids)


def matching(cluster: Cluster, text: str) -> frozenset[str]:
    """Return the topics whose names contain the text. Without a match return {text}, as an empty set would mean no filter."""
    return frozenset(topic for topic, _ in cluster.partitions if text.lower() in topic.lower()) or frozenset({text})


def _shown(cluster: Cluster, topics: Mapping[str, list[Partition]]) -> list[str]:
    """Choose the default topics that fit: the board's own, or else those that are consumed, or else all."""
    positions = [position for group in cluster.groups.values() for position in group.positions]
    names_with_commits = {position.topic for position in positions if position.committed is not None}
    board_topics, consumed_topics = {*TOPICS} & topics.keys(), names_with_commits & topics.keys()
    names = board_topics or consumed_topics or topics
    return _fitting((name for name in names if not name.startswith(INTERNAL)), topics, PARTITIONS_MAX)


def _fitting(names: Iterable[str], topics: Mapping[str, list[Partition]], room: int) -> list[str]:
    """Return the topics whose partitions fit into `room` rows, sorted by name."""
    row_topics = []
    for topic in sorted(names):
        if len(topics[topic]) <= room:
            row_topics.append(topic)
            room -= len(topics[topic])
    return row_topics


def readers(
    cluster: Cluster, topics: Iterable[str], about: Collection[str] = (), ranks: Mapping[str, int] | None = None
) -> tuple[str, ...]:
    """Choose the group columns among the groups that consume these topics, restricted to `about` if any of those qualify.

    Groups in trouble come first, by their `ranks`, and then those that consume most of the topics.
    """
    ranks = ranks or {}
    counts = {name: len({position.topic for position in group.positions} & set(topics)) for name, group in cluster.groups.items()}
    ranking = sorted(
        (name for name, count in counts.items() if count), key=lambda name: (-ranks.get(name, 0), -counts[name], name)
    )
    candidates = [name for name in ranking if name in about] or ranking
    return tuple(sorted(candidates[:GROUPS_MAX]))


def _state(broker: Broker) -> str:
    if broker.alive:
        return "alive"
    return "silent" if broker.hangs else "off"


def _column(cluster: Cluster, broker: Broker) -> Column:
    return Column(broker.node_id, broker.node_id == cluster.controller, _state(broker), broker.rack)


def _row(
    cluster: Cluster,
    places: dict[int, int],
    partition: Partition,
    groups: tuple[str, ...],
    cells: dict[tuple[str, str, int], Reader],
    *,
    is_known: bool,
) -> Row:
    return Row(
        partition.topic,
        partition.index,
        tuple(
            _tile(cluster.brokers[node_id], place % _COLOURS, partition, is_known=is_known) for node_id, place in places.items()
        ),
        partition.log_end,
        tuple(cells.get((group, partition.topic, partition.index)) for group in groups),
        partition.last_stable if partition.held_back else None,
    )


def _tile(broker: Broker, place: int, partition: Partition, *, is_known: bool) -> Tile | None:
    if broker.node_id not in partition.replicas:
        return None
    if not broker.alive:
        return Tile(place, _state(broker), None)
    is_removing = broker.node_id in partition.removing
    if broker.node_id == partition.leader:
        return Tile(place, "leader", None if is_removing else partition.log_end, is_removing)
    if is_removing or broker.node_id in partition.adding:
        return Tile(place, "removing" if is_removing else "adding", None)
    # An ISR member has everything that consumers can read. No Kafka API reports the offset of another replica.
    if broker.node_id not in partition.isr:
        return Tile(place, "behind", None)
    return Tile(place, "in-sync", partition.log_end) if is_known else Tile(place, "unknown", None)
