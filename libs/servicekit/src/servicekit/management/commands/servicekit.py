"""`manage.py servicekit COMMAND` runs one of servicekit's commands, also if another app has a command of that name."""

from argparse import REMAINDER
from typing import Any

from django.core.management import load_command_class
from django.core.management.base import BaseCommand, CommandParser

from servicekit.name_checks import own_commands


class Command(BaseCommand):
    help = "Run a command of servicekit, even if another app's command hides it."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("command", choices=sorted(own_commands()))
        parser.add_argument("arguments", nargs=REMAINDER, help="the arguments of that command")

    def handle(self, *args: Any, **options: Any) -> None:
        name = options["command"]
        command = load_command_class(own_commands()[name], name)
        command.run_from_argv(["manage.py servicekit", name, *options["arguments"]])
