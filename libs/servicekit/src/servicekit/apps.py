"""The Django app `servicekit`, which provides `manage.py worker` and the system checks. It has no tables."""

from typing import Any

from django.conf import settings
from django.core.checks import register
from django.core.signals import request_started
from django.db import connections
from django.db.models.signals import pre_migrate

from servicekit import checks, database_checks, name_checks
from servicekit.app_config import ServiceConfig
from servicekit.serving.startup import start_before_request


class ServicekitConfig(ServiceConfig):
    name = "servicekit"

    def ready(self) -> None:
        register(checks.check_hooks, checks.TAG)
        register(database_checks.check_vendors, database_checks.TAG)
        register(database_checks.check_table_names, database_checks.TAG)
        register(name_checks.check_commands, name_checks.TAG)
        register(name_checks.check_settings, name_checks.TAG)
        pre_migrate.connect(_lift_statement_timeout, dispatch_uid="servicekit")
        request_started.connect(start_before_request, dispatch_uid="servicekit")


def _lift_statement_timeout(using: str, **_: Any) -> None:
    """Let migrations run without PostgreSQL's statement timeout, if the setting MIGRATIONS_LIFT_STATEMENT_TIMEOUT is on."""
    if getattr(settings, "MIGRATIONS_LIFT_STATEMENT_TIMEOUT", False) and connections[using].vendor == "postgresql":
        with connections[using].cursor() as cursor:
            cursor.execute("SET statement_timeout = 0")
