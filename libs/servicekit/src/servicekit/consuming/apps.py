"""The Django app for services that build a projection (a read model in Valkey) from events. It has no tables."""

from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.runtime.processes import Component


def make_consumer() -> "Component":
    from servicekit.consuming import runner

    return runner.make_consumer()


def make_renewal() -> "Component":
    from servicekit.consuming import rebuild

    return rebuild.make_renewal()


def make_topic_watch() -> "Component":
    from servicekit.consuming import topic_watch

    return topic_watch.make_topic_watch()


def clear_generations(began: datetime) -> None:
    from servicekit.upkeep.erasing import projections

    projections.clear_generations(began)


class ConsumingConfig(ServiceConfig):
    name = "servicekit.consuming"
    label = "servicekit_consuming"
    # Factories of the threads that `manage.py worker` runs.
    worker_components = (
        make_consumer,
        make_renewal,
        make_topic_watch,
    )
    # `manage.py purge`, which erases deleted texts, calls this to drop the old copies (generations) of the projection.
    after_purge = (clear_generations,)
