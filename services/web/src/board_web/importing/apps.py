"""Django app configuration of imports."""

from django.apps import AppConfig

from board_web.accounts.signals import address_confirmed


class ImportingConfig(AppConfig):
    name = "board_web.importing"
    worker_components = ("board_web.importing.claims.HandOver",)
    after_purge = ("board_web.importing.erasing.erase_unused",)

    def ready(self) -> None:
        from board_web.accounts import standing  # noqa: PLC0415 - it needs the models
        from board_web.importing import claims  # noqa: PLC0415

        address_confirmed.connect(claims.claim)
        standing.approved.connect(claims.claim_on_approval)
