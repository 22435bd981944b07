"""The Django app of the transactional outbox: a table of events that a relay sends to Kafka after their transaction commits."""

from django.apps import AppConfig


class OutboxConfig(AppConfig):
    name = "servicekit.outbox"
    label = "servicekit_outbox"
    default_auto_field = "django.db.models.BigAutoField"
    metric_sources = (("outbox", "servicekit.outbox.metrics.samples"),)  # Functions that yield Prometheus samples.
    worker_components = (  # Factories of the threads that `manage.py worker` runs.
        "servicekit.outbox.relay.make_relay",
        "servicekit.outbox.relays.make_other_relays",  # For further databases.
        "servicekit.upkeep.republishing.watch.make_log_watch",  # Detects that Kafka and the database disagree.
    )
