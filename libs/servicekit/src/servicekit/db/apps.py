"""The Django app whose `migrate` takes a lock. It is a separate app, so that other projects keep their own command."""

from django.apps import AppConfig


class DatabaseConfig(AppConfig):
    name = "servicekit.db"
    label = "servicekit_db"
