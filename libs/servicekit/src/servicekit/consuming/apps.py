"""The Django app of projections. Its tables are keys in Valkey."""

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
