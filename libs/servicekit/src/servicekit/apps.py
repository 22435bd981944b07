"""The Django app of what all services share. It has no tables."""

from typing import Any

from django.apps import AppConfig
from django.conf import settings
from django.db import connections
from django.db.models.signals import pre_migrate


class ServicekitConfig(AppConfig):
    name = "servicekit"

    def ready(self) -> None:
        pre_migrate.connect(_let_migrations_take_their_time, dispatch_uid="servicekit")


def _let_migrations_take_their_time(using: str, **_: Any) -> None:
    """Only with the setting MIGRATIONS_LIFT_STATEMENT_TIMEOUT: other projects keep the timeout that they have chosen."""
    if getattr(settings, "MIGRATIONS_LIFT_STATEMENT_TIMEOUT", False) and connections[using].vendor == "postgresql":
        with connections[using].cursor() as cursor:
            cursor.execute("SET statement_timeout = 0")
