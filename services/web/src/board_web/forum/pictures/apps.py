"""Django app configuration of pictures and attachments. Its hooks remove the files no post uses, and list the others."""

from collections.abc import Iterable
from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def erase_unused(began: datetime) -> None:
    from board_web.forum.pictures import removing

    removing.erase_unused(began)


def list_required_files() -> Iterable[str]:
    from board_web.forum.pictures import inventory

    return inventory.required()


def make_sweeper() -> "Component":
    from board_web.forum.pictures import removing

    return removing.make_sweeper()


class PicturesConfig(ServiceConfig):
    name = "board_web.forum.pictures"
    label = "pictures"
    after_purge = (erase_unused,)  # Runs when deleted content is erased from all files.
    required_files = (list_required_files,)  # A backup checks that it has these files.
    worker_components = (make_sweeper,)  # Periodic jobs of the background worker.
