"""`manage.py all_in_one` runs the commands `web`, `worker` and `jobs` in one process, which takes less memory.

Each part keeps its own port for health checks and for metrics. The server has the main thread and handles the signals. If another
part ends, the whole process ends with status 1, so that its supervisor restarts it.
"""

import logging
import os
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from servicekit import checks
from servicekit.consuming import app_check
from servicekit.consuming.metrics import ConsumerLag
from servicekit.db.pooled import use_pools
from servicekit.telemetry.process import observed, readiness
from servicekit.worker.processes import CannotListen, make_worker, port_number

log = logging.getLogger(__name__)
# SQLite keeps up to 2,000 kB of pages for each connection, and each thread has one. The operating system caches them too.
SQLITE_CACHE_KB = 256


def _shrink_page_cache(connection: BaseDatabaseWrapper, **_: Any) -> None:
    if connection.vendor == "sqlite":
        connection.connection.execute(f"PRAGMA cache_size=-{SQLITE_CACHE_KB}")


class Command(BaseCommand):
    help = "Serve the REST API, and run the worker and the periodic jobs in the same process."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--host", default="127.0.0.1")
        parser.add_argument("--port", type=port_number, required=True)
        for part in ("worker", "jobs"):
            parser.add_argument(f"--{part}-port", type=port_number, default=0, help=f"serve /readyz of the {part} here")
            parser.add_argument(f"--{part}-metrics", default="off", metavar="[HOST]:PORT", help=f"metrics of the {part}")

    def handle(self, *args: Any, **options: Any) -> None:
        self.check(tags=[app_check.TAG])
        if settings.DEBUG:
            self.check(tags=[checks.TAG])
        use_pools()
        connection_created.connect(_shrink_page_cache)
        self._is_stopping = self._has_failed = False
        try:
            with ExitStack() as parts:
                self._run(parts, options)
        except (CannotListen, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        # An ordinary exit would wait for Kafka's clients and for thread pools, which hang if the brokers are gone.
        logging.shutdown()
        sys.stdout.flush()
        os._exit(1 if self._has_failed else 0)

    def _run(self, parts: ExitStack, options: dict[str, Any]) -> None:
        """Start the background parts, which `parts` stops later, and serve until SIGTERM or SIGINT."""
        try:
            self._start_worker(parts, options)
            if settings.JOBS:
                self._start_jobs(parts, options)
            call_command("web", host=options["host"], port=options["port"])
        except SystemExit as ending:  # A server may end this way after the signal.
            if ending.code:
                raise
        finally:
            self._is_stopping = True

    def _start_worker(self, parts: ExitStack, options: dict[str, Any]) -> None:
        worker = make_worker()
        lag = ConsumerLag(worker.subscriptions())
        parts.enter_context(observed("worker", options["worker_metrics"], readiness=readiness(worker.problems), lag=lag))
        parts.enter_context(worker.running(options["host"], options["worker_port"]))
        self._end_with("worker", worker.wait)

    def _start_jobs(self, parts: ExitStack, options: dict[str, Any]) -> None:
        from servicekit.tasks.jobs import JobWorker  # noqa: PLC0415 - Celery is imported only when it is needed
        from servicekit.telemetry.tasks import observe_tasks  # noqa: PLC0415

        jobs = JobWorker()
        observe_tasks()
        parts.enter_context(observed("jobs", options["jobs_metrics"], readiness=readiness(jobs.problems)))
        parts.enter_context(jobs.running(options["host"], options["jobs_port"]))
        self._end_with("jobs", jobs.wait)

    def _end_with(self, name: str, wait: Callable[[], None]) -> None:
        """Stop the server gracefully if `wait` returns while the process is not stopping anyway."""

        def watch() -> None:
            wait()
            if not self._is_stopping:
                log.error("the process ends, because its part %r has ended", name)
                self._has_failed = True
                os.kill(os.getpid(), signal.SIGTERM)

        threading.Thread(target=watch, name=f"{name} watch", daemon=True).start()
