"""The Django app."""

from django.apps import AppConfig


class ModerationConfig(AppConfig):
    name = "board_web.moderation"
    label = "moderation"
    worker_components = ("board_web.moderation.removals.make_remover",)
