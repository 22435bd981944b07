"""`manage.py wait_for_setup`: wait until another process has migrated the database and created the topics.

Kubernetes runs it as an init container. A shell loop around `migrate --check` would load Django for every attempt.
"""

import time
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import Error, connection
from django.db.migrations.executor import MigrationExecutor

from servicekit.config import kafka_config
from servicekit.config.project import bootstrap_servers
from servicekit.runtime.health import has_database

POLL_SECONDS = 2.0
REQUEST_SECONDS = 5.0
TIMEOUT_SECONDS = 600.0


class Command(BaseCommand):
    help = "Wait until all migrations are applied and the given topics exist."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--topic", action="append", default=[], help="a topic to wait for; may be repeated")
        parser.add_argument("--timeout", type=float, default=TIMEOUT_SECONDS, help="seconds (default %(default)s)")

    def handle(self, *args: Any, **options: Any) -> None:
        deadline, reported = time.monotonic() + options["timeout"], ""
        while missing := _missing_migration() or _missing_topic(options["topic"]):
            if time.monotonic() >= deadline:
                raise CommandError(f"gave up after {options['timeout']:g} s of waiting for {missing}")
            if missing != reported:
                self.stdout.write(f"waiting for {missing}")
                reported = missing
            time.sleep(POLL_SECONDS)


def _missing_migration() -> str:
    if not has_database():
        return ""
    try:
        executor = MigrationExecutor(connection)
        plan = executor.migration_plan(executor.loader.graph.leaf_nodes())
    except Error as error:
        connection.close()
        return f"the database: {error}"
    return f"the migration {plan[0][0]}" if plan else ""


def _missing_topic(topics: list[str]) -> str:
    if not topics:
        return ""
    from confluent_kafka import KafkaException, Producer  # noqa: PLC0415 - a web process waits for no topic

    client = Producer({**kafka_config.for_producer(), "bootstrap.servers": bootstrap_servers()})
    try:
        # Asking for a topic by its name could make the broker create it, with the wrong settings.
        found = client.list_topics(timeout=REQUEST_SECONDS).topics
    except KafkaException as error:
        return f"the brokers: {error.args[0].str()}"
    return next((f"the topic {topic}" for topic in topics if topic not in found), "")
