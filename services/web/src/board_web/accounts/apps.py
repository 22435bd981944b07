"""Django app configuration of the accounts. `manage.py purge` and the background worker find their hooks in its attributes."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate, post_save


class AccountsConfig(AppConfig):
    name = "board_web.accounts"
    label = "accounts"
    before_purge = ("board_web.accounts.erasing.wait_for_departures",)  # Runs before deleted data is erased from disk.
    after_restore = ("board_web.accounts.set_up.end_restored_link",)
    worker_components = ("board_web.accounts.expiry.make_sweeper", "board_web.accounts.revoking.make_announcer")

    def ready(self) -> None:
        from board_web.accounts import admission, set_up  # noqa: PLC0415 - it needs the models

        post_migrate.connect(admission.take_variable, sender=self)  # Applies BOARD_SIGN_UP, which sets who may sign up.
        post_save.connect(set_up.end_if_staff, sender=self.get_model("User"))  # Ends the link that creates the first staff.
