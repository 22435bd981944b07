"""The Django app of the popular service. Its worker also runs a thread that evicts old articles when Valkey is nearly full."""

from django.apps import AppConfig


class Config(AppConfig):
    name = "popular"
    worker_components = ("popular.eviction.make_evictor",)
