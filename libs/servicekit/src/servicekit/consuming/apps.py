"""The Django app for services that build a projection (a read model in Valkey) from events. It has no tables."""

from django.apps import AppConfig


class ConsumingConfig(AppConfig):
    name = "servicekit.consuming"
    label = "servicekit_consuming"
    # Factories of the threads that `manage.py worker` runs.
    worker_components = (
        "servicekit.consuming.runner.make_consumer",
        "servicekit.consuming.rebuild.make_renewal",
        "servicekit.consuming.topic_watch.make_topic_watch",
    )
    # `manage.py purge`, which erases deleted texts, calls this to drop the old copies (generations) of the projection.
    after_purge = ("servicekit.upkeep.erasing.projections.clear_generations",)
