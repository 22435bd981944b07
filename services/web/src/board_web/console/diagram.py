"""Computes the console's diagram of the event flow: producing services, partitions as logs, and consumer groups as cursors.

A log is drawn with its end on the right. Distances from the end have a logarithmic scale, so that a single new record is visible
and a lag of thousands still fits. The scale is fixed, so a growing lag always widens its gap.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, TOPICS, USER_TOPIC
from tinykraft_cluster.progress import Progress, Status, assess
from tinykraft_cluster.samples import Sample, Window, latest_window, partition_name, partition_names
from tinykraft_cluster.values import Cluster, Group, Partition, Position

from board_web.console.offsets.recorder import by_importance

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
class Topic:
    """A topic, and for the board's own its producing service and the number of `unsent` events in that service's outbox."""

    name: str
    producer: str
    unsent: int | None
    per_second: float | None
    is_flowing: bool
    logs: tuple[Log, ...]
    more_partitions: int


@dataclass(frozen=True)
class Reader:
    group: str
    progress: Progress
    is_flowing: bool


@dataclass(frozen=True)
class Diagram:
    topics: tuple[Topic, ...]
    readers: tuple[Reader, ...]
    more_groups: int
    more_topics: int


def draw(cluster: Cluster, samples: Sequence[Sample], unsent: Mapping[str, int | None]) -> Diagram:
    """Build the diagram of the board's topics, the consumer groups, and the other topics that those read."""
    groups = sorted(by_importance(cluster)[:GROUPS_MAX], key=lambda group: group.group_id)
    positions = [position for group in groups for position in group.positions]
    other_topics = sorted({position.topic for position in positions} - {*TOPICS})
    topic_names = [*TOPICS, *other_topics]
    rate_window, news_window = latest_window(samples), latest_window(samples, NEW_MS)
    readers = tuple(Reader(group.group_id, assess(group, samples), _has_read(group, news_window)) for group in groups)
    caught_up = {reader.group for reader in readers if reader.progress.status == Status.CAUGHT_UP}
    topics = []
    for name in topic_names[:TOPICS_MAX]:
        partitions = [cluster.partitions[key] for key in sorted(key for key in cluster.partitions if key[0] == name)]
        names = [partition_name(name, partition.index) for partition in partitions]
        producer = PRODUCERS.get(name, "")
        topic = Topic(
            name,
            producer,
            unsent=unsent.get(producer),
            per_second=None if rate_window is None else rate_window.per_second(rate_window.produced(names)),
            is_flowing=news_window is not None and news_window.produced(names) > 0,
            logs=tuple(_log(cluster, partition, positions, caught_up, news_window) for partition in partitions[:PARTITIONS_MAX]),
            more_partitions=len(partitions[PARTITIONS_MAX:]),
        )
        topics.append(topic)
    return Diagram(
        tuple(topics), readers, more_groups=len(cluster.groups) - len(groups), more_topics=len(topic_names) - len(topics)
    )


def _log(cluster: Cluster, partition: Partition, positions: list[Position], caught_up: set[str], window: Window | None) -> Log:
    cursors = tuple(
        Cursor(
            position.group,
            position.lag,
            has_committed=position.committed is not None,
            is_late=bool(position.lag) and position.group not in caught_up,
        )
        for position in positions
        if (position.topic, position.partition) == (partition.topic, partition.index)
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
