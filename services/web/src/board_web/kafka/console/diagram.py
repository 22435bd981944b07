"""Computes the console's diagram of the event flow: producing services, partitions as logs, and consumer groups as cursors.

A log is drawn with its end on the right. Distances from the end have a logarithmic scale, so that a single new record is visible
and a lag of thousands still fits. The scale is fixed, so a growing lag always widens its gap.
"""

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC
from tinykraft_cluster.progress import Progress, assess
from tinykraft_cluster.samples import Sample, Window, latest_window, partition_name, partition_names
from tinykraft_cluster.values import Cluster, Group, Partition, Position
from tinykraft_cluster.verdicts import Cause, Status, Verdict

from board_web.kafka.console.backend import backend
from board_web.kafka.console.group_status import in_topic
from board_web.kafka.console.offsets.recorder import by_importance

PRODUCERS = {ARTICLE_TOPIC: "article", COMMENT_TOPIC: "comment", USER_TOPIC: "web"}  # The service that owns each topic.
TOPICS_MAX, PARTITIONS_MAX, GROUPS_MAX = 6, 6, 8  # The diagram counts the others, and links to their list.
# The scale is almost linear for the newest few records, and a log's whole width stands for this many.
LINEAR_RECORDS, RECORDS_MAX = 3, 5000
NEW_MS = 2000  # A record is highlighted for about this long.


def width_of(records: int) -> float:
    """Return the width of a log's newest `records`, in percent of the whole."""
    fraction = math.log1p(records / LINEAR_RECORDS) / math.log1p(RECORDS_MAX / LINEAR_RECORDS)
    return round(100 * min(fraction, 1.0), 1)


# An SVG path of the lines between records. Further from the end, a cell stands for more of them.
SEPARATORS = "".join(f"M{width_of(records)} 0v1" for records in (*range(1, 9), 10, 13, 17, 22, 30))


@dataclass(frozen=True)
class Cursor:
    """A group's place in a log. The small lag of a group that has caught up does not make it late."""

    group: str
    lag: int | None
    has_committed: bool
    is_late: bool
    is_past_end: bool = False


@dataclass(frozen=True)
class Log:
    """A partition. `leader` is None unless it is alive, and `new_records` counts those that have just arrived."""

    topic: str
    index: int
    leader: int | None
    end: int | None
    records: int
    new_records: int
    cursors: tuple[Cursor, ...]


@dataclass(frozen=True)
class Edge:
    """The arrow from a topic to a group that reads it, with the group's rate in that topic."""

    group: str
    per_second: float | None
    is_flowing: bool


@dataclass(frozen=True)
class Topic:
    """A topic, and for the board's own its producing service and the number of `unsent` events in that service's outbox."""

    name: str
    producer: str
    unsent: int | None
    per_second: float | None
    is_flowing: bool
    logs: tuple[Log, ...]
    more_partitions: int
    edges: tuple[Edge, ...] = ()


@dataclass(frozen=True)
class Reader:
    group: str
    progress: Progress
    is_flowing: bool


@dataclass(frozen=True)
class Diagram:
    """The last two fields also cover the groups for which there is no room.

    `past_end` has the positions that stay beyond their log's end, and `ranks` has each group's `Progress.rank`.
    """

    topics: tuple[Topic, ...]
    readers: tuple[Reader, ...]
    more_groups: int
    more_topics: int
    past_end: frozenset[Position] = frozenset()
    ranks: Mapping[str, int] = field(default_factory=dict)


def draw(cluster: Cluster, samples: Sequence[Sample], unsent: Mapping[str, int | None]) -> Diagram:
    """Build the diagram of the board's topics, the groups, and the other topics that those read.

    Trouble decides what gets room. Everything else keeps its place, so that a brief lag moves nothing on an open page.
    """
    ranking = _worst_first(cluster, samples)
    readers = sorted(ranking[:GROUPS_MAX], key=lambda reader: (-reader.progress.rank, reader.group))
    verdicts = [verdict for reader in readers for verdict in reader.progress.partitions]
    own_topics = backend().own_topics
    other_topics = dict.fromkeys(verdict.position.topic for verdict in verdicts if verdict.position.topic not in own_topics)
    existing_topics = {topic for topic, _ in cluster.partitions}
    names = [*own_topics, *(name for name in other_topics if name in existing_topics)]
    by_topic = {name: [verdict for verdict in verdicts if verdict.position.topic == name] for name in names}
    shown = sorted(names, key=lambda name: -_trouble_in(by_topic[name]))[:TOPICS_MAX]
    all_verdicts = (verdict for reader in ranking for verdict in reader.progress.partitions)
    return Diagram(
        tuple(_topic(cluster, name, by_topic[name], samples, unsent) for name in names if name in shown),
        tuple(readers),
        more_groups=len(ranking) - len(readers),
        more_topics=len(names) - len(shown),
        past_end=frozenset(verdict.position for verdict in all_verdicts if verdict.cause == Cause.OFFSET_PAST_END),
        ranks={reader.group: reader.progress.rank for reader in ranking},
    )


