"""The Django app of the inbox, which applies each Kafka event to the database once, by storing its id in the same transaction."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from django.core import checks

from servicekit.app_config import ServiceConfig
from servicekit.inbox.discovery import check_consumers

if TYPE_CHECKING:
    from servicekit.runtime.processes import Component


def make_consumers() -> "Sequence[Component]":
    from servicekit.inbox import handling

    return handling.make_consumers()


class InboxConfig(ServiceConfig):
    name = "servicekit.inbox"
    label = "servicekit_inbox"
    default_auto_field = "django.db.models.BigAutoField"
    worker_components = (make_consumers,)  # Factories of what `manage.py worker` runs.

    def ready(self) -> None:
        checks.register(check_consumers)
