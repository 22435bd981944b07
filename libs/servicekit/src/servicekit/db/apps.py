"""The Django app that overrides `migrate` with one that takes a lock. A project that omits this app keeps Django's command."""

from servicekit.app_config import ServiceConfig


class DatabaseConfig(ServiceConfig):
    name = "servicekit.db"
    label = "servicekit_db"
