"""Django app configuration of imports."""

from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

from board_web.accounts.signals import address_confirmed, approved
from board_web.base.receivers import connect_lazily

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_hand_over() -> "Component":
    from board_web.club.importing import claims

    return claims.HandOver()


def erase_unused(began: datetime) -> None:
    from board_web.club.importing import erasing

    erasing.erase_unused(began)


class ImportingConfig(ServiceConfig):
    name = "board_web.club.importing"
    worker_components = (make_hand_over,)
    after_purge = (erase_unused,)

    def ready(self) -> None:
        connect_lazily(address_confirmed, "board_web.club.importing.claims.claim")
        connect_lazily(approved, "board_web.club.importing.claims.claim_on_approval")
