"""The Django app of the notification service, with the background components that its worker process runs."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_badge_updater() -> "Component":
    from notification import badge_updater

    return badge_updater.make_badge_updater()


def make_fan_out() -> "Component":
    from notification import fan_out

    return fan_out.make_fan_out()


def make_listener() -> "Component":
    from servicekit.outbox import idling

    return idling.make_listener()


class NotificationConfig(ServiceConfig):
    name = "notification"
    # Two threads: one updates the members' unseen counts in Valkey, and one notifies the followers of threads and boards.
    worker_components = (
        make_badge_updater,
        make_fan_out,
        make_listener,  # Lets the fan-out sleep while there is no broadcast.
    )
