"""The Django app of the notification service, with the background components that its worker process runs."""

from django.apps import AppConfig


class NotificationConfig(AppConfig):
    name = "notification"
    # Two threads: one updates the members' unseen counts in Valkey, and one notifies the followers of threads and boards.
    worker_components = (
        "notification.badge_updater.make_badge_updater",
        "notification.fan_out.make_fan_out",
        "servicekit.outbox.idling.make_listener",  # Lets the fan-out sleep while there is no broadcast.
    )
