"""Watches the topics of a projection, and names one that is missing or has another number of partitions than its events need.

A topic that was created again is read from its beginning. That repeats no effect, because documents have versions; so this can
run beside the consumer, which then never waits for it.
"""

import logging
import threading
from collections import Counter
from collections.abc import Mapping, Sequence

from confluent_kafka import KafkaException
from django.conf import settings

from servicekit.consuming.positions import DependencyDown, NewerShape, Partition, PositionMoved, Step
from servicekit.consuming.projecting import configured_projection, live_store
from servicekit.consuming.store import ProjectionStore
from servicekit.consuming.topics import Topic, Topics
from servicekit.runtime.periodic import Periodic

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 5.0
NOTE, REPLACED = "topic-ids", "replaced-topics"


class TopicWatch(Periodic):
    """A component of a worker."""

    name = "topics"

    def __init__(self, topics: Topics, partitions: Sequence[Partition], store: ProjectionStore) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(KafkaException, DependencyDown, NewerShape, PositionMoved))
        self._topics, self._partitions, self._store = topics, partitions, store
        self._problem: str | None = None

    def problem(self) -> str | None:
        return self._problem

    def run_once(self, stop: threading.Event) -> None:
        self.check()

    def on_error(self, error: Exception) -> None:
        # The consumer already reports outages.
        log.debug("the topics were not checked: %s", error)

    def check(self) -> None:
        """KafkaException, and the errors of the store."""
        needed = Counter(topic for topic, _ in self._partitions)
        found = self._topics.describe(needed)
        problem = "; ".join(text for name, count in needed.items() if (text := _fault(name, count, found.get(name)))) or None
        if problem is not None and problem != self._problem:
            log.error("%s", problem)
        self._problem = problem
        known = self._store.noted(NOTE) or {}
        for name, topic in found.items():
            if known.get(name, topic.id) != topic.id:
                self._store.note(REPLACED, (self._store.noted(REPLACED) or {}) | {name: topic.id})
                self._rewind(name)
                log.error(
                    "the topic %s was replaced, and is read from its beginning; a rebuild would lack its former events", name
                )
        ids = known | {name: topic.id for name, topic in found.items()}
        if ids != known:
            self._store.note(NOTE, ids)

    def _rewind(self, name: str) -> None:
        """The consumer finds the other positions, and continues from them."""
        for partition, position in self._store.positions([one for one in self._partitions if one[0] == name]).items():
            if position:
                self._store.skip(Step(*partition, position, 0))


def replaced_topics(found: Mapping[str, Topic], store: ProjectionStore) -> set[str]:
    """Those of them that this projection has read in a former life of theirs. DependencyDown."""
    known, noticed = store.noted(NOTE) or {}, store.noted(REPLACED) or {}
    return {name for name, topic in found.items() if name in noticed or known.get(name, topic.id) != topic.id}


def _fault(name: str, partitions: int, topic: Topic | None) -> str | None:
    if topic is None:
        return (
            f"the topic {name} does not exist: create it with {partitions} partitions and retention.ms=-1, or restart the board"
        )
    if topic.partitions != partitions:
        return f"the topic {name} needs {partitions} partitions, and has {topic.partitions}"
    return None


def make_topic_watch() -> TopicWatch:
    """For the worker."""
    topics = Topics(settings.KAFKA_BOOTSTRAP_SERVERS, f"{settings.GROUP}-topics")
    return TopicWatch(topics, configured_projection().partitions, live_store())
