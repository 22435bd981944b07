"""The Django app of the transactional outbox: a table of events that a relay sends to Kafka after their transaction commits."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from django.db.backends.signals import connection_created

from servicekit.app_config import ServiceConfig
from servicekit.outbox.durability import make_commits_durable

if TYPE_CHECKING:
    from servicekit.telemetry.metrics import Sample
    from servicekit.worker.processes import Component


def outbox_samples() -> "Iterable[Sample]":
    from servicekit.outbox import metrics

    return metrics.samples()


def make_relay() -> "Component":
    from servicekit.outbox.sending import relay

    return relay.make_relay()


def make_other_relays() -> "Component | None":
    from servicekit.outbox.sending import relays

    return relays.make_other_relays()


def make_log_watch() -> "Component | None":
    from servicekit.upkeep.republishing import watch

    return watch.make_log_watch()


class OutboxConfig(ServiceConfig):
    name = "servicekit.outbox"
    label = "servicekit_outbox"
    verbose_name = "Outbox"
    default_auto_field = "django.db.models.BigAutoField"
    metric_sources = (("outbox", outbox_samples),)  # Functions that yield Prometheus samples.
    worker_components = (  # Factories of the threads that `manage.py worker` runs.
        make_relay,
        make_other_relays,  # For further databases.
        make_log_watch,  # Detects that Kafka and the database disagree.
    )

    def ready(self) -> None:
        connection_created.connect(make_commits_durable)
