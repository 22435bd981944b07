"""The Django app of popular."""

from django.apps import AppConfig


class Config(AppConfig):
    name = "popular"
    worker_components = ("popular.eviction.make_evictor",)
