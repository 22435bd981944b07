"""The Django app of the outbox."""

from django.apps import AppConfig


class OutboxConfig(AppConfig):
    name = "servicekit.outbox"
    label = "servicekit_outbox"
    default_auto_field = "django.db.models.BigAutoField"
    metric_sources = (("outbox", "servicekit.outbox.metrics.samples"),)
    worker_components = (
        "servicekit.outbox.relay.make_relay",
        "servicekit.outbox.relays.make_other_relays",
        "servicekit.upkeep.republishing.watch.make_log_watch",
    )
