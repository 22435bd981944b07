"""Django app configuration of imports."""

from django.apps import AppConfig

from board_web.accounts.signals import address_confirmed


class ImportingConfig(AppConfig):
    name = "board_web.importing"
    worker_components = ("board_web.importing.claims.HandOver",)

    def ready(self) -> None:
        from board_web.importing.claims import claim  # noqa: PLC0415 - it needs the models

        address_confirmed.connect(claim)
