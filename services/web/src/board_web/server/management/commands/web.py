"""`manage.py web --host HOST --port PORT`: serve the application of `board_web.asgi` until the process is stopped."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.db.pooled import use_pools
from servicekit.telemetry.process import observed
from servicekit.worker.processes import CannotListen, port_number

from board_web.server.process import serve


class Command(BaseCommand):
    help = "Serve the pages and the REST API of accounts."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)

    def handle(self, *args: Any, **options: Any) -> None:
        use_pools()  # The metrics' thread uses the database too, and starts before the application is loaded.
        try:
            with observed("server"):  # Metrics and tracing.
                serve(options["host"], options["port"])
        except CannotListen as error:
            raise CommandError(str(error)) from error
