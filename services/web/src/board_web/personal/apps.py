"""Django app configuration of personal data and mail, with its worker components, maintenance hooks and signal handlers."""

from django.apps import AppConfig
from django.db.models.signals import post_save
from servicekit.outbox.idling import wake_after_commit

from board_web.accounts.signals import applied, approved
from board_web.receivers import connect_lazily


class PersonalConfig(AppConfig):
    name = "board_web.personal"
    label = "personal"
    worker_components = (  # Factories of the jobs that the background worker runs.
        "board_web.personal.account_eraser.make_account_eraser",
        "board_web.personal.retry_sweeper.make_retry_sweeper",
        "board_web.mail.mail_collector.make_mail_collector",
        "servicekit.outbox.idling.make_listener",  # Lets the polling jobs of all apps sleep while there is no work.
        "servicekit.outbox.task_runner.make_task_runner",
    )
    after_purge = ("board_web.personal.export_files.erase",)  # Called when deleted texts are erased from disk.
    after_lost_tasks = ("board_web.personal.retry_sweeper.renew_all",)  # Called if the task queue may have lost tasks.
    after_restore = ("board_web.mail.subscriptions.skip_restored_mail",)  # Called after a backup is restored.

    def ready(self) -> None:
        connect_lazily(applied, "board_web.mail.approval_mail.note_language")
        connect_lazily(approved, "board_web.mail.approval_mail.begin")
        for model in ("accounts.Departure", "personal.MailServer"):
            post_save.connect(wake_after_commit, sender=model)
