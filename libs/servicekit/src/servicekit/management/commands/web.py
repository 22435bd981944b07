"""`manage.py web --host HOST --port PORT` serves the application of the service's `wsgi.py`."""

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from servicekit.db.pooled import use_pools
from servicekit.rest.server import serve_web
from servicekit.runtime.processes import CannotListen, port_number
from servicekit.telemetry.process import observed


class Command(BaseCommand):
    help = "Serve the REST API."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)

    def handle(self, *args: Any, **options: Any) -> None:
        use_pools()  # The metrics' thread uses the database too, and starts before the application is loaded.
        try:
            with observed("server"):  # Serves metrics and sets up tracing.
                serve_web(options["host"], options["port"])
        except (CannotListen, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
