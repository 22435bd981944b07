"""The Django app of `manage.py purge`. It has no tables."""

from django.apps import AppConfig


class ErasingConfig(AppConfig):
    name = "servicekit.erasing"
    label = "servicekit_erasing"
