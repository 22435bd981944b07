"""The Django app of the search service. The worker process and `manage.py purge` find their hooks in its attributes."""

from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.consuming import GroupConsumer


def make_consumer() -> "GroupConsumer":
    from search import indexing

    return indexing.make_consumer()


def forget_words(began: datetime) -> None:
    from search import erasing

    erasing.forget_words(began)


class SearchConfig(ServiceConfig):
    name = "search"
    worker_components = (make_consumer,)  # Factories of what the background worker runs.
    after_purge = (forget_words,)  # Runs after a purge, which erases deleted texts from disk.
