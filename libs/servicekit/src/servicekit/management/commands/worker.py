"""`manage.py worker` runs the service's background components, such as the outbox relay and the Kafka consumers."""

import logging
import os
import sys
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

from servicekit import checks, database_checks, name_checks
from servicekit.consuming import app_check
from servicekit.consuming.metrics import ConsumerLag
from servicekit.db.pooled import use_pools
from servicekit.telemetry.process import observed, readiness
from servicekit.worker.processes import CannotListen, make_worker, port_number


class Command(BaseCommand):
    help = "Run the relay and the consumers of this service."
    requires_system_checks = [database_checks.TAG, name_checks.TAG]  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--group", action="append", default=[], help="run only this consumer group; may be repeated")
        parser.add_argument("--health-host", default="127.0.0.1")
        parser.add_argument("--health-port", type=port_number, help="serve /livez and /readyz here")

    def handle(self, *args: Any, **options: Any) -> None:
        # With Django's default logging settings, the worker would log nothing. A thread's name tells its consumer group.
        logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s [%(threadName)s]")
        guard_against_crash_at_exit()  # Another project's manage.py has not called it.
        self.check(tags=[app_check.TAG])
        if settings.DEBUG:
            self.check(tags=[checks.TAG])
        use_pools()
        try:
            worker = make_worker(options["group"])  # It has a thread for each entry in the apps' `worker_components`.
            with observed("worker", readiness=readiness(worker.problems), lag=ConsumerLag(worker.subscriptions())):
                status = worker.run(options["health_host"], options["health_port"])
        except (CannotListen, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        if worker.has_abandoned():  # A component has not stopped in time.
            # An ordinary exit waits for all thread pools, and an async handler that hangs runs in one.
            logging.shutdown()
            sys.stdout.flush()
            os._exit(status)
        sys.exit(status)
