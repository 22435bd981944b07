"""`manage.py asyncapi` prints an AsyncAPI document of the project's declared event types."""

import json
from importlib import import_module
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.utils.module_loading import autodiscover_modules

from servicekit import asyncapi
from servicekit.config.project import service_name
from servicekit.events.declaring import DECLARED


class Command(BaseCommand):
    help = "Print the declared event types as an AsyncAPI 3.0 document in JSON."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("modules", nargs="*", metavar="MODULE", help="where to find them; by default each app's `events`")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            for module in options["modules"]:
                import_module(module)
            if not options["modules"]:
                autodiscover_modules("events")
        except ImportError as error:
            raise CommandError(f"{error}; name the modules that declare your events: manage.py asyncapi orders.events") from error
        if not DECLARED:
            raise CommandError("no EventType is declared in `events.py` of an installed app; name the modules that declare yours")
        document = asyncapi.document(sorted(DECLARED.values()), title=f"The events of {service_name()}")
        self.stdout.write(json.dumps(document, indent=2))
