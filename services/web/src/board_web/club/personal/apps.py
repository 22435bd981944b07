"""Django app configuration of personal data and mail, with its worker components, maintenance hooks and signal handlers."""

from datetime import datetime
from typing import TYPE_CHECKING

from django.db.models.signals import post_save
from servicekit.app_config import ServiceConfig
from servicekit.outbox.idling import wake_after_commit

from board_web.accounts.signals import applied, approved
from board_web.base.receivers import connect_lazily

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_account_eraser() -> "Component":
    from board_web.club.personal import account_eraser

    return account_eraser.make_account_eraser()


def make_retry_sweeper() -> "Component":
    from board_web.club.personal import retry_sweeper

    return retry_sweeper.make_retry_sweeper()


def make_mail_collector() -> "Component":
    from board_web.forum.mail import mail_collector

    return mail_collector.make_mail_collector()


def make_listener() -> "Component":
    from servicekit.outbox import idling

    return idling.make_listener()


def make_task_runner() -> "Component":
    from servicekit.outbox import task_runner

    return task_runner.make_task_runner()


def erase_exports(began: datetime) -> None:
    from board_web.club.personal import export_files

    export_files.erase(began)


def renew_all() -> None:
    from board_web.club.personal import retry_sweeper

    retry_sweeper.renew_all()


def skip_restored_mail() -> None:
    from board_web.forum.mail import subscriptions

    subscriptions.skip_restored_mail()


class PersonalConfig(ServiceConfig):
    name = "board_web.club.personal"
    label = "personal"
    worker_components = (  # Factories of the jobs that the background worker runs.
        make_account_eraser,
        make_retry_sweeper,
        make_mail_collector,
        make_listener,  # Lets the polling jobs of all apps sleep while there is no work.
        make_task_runner,
    )
    after_purge = (erase_exports,)  # Called when deleted texts are erased from disk.
    after_lost_tasks = (renew_all,)  # Called if the task queue may have lost tasks.
    after_restore = (skip_restored_mail,)  # Called after a backup is restored.

    def ready(self) -> None:
        connect_lazily(applied, "board_web.forum.mail.approval_mail.note_language")
        connect_lazily(approved, "board_web.forum.mail.approval_mail.begin")
        for model in ("accounts.Departure", "personal.MailServer"):
            post_save.connect(wake_after_commit, sender=model)
