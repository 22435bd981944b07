"""`manage.py web --host HOST --port PORT`: start the background threads, and serve the pages until the process is stopped."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from servicekit.db.pooled import use_pools
from servicekit.runtime.processes import CannotListen, port_number
from servicekit.telemetry.process import observed

from board_web.server.process import serve
from board_web.visits.recording import visits


class Command(BaseCommand):
    help = "Serve the pages and the REST API of accounts."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)

    def handle(self, *args: Any, **options: Any) -> None:
        use_pools()  # Database connection pools.
        try:
            with observed("server"):  # Metrics and tracing.
                serve(options["host"], options["port"])
        except CannotListen as error:
            raise CommandError(str(error)) from error
        finally:
            visits.write()  # Flushes the visits that are still buffered.
