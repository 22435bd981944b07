"""The Django app of the search service. It names the worker's Kafka consumer, and the cleanup that runs after a purge."""

from django.apps import AppConfig


class SearchConfig(AppConfig):
    name = "search"
    worker_components = ("search.consumer.make_consumer",)
    after_purge = ("search.erasing.forget_words",)
