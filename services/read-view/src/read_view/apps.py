"""The Django app of read-view. Its worker also runs a thread that evicts old articles when Valkey is nearly full."""

from django.apps import AppConfig

from read_view import consumers


class ReadViewConfig(AppConfig):
    name = "read_view"
    projection = consumers.PROJECTION  # The worker fills it from Kafka, and the API reads it.
    worker_components = ("read_view.upkeep.eviction.make_evictor",)
