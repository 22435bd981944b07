"""Django app configuration of the console, the pages that show the Kafka cluster."""

from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.runtime.processes import Component


def make_sampler() -> "Component":
    from board_web.console import sampler

    return sampler.make_sampler()


def forget_decisions(began: datetime) -> None:
    from board_web.console import erasing

    erasing.forget_decisions(began)


class ConsoleConfig(ServiceConfig):
    name = "board_web.console"
    label = "console"
    worker_components = (make_sampler,)  # Run by the background worker: polls the cluster.
    after_purge = (forget_decisions,)  # Run by `manage.py purge`, which erases deleted data.
