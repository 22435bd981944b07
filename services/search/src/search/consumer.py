"""Builds the Kafka consumer with which the worker process keeps the search index up to date."""

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from servicekit.consuming.log_ends import READ_AHEAD_KB
from servicekit.consuming.runner import GroupConsumer

from search.entries import Entry
from search.projection import Indexing
from search.tables import TEXTS


def make_consumer() -> GroupConsumer:
    # A newly declared text makes the consumer read the log again. Until `Entry` has it, the posts would become dead letters.
    for name in TEXTS:
        if name not in Entry._fields:
            raise ImproperlyConfigured(f"board_events.fields declares the text {name}; add it to Entry in search/entries.py")
    indexing = Indexing()  # Applies the events to the index.
    # The first start reads the whole log, and librdkafka would by default prefetch 64 MB of it into memory.
    # The short backoff refills the smaller prefetch queue promptly.
    limits = {"queued.max.messages.kbytes": READ_AHEAD_KB, "fetch.queue.backoff.ms": 10}
    return GroupConsumer(settings.KAFKA_BOOTSTRAP_SERVERS, settings.GROUP, indexing.topics, indexing, limits)
