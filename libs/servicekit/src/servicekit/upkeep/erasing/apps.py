"""The Django app of `manage.py purge`. It has no tables."""

from django.apps import AppConfig


class ErasingConfig(AppConfig):
    name = "servicekit.upkeep.erasing"
    label = "servicekit_erasing"
