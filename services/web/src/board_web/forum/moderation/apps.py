"""Django app configuration of moderation, with its background jobs and its hooks."""

from datetime import datetime
from typing import TYPE_CHECKING

from django.db.models.signals import post_save
from servicekit.app_config import ServiceConfig
from servicekit.outbox.idling import wake_after_commit

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_remover() -> "Component":
    from board_web.forum.moderation import removals

    return removals.make_remover()


def make_sweeper() -> "Component":
    from board_web.forum.moderation import erasing

    return erasing.make_sweeper()


def make_report_closer() -> "Component":
    from board_web.forum.moderation import closing

    return closing.ReportCloser()


def is_purge_due() -> bool:
    from board_web.forum.moderation import erasing

    return erasing.needs_purge()


def erase_due(began: datetime) -> None:
    from board_web.forum.moderation import erasing

    erasing.erase_due(began)


def delete_erased(began: datetime) -> None:
    from board_web.forum.moderation import erasing

    erasing.delete_erased(began)


class ModerationConfig(ServiceConfig):
    name = "board_web.forum.moderation"
    label = "moderation"
    worker_components = (
        make_remover,
        make_sweeper,
        make_report_closer,
    )
    needs_purge = (is_purge_due,)  # Tells whether a purge (erasing deleted texts from disk) is due.
    before_purge = (erase_due,)
    after_purge = (delete_erased,)

    def ready(self) -> None:
        post_save.connect(wake_after_commit, sender="moderation.Removal")
