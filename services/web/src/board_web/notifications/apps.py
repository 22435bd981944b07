"""Django app configuration of the notification pages, with the background jobs that send data to the notification service."""

from django.apps import AppConfig


class NotificationsConfig(AppConfig):
    name = "board_web.notifications"
    label = "notifications"
    beside_pages = ("board_web.notifications.blocks.follow",)  # Starts a thread in the web process that sends members' blocks.
    worker_components = ("board_web.notifications.staff.make_staff_sync",)  # Run by the background worker.
