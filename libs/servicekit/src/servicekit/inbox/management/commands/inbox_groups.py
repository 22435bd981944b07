"""`manage.py inbox_groups` lists the inbox's consumer groups, and says what has become of one when the code has changed."""

from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError
from django.db.models import ProtectedError

from servicekit.inbox import stored_groups
from servicekit.inbox.earlier_letters import import_or_warn
from servicekit.inbox.handling import check_group_name, declared_handlers
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import ConsumerGroup
from servicekit.inbox.stored_groups import Declared, groups


class Command(BaseCommand):
    help = "List the inbox's consumer groups, or rename, copy or delete one with its positions and the ids of its events."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_mutually_exclusive_group()
        actions.add_argument("--rename", nargs=2, metavar=("OLD", "NEW"), help="a group has got another name")
        actions.add_argument("--copy", nargs=2, metavar=("OLD", "NEW"), help="handlers have moved from OLD to the new group NEW")
        actions.add_argument("--accept", action="store_true", help="all new handlers are really new")
        actions.add_argument("--delete", metavar="NAME", help="forget a group that has no handlers any more")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            declared = declared_handlers()
            if options["copy"] and (warning := import_or_warn()):
                raise CommandError(f"the copy needs all dead letters, but {warning}")
            with stored_groups.changing():
                if options["rename"]:
                    _rename(*options["rename"])
                elif options["copy"]:
                    _copy(*options["copy"], declared=declared)
                elif options["accept"]:
                    _accept(declared)
                elif options["delete"]:
                    _delete(options["delete"], declared)
            self._list(declared)
        except (ImproperlyConfigured, ValueError) as error:
            raise CommandError(str(error)) from error
        except DatabaseError as error:
            raise CommandError(f"the inbox's tables cannot be used; has `manage.py migrate` run? {error}") from error

    def _list(self, declared: Declared) -> None:
        started = set(groups().filter(positions__isnull=False).values_list("name", flat=True))
        for name in sorted({*declared, *groups().values_list("name", flat=True)}):
            handlers = sorted({handler for names in declared.get(name, {}).values() for handler in names})
            state = "" if name in started else " (not started yet)"
            self.stdout.write(f"{name}{state}: {', '.join(handlers) or 'no handlers'}")


def _stored(name: str) -> ConsumerGroup:
    if (group := groups().filter(name=name).first()) is None:
        known = ", ".join(groups().order_by("name").values_list("name", flat=True)) or "none"
        raise CommandError(f"the database has no group {name}; it has {known}")
    return group


def _free(name: str) -> None:
    """Make a name available. A group that has read nothing gives it up."""
    check_group_name(name)
    if stored_groups.positions().filter(group__name=name).exists():
        raise CommandError(f"the group {name} has positions of its own; choose another name")
    for unused in groups().filter(name=name):
        stored_groups.delete(unused)


def _rename(old: str, new: str) -> None:
    group = _stored(old)
    if old != new:
        _free(new)
        groups().filter(id=group.id).update(name=new)


def _copy(old: str, new: str, *, declared: Declared) -> None:
    source = _stored(old)
    if new == old or new not in declared:
        raise CommandError(f'NEW must be another group that has a handler, as in @handles(…, group="{new}")')
    _free(new)
    stored_groups.copy(source, new, declared)


def _accept(declared: Declared) -> None:
    for move in stored_groups.possible_moves(declared):
        # A letter's type is empty if it could not be read.
        if not move.is_to_new_group and open_letters().filter(group=move.former, type__in=("", move.event_type)).exists():
            raise CommandError(
                f"the group {move.former} has dead letters, which a handler that has moved to {move.name} would never get; "
                "replay them with the earlier code, or drop them"
            )
    stored_groups.register(declared, accepts_moves=True)


def _delete(name: str, declared: Declared) -> None:
    group = _stored(name)
    if name in declared:
        raise CommandError(f"the group {name} still has handlers, which would get all events again; remove them first")
    try:
        stored_groups.delete(group)
    except ProtectedError:
        raise CommandError(f"the group {name} has dead letters; replay or drop them with `manage.py dead_letters`") from None
