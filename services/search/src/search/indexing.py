"""Runs the handlers of `consumers` in transactions of the search index, and builds the worker's Kafka consumer.

A `Step` advances the stored Kafka offset of one partition.
"""

from collections.abc import Container, Sequence

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from servicekit.consuming.log_ends import READ_AHEAD_KB
from servicekit.consuming.positions import Step
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import Envelope

from search.batch import BatchEntries
from search.consumers import group
from search.entries import ARTICLE, Entry
from search.positions import IndexPositions
from search.tables import LIVE, TEXTS, Generation


class Indexing:
    """Writes events to one copy of the index. It implements `Projection` and `TakesBatches` of `servicekit.consuming`."""

    topics = group.topics
    types: Container[str] = group.handlers.keys()

    def __init__(self, generation: Generation = LIVE) -> None:
        self.store = IndexPositions(generation)
        self._generation = generation

    def apply(self, step: Step, envelope: Envelope) -> None:
        self.apply_all([] if step.is_repeated else [step], [envelope])  # The replay of a failed record moves no offset.

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        with self.store.writing():
            for step in sorted(steps, key=lambda step: (step.topic, step.partition)):  # A fixed order prevents deadlocks.
                self.store.take(step)  # Stores the new offset in the same transaction as the entries.
            keys = [(int(envelope.data["article_id"]), int(envelope.data.get("comment_id", ARTICLE))) for envelope in envelopes]
            entries = BatchEntries(self._generation)
            entries.lock(
                (article_id for article_id, _ in keys),
                (envelope.data["created_at"] for envelope in envelopes if "created_at" in envelope.data),
            )
            entries.prefetch(keys)
            for envelope in envelopes:
                group.handlers[envelope.type](entries, envelope)


def make_consumer() -> GroupConsumer:
    # A newly declared text makes the consumer read the log again. Until `Entry` has it, the posts would become dead letters.
    for name in TEXTS:
        if name not in Entry._fields:
            raise ImproperlyConfigured(f"board_events.fields declares the text {name}; add it to Entry in search/entries.py")
    # The first start reads the whole log, and librdkafka would by default prefetch 64 MB of it into memory.
    # The short backoff refills the smaller prefetch queue promptly.
    limits = {"queued.max.messages.kbytes": READ_AHEAD_KB, "fetch.queue.backoff.ms": 10}
    return GroupConsumer(settings.KAFKA_BOOTSTRAP_SERVERS, group.name, group.topics, Indexing(), limits)
