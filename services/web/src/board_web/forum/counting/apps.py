"""Django app configuration of view counting, with the worker component that stores the counts."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_view_counter() -> "Component":
    from board_web.forum.counting import writing

    return writing.make_view_counter()


class CountingConfig(ServiceConfig):
    name = "board_web.forum.counting"
    label = "counting"
    worker_components = (make_view_counter,)
