"""The base class of the `manage.py import_…` commands, which atomically import one JSON object per line of standard input."""

import json
import sys
from collections.abc import Callable, Iterable
from typing import Any, ClassVar

from django.core.management.base import BaseCommand, CommandError
from django.db import IntegrityError
from rest_framework.exceptions import ValidationError


class ImportCommand(BaseCommand):
    """A subclass sets `noun` to what it imports, and `take` to the function that imports the objects and returns their number."""

    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape
    noun: ClassVar[str]
    take: ClassVar[Callable[[Iterable[dict[str, Any]]], int]]

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            count = type(self).take(json.loads(line) for line in sys.stdin if line.strip())
        except (ValueError, ValidationError, IntegrityError) as error:
            raise CommandError(f"nothing was imported: {error}") from error
        self.stdout.write(f"imported {count} {self.noun}")
