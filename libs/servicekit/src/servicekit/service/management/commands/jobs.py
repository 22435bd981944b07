"""`manage.py jobs` runs Celery's worker and beat for this service's periodic jobs. With `--now` it enqueues each job once."""

import logging
import os
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from servicekit.telemetry.process import observed, readiness
from servicekit.worker.processes import CannotListen, port_number


class Command(BaseCommand):
    help = "Run the periodic jobs of this service."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--health-host", default="127.0.0.1")
        what = parser.add_mutually_exclusive_group(required=True)
        what.add_argument("--health-port", type=port_number)
        what.add_argument("--now", action="store_true", help="put every job into the queue once, for the worker that runs")

    def handle(self, *args: Any, **options: Any) -> None:
        if not settings.JOBS:
            raise CommandError(f"{settings.SERVICE} has no periodic jobs")
        # Celery is imported only when it is needed.
        from kombu.exceptions import OperationalError  # noqa: PLC0415

        from servicekit.tasks import jobs, queues  # noqa: PLC0415
        from servicekit.telemetry.tasks import observe_tasks  # noqa: PLC0415

        try:
            if options["now"]:
                self.stdout.write(f"in the queue {queues.queue()}: {', '.join(jobs.send_all())}")
                return
            worker = jobs.JobWorker()
            observe_tasks()
            with observed("jobs", readiness=readiness(worker.problems)):  # Serves metrics and sets up tracing.
                status = worker.run(options["health_host"], options["health_port"])
        except (CannotListen, ImproperlyConfigured, OperationalError) as error:
            raise CommandError(str(error)) from error
        # The destructors of Kafka clients wait for brokers, which may be gone. Nothing is left to be done.
        logging.shutdown()
        os._exit(status)
