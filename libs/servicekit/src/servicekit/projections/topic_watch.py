"""Checks the topics of a projection (a read model in Valkey) periodically: reports a missing one, or one with too few partitions.

A recreated topic has a new id, and is read from offset 0. That repeats no effect, since the projection's documents have versions.
So this check can run beside the consumer, which never has to wait for it.
"""

import logging
import threading
from collections import Counter
from collections.abc import Mapping, Sequence

from confluent_kafka import KafkaException
from django.conf import settings

from servicekit.consuming.positions import DependencyDown, NewerShape, Partition, PositionMoved, Step
from servicekit.consuming.topics import Topic, Topics
from servicekit.projections.projecting import configured_projection, live_store
from servicekit.projections.store import ProjectionStore
from servicekit.runtime.valkey_names import Note
from servicekit.worker.periodic import Periodic

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 5.0


class TopicWatch(Periodic):
    """The component of a worker that checks the projection's topics, and rewinds the positions in a recreated one."""

    name = "topics"

    def __init__(self, topics: Topics, partitions: Sequence[Partition], store: ProjectionStore) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(KafkaException, DependencyDown, NewerShape, PositionMoved))
        self._topics, self._partitions, self._store = topics, partitions, store
        self._problem: str | None = None

    def problem(self) -> str | None:
        return self._problem or super().problem()

    def run_once(self, stop: threading.Event) -> None:
        self.check()

    def on_error(self, error: Exception) -> None:
        log.debug("the topics were not checked: %s", error)  # The consumer already reports outages.

    def check(self) -> None:
        """Check the topics' partitions and ids. Raises KafkaException if the cluster does not respond, or the store's errors."""
        partition_counts = Counter(topic for topic, _ in self._partitions)
        existing_topics = self._topics.describe(partition_counts)
        problems = [_problem_of(name, count, existing_topics.get(name)) for name, count in partition_counts.items()]
        problem = "; ".join(filter(None, problems)) or None
        if problem is not None and problem != self._problem:
            log.error("%s", problem)
        self._problem = problem
        stored_ids = self._store.noted(Note.TOPIC_IDS) or {}
        for name, topic in existing_topics.items():
            if stored_ids.get(name, topic.id) != topic.id:  # The topic was recreated.
                self._store.note(Note.REPLACED_TOPICS, (self._store.noted(Note.REPLACED_TOPICS) or {}) | {name: topic.id})
                self._rewind(name, max(topic.partitions, partition_counts[name]))
                log.error(
                    "the topic %s was replaced, and is read from its beginning; a rebuild would lack its former events", name
                )
        ids = stored_ids | {name: topic.id for name, topic in existing_topics.items()}
        if ids != stored_ids:
            self._store.note(Note.TOPIC_IDS, ids)

    def _rewind(self, name: str, partitions: int) -> None:
        """Set the topic's positions to 0. The consumer notices that they have moved, and continues from there."""
        for partition, position in self._store.positions([(name, number) for number in range(partitions)]).items():
            if position:
                self._store.skip(Step(*partition, position, 0))  # A compare-and-set from `position` to 0.


def replaced_topics(found: Mapping[str, Topic], store: ProjectionStore) -> set[str]:
    """Return the topics that were recreated since this projection first read them. Raises DependencyDown if Valkey is down."""
    stored_ids, replaced_earlier = store.noted(Note.TOPIC_IDS) or {}, store.noted(Note.REPLACED_TOPICS) or {}
    return {name for name, topic in found.items() if name in replaced_earlier or stored_ids.get(name, topic.id) != topic.id}


def _problem_of(name: str, partitions: int, topic: Topic | None) -> str | None:
    if topic is None:
        return (
            f"the topic {name} does not exist: create it with {partitions} partitions and retention.ms=-1, or restart the board"
        )
    if topic.partitions < partitions:
        return f"the topic {name} needs {partitions} partitions, and has {topic.partitions}"
    return None


def make_topic_watch() -> TopicWatch:
    projection = configured_projection()
    topics = Topics(settings.KAFKA_BOOTSTRAP_SERVERS, f"{projection.group_name}-topics")
    return TopicWatch(topics, projection.partitions, live_store())
