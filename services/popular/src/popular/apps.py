"""The Django app of the popular service. Its worker also runs a thread that evicts old articles when Valkey is nearly full."""

from django.apps import AppConfig

from popular import consumers


class Config(AppConfig):
    name = "popular"
    projection = consumers.PROJECTION  # The worker fills it from Kafka, and the API reads it.
    worker_components = ("popular.upkeep.eviction.make_evictor",)
