"""Django app configuration of moderation, with the dotted paths of its background jobs and of its hooks."""

from django.apps import AppConfig


class ModerationConfig(AppConfig):
    name = "board_web.moderation"
    label = "moderation"
    worker_components = ("board_web.moderation.removals.make_remover", "board_web.moderation.erasing.make_sweeper")
    needs_purge = ("board_web.moderation.erasing.needs_purge",)  # Tells whether a purge (erasing deleted texts from disk) is due.
    after_purge = ("board_web.moderation.erasing.purge_expired",)  # Called during each purge.
