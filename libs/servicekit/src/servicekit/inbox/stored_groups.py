"""Matches the consumer groups that the code declares with those in the database, and renames, copies and deletes the latter.

A new group reads its topics from the beginning. That would repeat every effect if it is really an old group under another name,
or has taken over a handler. So each group's row lists its handlers, and `register` refuses to guess when one group has lost a
handler for a type of event and another has gained one. `manage.py inbox_groups` then says what has happened.
"""

import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from django.db import connections, transaction
from django.db.models import QuerySet

from servicekit.config.project import inbox_group
from servicekit.consuming.positions import StartRefused
from servicekit.db import advisory_locks
from servicekit.db.sqlite_lock import write_lock
from servicekit.inbox.deduplication import HandledEvents
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import FIRST_GROUP_ID, ConsumedPosition, ConsumerGroup, database

HandlerNames = dict[str, list[str]]  # The names of one group's handlers, by the type of event.
Declared = Mapping[str, HandlerNames]  # By the name of the group.


def groups() -> QuerySet[ConsumerGroup]:
    return ConsumerGroup.objects.using(database())


def positions() -> QuerySet[ConsumedPosition]:
    return ConsumedPosition.objects.using(database())


@contextmanager
def changing() -> Iterator[None]:
    """Run a block in a transaction, while no other process changes the groups."""
    with write_lock(database()), transaction.atomic(using=database()):
        if connections[database()].vendor == "sqlite":
            groups().filter(name="").update(name="")  # This changes no row. It only makes SQLite take the write lock.
        advisory_locks.lock(["consumer_group"], using=database())
        # Releases before 2.0 stored no group. Their positions belong to the one that the settings name.
        if positions().filter(group_id=FIRST_GROUP_ID).exists() and not groups().filter(id=FIRST_GROUP_ID).exists():
            groups().create(id=FIRST_GROUP_ID, name=inbox_group(), handlers=None)
        yield


@dataclass(frozen=True)
class Move:
    """The group `former` has lost a handler for a type of event, and the group called `name` has gained one."""

    event_type: str
    former: ConsumerGroup
    name: str
    is_to_new_group: bool


def possible_moves(declared: Declared) -> Iterator[Move]:
    stored = {group.name: group.handlers or {} for group in groups()}
    for former in groups().filter(positions__isnull=False).distinct().order_by("name"):
        for name in sorted(declared.keys() - {former.name}):
            moved_types = _types_with_more(declared[name], stored.get(name, {}))
            if former.handlers is not None:  # Those of releases before 2.0 are unknown, so each may be the one that has moved.
                moved_types &= _types_with_more(former.handlers, declared.get(former.name, {}))
            yield from (Move(event_type, former, name, name not in stored) for event_type in sorted(moved_types))


def refuse_moves(declared: Declared) -> None:
    """Raise StartRefused if a handler may have changed its group."""
    for move in possible_moves(declared):
        raise StartRefused(
            f"the group {move.name} has a new handler for {move.event_type}, which may be one that the group {move.former} had. "
            f"Events could then be repeated or lost. {_remedy(move, declared)} "
            "If the handler is new, run `manage.py inbox_groups --accept`. Then restart the worker"
        )


def register(declared: Declared, *, accepts_moves: bool = False) -> None:
    """Give each declared group a row that lists its handlers. Raises StartRefused if a handler may have changed its group."""
    if dict(groups().filter(name__in=declared).values_list("name", "handlers")) == declared:
        return
    with changing():
        if not accepts_moves:
            refuse_moves(declared)
        for name, handlers in declared.items():
            if not groups().filter(name=name).update(handlers=handlers):
                groups().create(id=_free_id(name), name=name, handlers=handlers)


def _types_with_more(handlers: HandlerNames, others: HandlerNames) -> set[str]:
    return {event_type for event_type, names in handlers.items() if set(names) - set(others.get(event_type, ()))}


def _remedy(move: Move, declared: Declared) -> str:
    if not move.is_to_new_group:
        return "If it has moved, first run the earlier code until neither group has lag, and then treat it as new."
    if move.former.name in declared:
        return f"If it has moved, run `manage.py inbox_groups --copy {move.former} {move.name}`."
    return f"If the group was renamed, run `manage.py inbox_groups --rename {move.former} {move.name}`."


def _free_id(name: str) -> int:
    """The first id is kept for the default group, because a worker of a release before 2.0 writes its rows."""
    if name == inbox_group() and not groups().filter(id=FIRST_GROUP_ID).exists():
        return FIRST_GROUP_ID
    # A random id is not that of a deleted group, whose worker may still run.
    return FIRST_GROUP_ID + 1 + secrets.randbelow(2**30)


def copy(source: ConsumerGroup, name: str, declared: Declared) -> None:
    """Create a group that has handled whatever `source` has. Call it inside `changing`."""
    # The locks keep a running worker from handling further events until its ids are copied too.
    rows = list(positions().filter(group=source).select_for_update().order_by("topic", "partition"))
    target = groups().create(id=_free_id(name), name=name, handlers=declared[name])
    # From now on, `register` refuses a worker with the earlier code, which would call the moved handlers too.
    # The source still lists its other handlers, of which some may have moved to a third group.
    if source.handlers is not None:
        taken = {name for names in declared[target.name].values() for name in names}
        left = {event_type: [name for name in names if name not in taken] for event_type, names in source.handlers.items()}
        groups().filter(id=source.id).update(handlers=left)
    for row in rows:
        row.pk = None  # This makes Django insert a new row.
        row.group_id = target.id
    positions().bulk_create(rows)
    HandledEvents(source.id).copy_to(HandledEvents(target.id))
    # The handlers that have moved have not had the events of the open dead letters either.
    for letter in open_letters().filter(group=source).iterator(chunk_size=1):
        letter.pk = None
        letter.group_id = target.id
        letter.save(using=database())


def delete(group: ConsumerGroup) -> None:
    """Delete a group with its positions and the ids of its events. Call it inside `changing`."""
    HandledEvents(group.id).forget_all()
    group.delete()