def _worst_first(cluster: Cluster, samples: Sequence[Sample]) -> list[Reader]:
    """Rank the groups. The task queues have a page of their own, so their groups are included only while in trouble."""
    window = latest_window(samples, NEW_MS)
    groups = {group.group_id: group for group in by_importance(cluster)} | dict(cluster.share_groups)
    readers = []
    for name, group in groups.items():
        progress = assess(group, samples)
        if progress.is_in_trouble or not backend().has_tasks(name):
            readers.append(Reader(name, progress, _has_read(group, window)))
    return sorted(readers, key=lambda reader: (-reader.progress.rank, not _has_backlog(reader.progress)))


def _has_backlog(progress: Progress) -> bool:
    return bool(progress.lag) and progress.status != Status.CAUGHT_UP


def _topic(
    cluster: Cluster, name: str, verdicts: list[Verdict], samples: Sequence[Sample], unsent: Mapping[str, int | None]
) -> Topic:
    rate_window, news_window = latest_window(samples), latest_window(samples, NEW_MS)
    indexes = sorted(index for topic, index in cluster.partitions if topic == name)
    names = [partition_name(name, index) for index in indexes]
    by_index: dict[int, list[Verdict]] = defaultdict(list)
    for verdict in sorted(verdicts, key=lambda verdict: verdict.position.group):
        by_index[verdict.position.partition].append(verdict)
    shown = sorted(indexes, key=lambda index: -_trouble_in(by_index[index]))[:PARTITIONS_MAX]
    group_names = sorted({verdict.position.group for verdict in verdicts})
    producer = backend().producer_of(name)
    return Topic(
        name,
        producer,
        unsent=unsent.get(producer),
        per_second=None if rate_window is None else rate_window.per_second(rate_window.produced(names)),
        is_flowing=news_window is not None and news_window.produced(names) > 0,
        logs=tuple(_log(cluster, cluster.partitions[name, index], by_index[index], news_window) for index in sorted(shown)),
        more_partitions=len(indexes) - len(shown),
        edges=tuple(
            _edge(in_topic(cluster.groups.get(group) or cluster.share_groups[group], name), samples) for group in group_names
        ),
    )


def _edge(group: Group, samples: Sequence[Sample]) -> Edge:
    return Edge(group.group_id, assess(group, samples).consumed_per_second, _has_read(group, latest_window(samples, NEW_MS)))


def _trouble_in(verdicts: list[Verdict]) -> int:
    return max((verdict.rank for verdict in verdicts), default=0)


def _log(cluster: Cluster, partition: Partition, verdicts: list[Verdict], window: Window | None) -> Log:
    cursors = tuple(
        Cursor(
            verdict.position.group,
            verdict.position.lag,
            has_committed=verdict.position.committed is not None,
            is_late=bool(verdict.position.lag) and verdict.status != Status.CAUGHT_UP,
            is_past_end=verdict.cause == Cause.OFFSET_PAST_END,
        )
        for verdict in verdicts
    )
    return Log(
        partition.topic,
        partition.index,
        leader=partition.leader if partition.leader in cluster.alive else None,
        end=partition.log_end,
        records=max(0, (partition.log_end or 0) - (partition.log_start or 0)),
        new_records=0 if window is None else window.produced([partition_name(partition.topic, partition.index)]),
        cursors=cursors,
    )


def _has_read(group: Group, window: Window | None) -> bool:
    if window is None or group.group_id not in window.first.groups or group.group_id not in window.last.groups:
        return False
    return window.consumed(group.group_id, partition_names(group)) > 0
