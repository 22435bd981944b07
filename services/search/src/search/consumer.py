"""Builds the Kafka consumer with which the worker process keeps the search index up to date."""

from django.conf import settings
from servicekit.consuming.log_ends import READ_AHEAD_KB
from servicekit.consuming.runner import GroupConsumer

from search.projection import Indexing


def make_consumer() -> GroupConsumer:
    indexing = Indexing()  # Applies the events to the index.
    # The first start reads the whole log, and librdkafka would by default prefetch 64 MB of it into memory.
    # The short backoff refills the smaller prefetch queue promptly.
    limits = {"queued.max.messages.kbytes": READ_AHEAD_KB, "fetch.queue.backoff.ms": 10}
    return GroupConsumer(settings.KAFKA_BOOTSTRAP_SERVERS, settings.GROUP, indexing.topics, indexing, limits)
