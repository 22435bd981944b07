"""The Django app of the search service. The worker process and `manage.py purge` find their hooks in its attributes."""

from typing import TYPE_CHECKING

from django.apps import AppConfig

if TYPE_CHECKING:
    from servicekit.consuming import GroupConsumer


def make_consumer() -> "GroupConsumer":
    from search import indexing  # noqa: PLC0415 - only the worker needs the Kafka client

    return indexing.make_consumer()


class SearchConfig(AppConfig):
    name = "search"
    worker_components = (make_consumer,)  # Factories of what the background worker runs.
    after_purge = ("search.erasing.forget_words",)  # Runs after a purge, which erases deleted texts from disk.
