"""Django app configuration of moderation, with the dotted paths of its background jobs and of its hooks."""

from django.apps import AppConfig
from django.db.models.signals import post_save
from servicekit.outbox.idling import wake_after_commit


class ModerationConfig(AppConfig):
    name = "board_web.moderation"
    label = "moderation"
    worker_components = (
        "board_web.moderation.removals.make_remover",
        "board_web.moderation.erasing.make_sweeper",
        "board_web.moderation.closing.ReportCloser",
    )
    needs_purge = ("board_web.moderation.erasing.needs_purge",)  # Tells whether a purge (erasing deleted texts from disk) is due.
    after_purge = ("board_web.moderation.erasing.purge_expired",)  # Called during each purge.

    def ready(self) -> None:
        post_save.connect(wake_after_commit, sender="moderation.Removal")
