"""`manage.py web --host HOST --port PORT` serves the application of the service's `wsgi.py`."""

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from servicekit.db.pooled import use_pools
from servicekit.serving import process_count
from servicekit.serving.forking import ChildFailed, serve_forked
from servicekit.serving.server import bound_sockets, load_server, serve_web
from servicekit.telemetry.process import observed
from servicekit.worker.processes import CannotListen, port_number


class Command(BaseCommand):
    help = "Serve the REST API."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape
    _process_count = 1

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)

    def run_from_argv(self, argv: list[str]) -> None:
        """Only the command line may fork. A caller of `call_command`, such as `all_in_one`, has threads of its own."""
        self._process_count = process_count.read()
        super().run_from_argv(argv)

    def handle(self, *args: Any, **options: Any) -> None:
        use_pools()  # The metrics' thread uses the database too, and starts before the application is loaded.
        try:
            if self._process_count > 1:
                self.serve_in_processes(options["host"], options["port"], self._process_count)
            else:
                with observed("server"):  # Serves metrics and sets up tracing.
                    self.serve(options["host"], options["port"])
        except (CannotListen, ChildFailed, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error

    def serve(self, host: str, port: int) -> None:
        serve_web(host, port)

    def serve_in_processes(self, host: str, port: int, count: int) -> None:
        with bound_sockets(host, port) as sockets:
            serve_forked(load_server, sockets, count)
