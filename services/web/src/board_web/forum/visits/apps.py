"""Django app configuration of visits: the record of which threads a member has read."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_viewer_repair() -> "Component":
    from board_web.forum.visits import lost_viewers

    return lost_viewers.Repair()


class VisitsConfig(ServiceConfig):
    name = "board_web.forum.visits"
    label = "visits"
    worker_components = (make_viewer_repair,)
