"""The Django app of read-view."""

from django.apps import AppConfig


class ReadViewConfig(AppConfig):
    name = "read_view"
    worker_components = ("read_view.eviction.make_evictor",)
