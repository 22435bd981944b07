"""The Django app of read-view. Its worker also runs a thread that evicts old articles when Valkey is nearly full."""

from django.apps import AppConfig


class ReadViewConfig(AppConfig):
    name = "read_view"
    worker_components = ("read_view.eviction.make_evictor",)
