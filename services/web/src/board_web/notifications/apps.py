"""Django app configuration of the notification pages, with the background jobs that keep that service informed."""

from django.apps import AppConfig


class NotificationsConfig(AppConfig):
    name = "board_web.notifications"
    label = "notifications"
    beside_pages = ("board_web.notifications.blocks.follow",)
    worker_components = ("board_web.notifications.staff.make_staff_sync",)
