"""Django app configuration of the accounts. `manage.py purge` and the background worker find their hooks in its attributes."""

from datetime import datetime
from typing import TYPE_CHECKING

from django.db.models.signals import post_migrate, post_save
from servicekit.app_config import ServiceConfig

from board_web.base.receivers import connect_lazily

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def wait_for_departures(began: datetime) -> None:
    from board_web.accounts import erasing

    erasing.wait_for_departures(began)


def end_restored_link() -> None:
    from board_web.accounts import set_up

    set_up.end_restored_link()


def make_sweeper() -> "Component":
    from board_web.accounts import expiry

    return expiry.make_sweeper()


def make_announcer() -> "Component":
    from board_web.accounts import revoking

    return revoking.make_announcer()


class AccountsConfig(ServiceConfig):
    name = "board_web.accounts"
    label = "accounts"
    before_purge = (wait_for_departures,)  # Runs before deleted data is erased from disk.
    after_restore = (end_restored_link,)
    worker_components = (make_sweeper, make_announcer)

    def ready(self) -> None:
        # This applies the variables that say who may sign up.
        connect_lazily(post_migrate, "board_web.accounts.admission.take_variable", sender=self)
        # This ends the link that creates the first staff.
        connect_lazily(post_save, "board_web.accounts.set_up.end_if_staff", sender=self.get_model("User"))
