"""The Django app of the inbox, which applies each Kafka event to the database once, by storing its id in the same transaction."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.runtime.processes import Component


def make_consumer() -> "Component | None":
    from servicekit.inbox import handling

    return handling.make_consumer()


class InboxConfig(ServiceConfig):
    name = "servicekit.inbox"
    label = "servicekit_inbox"
    default_auto_field = "django.db.models.BigAutoField"
    worker_components = (make_consumer,)  # Factories of what `manage.py worker` runs.
