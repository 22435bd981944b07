"""`manage.py web --host HOST --port PORT` serves the service's REST API."""

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from servicekit.db.pooled import use_pools
from servicekit.rest import startup
from servicekit.rest.identity import public_key
from servicekit.rest.server import serve_web
from servicekit.runtime import kafka_config, valkey_requirements
from servicekit.runtime.processes import CannotListen, port_number
from servicekit.runtime.project import valkey_url
from servicekit.telemetry.process import observed


class Command(BaseCommand):
    help = "Serve the REST API."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)

    def handle(self, *args: Any, **options: Any) -> None:
        use_pools()  # Database connection pools.
        public_key()  # Fail at startup if the key that verifies tokens is missing.
        if (url := valkey_url()) and (faults := valkey_requirements.wrong_settings(url)):
            raise CommandError("\n".join(faults))
        startup.start()  # Loads the revoked tokens, and calls the SERVER_HOOKS.
        try:
            kafka_config.client_file()  # Fail at startup, and not at the first event, if this file is invalid.
            with observed("server"):  # Serves metrics and sets up tracing.
                serve_web(options["host"], options["port"])
        except (CannotListen, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
