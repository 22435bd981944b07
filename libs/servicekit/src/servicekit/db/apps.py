"""The Django app that overrides `migrate` with one that takes a lock. A project that omits this app keeps Django's command."""

from django.apps import AppConfig


class DatabaseConfig(AppConfig):
    name = "servicekit.db"
    label = "servicekit_db"
