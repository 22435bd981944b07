"""Django app configuration of the notification pages, with the background jobs that send data to the notification service."""

from django.apps import AppConfig
from django.db.models.signals import post_save
from servicekit.outbox.idling import wake_after_commit


class NotificationsConfig(AppConfig):
    name = "board_web.notifications"
    label = "notifications"
    beside_pages = ("board_web.notifications.blocks.follow",)  # Starts a thread in the web process that sends members' blocks.
    worker_components = ("board_web.notifications.staff.make_staff_sync",)  # Run by the background worker.

    def ready(self) -> None:
        for model in ("accounts.User", "moderation.Report"):
            post_save.connect(wake_after_commit, sender=model)
