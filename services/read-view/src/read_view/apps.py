"""The Django app of read-view. Its worker also runs a thread that evicts old articles when Valkey is nearly full."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

from read_view import consumers

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_evictor() -> "Component":
    from read_view.upkeep import eviction

    return eviction.make_evictor()


class ReadViewConfig(ServiceConfig):
    name = "read_view"
    projection = consumers.PROJECTION  # The worker fills it from Kafka, and the API reads it.
    worker_components = (make_evictor,)
