"""Django app configuration of the notification pages, with the background jobs that send data to the notification service."""

from typing import TYPE_CHECKING

from django.conf import settings
from django.db.models.signals import post_save
from servicekit.app_config import ServiceConfig
from servicekit.outbox.idling import wake_after_commit

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def follow_blocks() -> None:
    from board_web.forum.notifications import blocks

    if "notification" not in settings.SERVICES_OFF:  # Otherwise the changes wait in their table.
        blocks.follow()


def make_staff_sync() -> "Component":
    from board_web.forum.notifications import staff

    return staff.make_staff_sync()


class NotificationsConfig(ServiceConfig):
    name = "board_web.forum.notifications"
    label = "notifications"
    beside_pages = (follow_blocks,)  # Starts a thread in the web process that sends members' blocks.
    worker_components = (make_staff_sync,)  # Run by the background worker.

    def ready(self) -> None:
        for model in ("accounts.User", "moderation.Report"):
            post_save.connect(wake_after_commit, sender=model)
