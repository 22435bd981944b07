"""Django app configuration of imports."""

from django.apps import AppConfig

from board_web.accounts.signals import address_confirmed, approved
from board_web.receivers import connect_lazily


class ImportingConfig(AppConfig):
    name = "board_web.importing"
    worker_components = ("board_web.importing.claims.HandOver",)
    after_purge = ("board_web.importing.erasing.erase_unused",)

    def ready(self) -> None:
        connect_lazily(address_confirmed, "board_web.importing.claims.claim")
        connect_lazily(approved, "board_web.importing.claims.claim_on_approval")
