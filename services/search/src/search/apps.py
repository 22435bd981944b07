"""The Django app."""

from django.apps import AppConfig


class SearchConfig(AppConfig):
    name = "search"
    worker_components = ("search.consumer.make_consumer",)
    after_purge = ("search.erasing.forget_words",)
