"""`manage.py dead_letters` lists the events whose handlers kept failing. `--replay` retries them, `--drop` gives them up."""

from collections.abc import Iterator
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.replaying import NoRecord, StillFails
from servicekit.inbox.handling import make_inbox
from servicekit.inbox.letters import Letter, Letters
from servicekit.runtime.project import bootstrap_servers, inbox_group

ALL = "all"


class Command(BaseCommand):
    help = "List, replay or drop the dead letters of the inbox."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        what = parser.add_mutually_exclusive_group()
        what.add_argument("--show", nargs="+", metavar="ID", help="print the events of these letters, or of `all`")
        what.add_argument("--replay", nargs="+", metavar="ID", help="call the handlers again for these letters, or for `all`")
        what.add_argument("--drop", nargs="+", metavar="ID", help="close these letters, or `all`, without handling them")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            letters = Letters(bootstrap_servers(), inbox_group(), make_inbox())
            if options["replay"]:
                self._replay(letters, options["replay"])
            elif options["drop"]:
                for letter in _chosen(letters, options["drop"]):
                    letters.close(letter)
                    self._print(f"{letter.id}: dropped")
            elif options["show"]:
                for letter in _chosen(letters, options["show"]):
                    value = (letter.message.value() or b"").decode(errors="backslashreplace")
                    self._print(f"{letter.id}: {value if letter.has_value else 'the event was too large for its letter'}")
            else:
                self._list(letters)
        except (DependencyDown, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        except DatabaseError as error:
            raise CommandError(f"the inbox's tables cannot be used; has `manage.py migrate` run? {error}") from error

    def _list(self, letters: Letters) -> None:
        count = 0
        for letter in letters.open():
            count += 1
            key = (letter.message.key() or b"").decode(errors="backslashreplace")
            self._print(f"{letter.id}: {letter.time}, key {key}: {letter.reason}")
        self._print(f"open dead letters: {count}")

    def _replay(self, letters: Letters, ids: list[str]) -> None:
        replayed = failed = 0
        for letter in _chosen(letters, ids):
            try:
                letters.replay(letter)
            except (StillFails, NoRecord) as error:
                failed += 1
                self._print(f"{letter.id}: {error}")
            else:
                replayed += 1
                self._print(f"{letter.id}: replayed")
        self._print(f"replayed dead letters: {replayed}")
        if failed:
            raise CommandError(f"dead letters that failed again and stay open: {failed}")

    def _print(self, line: str) -> None:
        """Events come from other programs, so their control characters are escaped before they reach a terminal."""
        self.stdout.write("".join(character if character.isprintable() else repr(character)[1:-1] for character in line))


def _chosen(letters: Letters, ids: list[str]) -> Iterator[Letter]:
    """Return the open letters with these ids. Raises CommandError, before any is returned, if an id is unknown."""
    if ids == [ALL]:
        return letters.open()
    found = [letter for letter in letters.open() if letter.id in ids]
    if unknown := set(ids) - {letter.id for letter in found}:
        raise CommandError(f"no open dead letter has the id {', '.join(sorted(unknown))}; `manage.py dead_letters` lists them")
    return iter(found)
