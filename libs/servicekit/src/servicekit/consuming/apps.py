"""The Django app for services that build a projection (a read model in Valkey) from events. It has no tables."""

from django.apps import AppConfig


class ConsumingConfig(AppConfig):
    name = "servicekit.consuming"
    label = "servicekit_consuming"
    worker_components = (
        "servicekit.consuming.runner.make_consumer",
        "servicekit.consuming.rebuild.make_renewal",
        "servicekit.consuming.topic_watch.make_topic_watch",
    )
    after_purge = ("servicekit.upkeep.erasing.projections.clear_generations",)
