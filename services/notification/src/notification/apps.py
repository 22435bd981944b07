"""The Django app."""

from django.apps import AppConfig


class NotificationConfig(AppConfig):
    name = "notification"
    worker_components = ("notification.announcing.make_announcer", "notification.fan_out.make_fan_out")
