"""`manage.py check_valkey` checks that the server at VALKEY_URL has the settings and commands that the services need."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError
from redis import RedisError

from servicekit.config.project import valkey_url
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_requirements import examine

TIMEOUT_SECONDS = 10.0


class Command(BaseCommand):
    help = "Check the settings of Valkey and the commands that it allows."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        if not (url := valkey_url()):
            raise CommandError("the setting VALKEY_URL is missing")
        try:
            with client_for(url, TIMEOUT_SECONDS) as client:
                faults, warnings = examine(client)
        except RedisError as error:
            raise CommandError(f"Valkey cannot be reached; check VALKEY_URL and its password: {error}") from error
        for warning in warnings:
            self.stdout.write(f"warning: {warning}")
        if faults:
            raise CommandError("\n".join(faults))
        self.stdout.write("Valkey has what the board needs")
