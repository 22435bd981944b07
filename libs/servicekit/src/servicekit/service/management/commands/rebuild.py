"""`manage.py rebuild` builds this service's projection (read model) again from the whole Kafka log, and swaps it in."""

import json
from argparse import ArgumentParser
from typing import Any

from confluent_kafka import KafkaException
from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.utils.module_loading import import_string

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.rebuild import Rebuild, RebuildFailed
from servicekit.management.progress import ProgressLines
from servicekit.projections.projecting import find_projection
from servicekit.projections.rebuild import rebuild_documents


class Command(BaseCommand):
    help = "Rebuild the projection from the whole log next to the live one, and replace it."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--republished",
            action="store_true",
            help="all services have just republished: the log may end before the live positions; wait for another rebuild",
        )
        parser.add_argument("--json", action="store_true", help="print the progress and then the result as lines of JSON")

    def handle(self, *args: Any, **options: Any) -> None:
        # A service whose projection is not in Valkey names its own rebuild function in REBUILD.
        if settings.REBUILD is None and find_projection() is None:
            raise CommandError(f"{settings.SERVICE} has no projection")
        rebuild: Rebuild = import_string(settings.REBUILD) if settings.REBUILD else rebuild_documents
        progress = ProgressLines(self.stdout, is_wanted=options["json"])
        try:
            rebuilt = rebuild(is_republished=options["republished"], progress=progress)
        except (RebuildFailed, DependencyDown, KafkaException) as error:
            raise CommandError(str(error)) from error
        if options["json"]:
            self.stdout.write(json.dumps(vars(rebuilt)))
            return
        self.stdout.write(f"rebuilt {settings.SERVICE} from {rebuilt.records} records")
        for record in rebuilt.left_out:
            self.stdout.write(f"left out: {record}")
