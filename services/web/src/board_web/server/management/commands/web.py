"""`manage.py web --host HOST --port PORT`: start the background threads, and serve the pages until the process is stopped."""

from typing import Any

from board_rules.reading.lease import lease
from django.apps import apps
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.utils.module_loading import import_string
from servicekit.db.pooled import use_pools
from servicekit.rest import revocations
from servicekit.runtime.processes import CannotListen, port_number
from servicekit.telemetry.process import observed

from board_web.accounts import keys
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
        keys.require()  # Exits if the signing key or the secret key is missing.
        revocations.known.follow()  # Starts a thread that keeps the list of revoked tokens up to date.
        lease.follow()  # Starts a thread that keeps the cached policy of who may read which board up to date.
        # An AppConfig's `beside_pages` lists the functions that start that app's background threads in the web process.
        for path in (path for app in apps.get_app_configs() for path in getattr(app, "beside_pages", ())):
            import_string(path)()
        visits.follow()  # Starts the thread that stores which threads of comments members have read.
        try:
            with observed("server"):  # Metrics and tracing.
                serve(options["host"], options["port"])
        except CannotListen as error:
            raise CommandError(str(error)) from error
        finally:
            visits.write()  # Flushes the visits that are still buffered.
