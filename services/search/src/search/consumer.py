"""The consumer of the group `search`: a component of the worker."""

from django.conf import settings
from servicekit.consuming.log_ends import READ_AHEAD_KB
from servicekit.consuming.runner import GroupConsumer

from search.projection import Indexing


def make_consumer() -> GroupConsumer:
    indexing = Indexing()
    # At its first start it has the whole log before it, of which the client would keep 64 MB in memory.
    limits = {"queued.max.messages.kbytes": READ_AHEAD_KB, "fetch.queue.backoff.ms": 10}
    return GroupConsumer(settings.KAFKA_BOOTSTRAP_SERVERS, settings.GROUP, indexing.topics, indexing, limits)
