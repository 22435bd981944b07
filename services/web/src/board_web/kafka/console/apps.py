"""Django app configuration of the console, the pages that show the Kafka cluster."""

from datetime import datetime
from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from prometheus_client import Metric
    from servicekit.worker.processes import Component

    from board_web.kafka.console.sampler import Sampler

_samplers: "list[Sampler]" = []  # A worker has one. Other processes have none, and so report no metrics of groups.


def make_sampler() -> "Component":
    from board_web.kafka.console import sampler

    _samplers.append(sampler.make_sampler())
    return _samplers[-1]


def group_metrics() -> "list[Metric]":
    return _samplers[-1].metrics() if _samplers else []


def forget_decisions(began: datetime) -> None:
    from board_web.kafka.console import erasing

    erasing.forget_decisions(began)


def follow_cache_status() -> None:
    from board_web.kafka.console import cache_status

    cache_status.follow()


class ConsoleConfig(ServiceConfig):
    name = "board_web.kafka.console"
    label = "console"
    worker_components = (make_sampler,)  # Run by the background worker: polls the cluster.
    beside_pages = (follow_cache_status,)  # Run by each process of web.
    metric_sources = (("groups", group_metrics),)  # Called at each Prometheus scrape.
    after_purge = (forget_decisions,)  # Run by `manage.py purge`, which erases deleted data.
