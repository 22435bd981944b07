"""`manage.py dead_letters` lists the events whose handlers kept failing. `--replay` retries them, `--drop` gives them up."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError
from django.db.models import QuerySet

from servicekit.config.project import console_has_dead_letters
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.replaying import NoRecord, StillFails
from servicekit.envelope import format_time
from servicekit.inbox import letters
from servicekit.inbox.earlier_letters import import_or_warn
from servicekit.inbox.handling import declared_groups
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import ConsumerGroup, DeadLetter, database

ALL = "all"


class Command(BaseCommand):
    help = "List, replay or drop the dead letters of the inbox."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        what = parser.add_mutually_exclusive_group()
        what.add_argument("--show", nargs="+", metavar="ID", help="print the events and tracebacks of these letters, or of `all`")
        what.add_argument("--replay", nargs="+", metavar="ID", help="call the handlers again for these letters, or for `all`")
        what.add_argument("--drop", nargs="+", metavar="ID", help="close these letters, or `all`, without handling them")
        parser.add_argument("--group", metavar="NAME", help="only the letters of this consumer group; by default all")

    def handle(self, *args: Any, **options: Any) -> None:
        if console_has_dead_letters():  # The table does not know which letters staff have dropped there.
            raise CommandError("this is a service of the board; list, retry and drop its dead letters in the board's console")
        try:
            if warning := import_or_warn():
                self.stderr.write(warning)
            rows = _of_group(options["group"])
            if options["replay"]:
                self._replay(_chosen(rows, options["replay"]))
            elif options["drop"]:
                for letter in _chosen(rows, options["drop"]):
                    letters.close(letter)
                    self._print(f"{self._name(letter)}: dropped")
            elif options["show"]:
                for letter in _chosen(rows, options["show"]):
                    self._show(letter)
            else:
                self._list(rows)
        except (DependencyDown, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        except DatabaseError as error:
            raise CommandError(f"the inbox's tables cannot be used; has `manage.py migrate` run? {error}") from error

    def _list(self, rows: QuerySet[DeadLetter]) -> None:
        count = 0
        for letter in rows.defer("value", "headers", "traceback").iterator(chunk_size=100):
            count += 1
            failed_at = format_time(letter.failed_at.astimezone(UTC))
            self._print(f"{self._name(letter)}: {failed_at}, key {_text(letter.key)}: {letter.reason}")
        self._print(f"open dead letters: {count}")

    def _show(self, letter: DeadLetter) -> None:
        value = _text(letter.value) if letter.is_whole else "the event was too large for its letter"
        self._print(f"{self._name(letter)}: {value}")
        for line in letter.traceback.splitlines():
            self._print(f"    {line}")

    def _replay(self, chosen: Iterator[DeadLetter]) -> None:
        replayed = failed = 0
        for letter in chosen:
            try:
                letters.replay(letter)
            except (StillFails, NoRecord) as error:
                failed += 1
                self._print(f"{self._name(letter)}: {error}")
            else:
                replayed += 1
                self._print(f"{self._name(letter)}: replayed")
        self._print(f"replayed dead letters: {replayed}")
        if failed:
            raise CommandError(f"dead letters that failed again and stay open: {failed}")

    def _name(self, letter: DeadLetter) -> str:
        """Return the letter's id, with its group unless that is the project's only one."""
        return letter.place if declared_groups() == [letter.group.name] else f"{letter.place} of {letter.group.name}"

    def _print(self, line: str) -> None:
        """Events come from other programs, so their control characters are escaped before they reach a terminal."""
        self.stdout.write("".join(character if character.isprintable() else repr(character)[1:-1] for character in line))


def _text(column: bytes | memoryview | None) -> str:
    return bytes(column or b"").decode(errors="backslashreplace")


def _of_group(group: str | None) -> QuerySet[DeadLetter]:
    rows = open_letters().select_related("group")
    if group is None:
        return rows
    groups = {*declared_groups(), *ConsumerGroup.objects.using(database()).values_list("name", flat=True)}
    if group not in groups:
        raise CommandError(f"there is no group {group}; the groups are {', '.join(sorted(groups))}")
    return rows.filter(group__name=group)


def _chosen(rows: QuerySet[DeadLetter], ids: list[str]) -> Iterator[DeadLetter]:
    """Yield the letters with these ids. Raises CommandError, before any is yielded, if an id is unknown or ambiguous."""
    keys: list[int] = []
    groups_by_id: dict[str, set[str]] = defaultdict(set)
    for letter in rows.only("topic", "partition", "offset", "group__name").iterator():
        if ids == [ALL] or letter.place in ids:
            keys.append(letter.id)
            groups_by_id[letter.place].add(letter.group.name)
    if ids != [ALL]:
        if unknown := set(ids) - groups_by_id.keys():
            raise CommandError(
                f"no open dead letter has the id {', '.join(sorted(unknown))}; `manage.py dead_letters` lists them"
            )
        for place, groups in groups_by_id.items():
            if len(groups) > 1:
                raise CommandError(f"{' and '.join(sorted(groups))} each have a dead letter {place}; choose one with --group")
    for key in keys:  # One at a time, because a record may be large.
        yield from rows.filter(id=key)
