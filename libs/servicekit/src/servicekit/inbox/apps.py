"""The Django app of the inbox, which applies each Kafka event to the database once, by storing its id in the same transaction."""

from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from django.core import checks

from servicekit.app_config import ServiceConfig
from servicekit.inbox.discovery import check_consumers

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_consumers() -> "Sequence[Component]":
    from servicekit.inbox import handling

    return handling.make_consumers()


def make_letter_watch() -> "Component | None":
    from servicekit.inbox import letter_watch

    return letter_watch.make_letter_watch()


def erase_letters(began: datetime) -> None:
    """A purge cuts the failed records and their copies from the log. Their rows must go too, since they may hold deleted text."""
    from servicekit.db.sqlite_lock import write_lock
    from servicekit.inbox.letter_rows import open_letters
    from servicekit.upkeep.erasing.batches import batches, written_before

    for letters in batches(open_letters().filter(written_before("failed_at", began))):
        with write_lock(letters.db):
            letters.delete()


class InboxConfig(ServiceConfig):
    name = "servicekit.inbox"
    label = "servicekit_inbox"
    verbose_name = "Inbox"
    default_auto_field = "django.db.models.BigAutoField"
    worker_components = (make_consumers, make_letter_watch)  # Factories of what `manage.py worker` runs.
    after_purge = (erase_letters,)

    def ready(self) -> None:
        checks.register(check_consumers)
