"""Console pages for Kafka topics: the list, and one topic with its partitions, consumer groups and configuration."""

from collections import defaultdict
from dataclasses import dataclass
from functools import partial

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import unless_denied
from tinykraft_cluster.progress import Progress, assess
from tinykraft_cluster.settings import Setting, partition_bytes, topic_settings
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_cluster.verdicts import Cause

from board_web.kafka.console import snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.brokers import ask_each
from board_web.kafka.console.certainty import count_unconfirmed
from board_web.kafka.console.group_status import in_topic, selected
from board_web.kafka.console.offsets.series import recent_samples

INTERNAL = "__"  # The prefix of Kafka's internal topics.
# If a topic has more partitions, under-replicated ones come first and the rest is left out.
ROWS_MAX = 100


@dataclass(frozen=True)
class Topic:
    """A topic. `offsets` sums its partitions' offset ranges, including compacted records. It is None while a leader is down."""

    name: str
    partitions: tuple[Partition, ...]

    @property
    def under_replicated(self) -> int:
        return sum(not partition.in_sync for partition in self.partitions)

    @property
    def offsets(self) -> int | None:
        sizes = [None if log.log_end is None or log.log_start is None else log.log_end - log.log_start for log in self.partitions]
        return None if None in sizes else sum(size or 0 for size in sizes)

    @property
    def is_internal(self) -> bool:
        return self.name.startswith(INTERNAL)


def topics_of(cluster: Cluster) -> list[Topic]:
    partitions_by_topic: dict[str, list[Partition]] = defaultdict(list)
    for partition in cluster.partitions.values():
        partitions_by_topic[partition.topic].append(partition)
    return [Topic(name, tuple(partitions)) for name, partitions in sorted(partitions_by_topic.items())]


@readable  # Admits whoever may read the console. `snapshots.shown` returns the polled state of the cluster.
def show_all(request: HttpRequest) -> HttpResponse:
    """List the topics, or with `?topic=` those whose names contain that text."""
    snapshot, wanted = snapshots.shown(request), request.GET.get("topic", "").strip()
    topics = [topic for topic in topics_of(snapshot.cluster) if wanted.lower() in topic.name.lower()]
    context = {
        "snapshot": snapshot,
        "topics": [(topic, _unconfirmed(snapshot, *topic.partitions)) for topic in topics],
        "wanted": wanted,
        "is_missing": bool(wanted) and not topics,
    }
    return render(request, "console/topics.html", context)


@readable
def show(request: HttpRequest, topic: str) -> HttpResponse:
    snapshot = snapshots.shown(request)
    cluster = snapshot.cluster
    topic_state = next((candidate for candidate in topics_of(cluster) if candidate.name == topic), None)
    if topic_state is None:
        raise Http404
    settings, sizes = _details(cluster, topic_state)
    is_large = len(topic_state.partitions) > ROWS_MAX
    row_partitions = sorted(topic_state.partitions, key=lambda row: (is_large and row.in_sync, row.index))[:ROWS_MAX]
    context = {
        "snapshot": snapshot,
        "topic": topic_state,
        "rows": [(partition, sizes.get(partition.index), _unconfirmed(snapshot, partition)) for partition in row_partitions],
        "left_out": len(topic_state.partitions) - len(row_partitions),
        "groups": _readers(selected(snapshot), topic),
        "settings": settings,
    }
    return render(request, "console/topic.html", context)


def _unconfirmed(snapshot: snapshots.Snapshot, *partitions: Partition) -> int:
    return count_unconfirmed(snapshot.cluster, partitions, is_current=snapshot.is_current)


def _readers(snapshot: snapshots.Snapshot, topic: str) -> list[tuple[str, Progress, int]]:
    """Return each group that reads the topic, worst first, with its progress there and by how much it is past the end."""
    samples = recent_samples(snapshot)
    readers = []
    for name, group in (*snapshot.cluster.groups.items(), *snapshot.cluster.share_groups.items()):
        part = in_topic(group, topic)
        if part.positions:
            progress = assess(part, samples)
            past_end = sum(verdict.position.past_end for verdict in progress.partitions if verdict.cause == Cause.OFFSET_PAST_END)
            readers.append((name, progress, past_end))
    return sorted(readers, key=lambda reader: -reader[1].rank)


def _details(cluster: Cluster, topic: Topic) -> tuple[tuple[Setting, ...] | None, dict[int, int]]:
    """Fetch the topic's configuration and each partition's size on its leader, as far as the brokers respond."""
    indexes_by_leader: dict[int, list[int]] = defaultdict(list)
    for partition in topic.partitions:
        if partition.leader is not None:
            indexes_by_leader[partition.leader].append(partition.index)

    async def ask(connection: Connection, partitions: list[int]) -> tuple[tuple[Setting, ...], dict[int, int]]:
        settings = await unless_denied(topic_settings(connection, topic.name))
        sizes = await unless_denied(partition_bytes(connection, topic.name, partitions))
        return settings or (), sizes or {}  # What the ACLs deny is empty.

    requests = [(leader, partial(ask, partitions=indexes)) for leader, indexes in indexes_by_leader.items()]
    responses = [response for response in ask_each(cluster, requests) if response is not None]
    sizes = {index: size for _, leader_sizes in responses for index, size in leader_sizes.items()}
    return (responses[0][0] if responses else None), sizes  # Each broker sends the configuration, so take the first one.
