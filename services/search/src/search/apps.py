"""The Django app of the search service. The worker process and `manage.py purge` find their hooks in its attributes."""

from datetime import datetime
from typing import TYPE_CHECKING, Any

from django.core import checks
from servicekit.app_config import ServiceConfig
from servicekit.checks import TAG

if TYPE_CHECKING:
    from servicekit.consuming import GroupConsumer
    from servicekit.worker.periodic import Periodic


def make_consumer() -> "GroupConsumer":
    from search import indexing

    return indexing.make_consumer()


def make_doubt_watch() -> "Periodic":
    from search import doubts

    return doubts.DoubtWatch()


def forget_words(began: datetime) -> None:
    from search import erasing

    erasing.forget_words(began)


def _check_group(**_: Any) -> list[checks.CheckMessage]:
    from search.consumers import group
    from search.tables import TOPICS

    messages = group.check()
    if set(group.topics) != set(TOPICS):
        text = f"The group {group.name!r} reads {group.topics}, but the index stores offsets for {TOPICS}."
        messages.append(checks.Error(text, "Make TOPICS in tables.py the same, and rebuild the index.", id="search.E001"))
    return messages


class SearchConfig(ServiceConfig):
    name = "search"
    worker_components = (make_consumer, make_doubt_watch)  # Factories of what the background worker runs.
    after_purge = (forget_words,)  # Runs after a purge, which erases deleted texts from disk.

    def ready(self) -> None:
        checks.register(_check_group, TAG)
