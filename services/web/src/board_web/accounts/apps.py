"""Django app configuration of the accounts. `manage.py purge` and the background worker find their hooks in its attributes."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate, post_save

from board_web.receivers import connect_lazily


class AccountsConfig(AppConfig):
    name = "board_web.accounts"
    label = "accounts"
    before_purge = ("board_web.accounts.erasing.wait_for_departures",)  # Runs before deleted data is erased from disk.
    after_restore = ("board_web.accounts.set_up.end_restored_link",)
    worker_components = ("board_web.accounts.expiry.make_sweeper", "board_web.accounts.revoking.make_announcer")

    def ready(self) -> None:
        # This applies BOARD_SIGN_UP, which sets who may sign up.
        connect_lazily(post_migrate, "board_web.accounts.admission.take_variable", sender=self)
        # This ends the link that creates the first staff.
        connect_lazily(post_save, "board_web.accounts.set_up.end_if_staff", sender=self.get_model("User"))
