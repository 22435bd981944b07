"""The Django app of the search service. The worker process and `manage.py purge` find their hooks in its attributes."""

from django.apps import AppConfig


class SearchConfig(AppConfig):
    name = "search"
    worker_components = ("search.consumer.make_consumer",)  # Factories of what the background worker runs.
    after_purge = ("search.erasing.forget_words",)  # Runs after a purge, which erases deleted texts from disk.
