"""Dumps and loads a service's database as JSON lines, in the same format for SQLite and PostgreSQL (ADR 0047).

    {"migrations": [["article", "0001_initial"], …], "rows": 2}
    {"table": "board", "columns": ["id", "slug"]}
    [1, "free"]
    [2, "questions"]

Tables are those of the migrations that the dump names, not of today's models: a dump of an earlier release loads as it was
written, and `migrate` brings it up to date. Neither direction holds more than BATCH_ROWS in memory.
"""

import base64
import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any

from django.core.management.color import no_style
from django.db import DEFAULT_DB_ALIAS, connection, connections, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder
from django.db.models import Field, Model, QuerySet

from servicekit.outbox.faults import Fault

BATCH_ROWS = 200
Migration = tuple[str, str]  # The app label and the name of a migration.


class BadDump(Exception):
    """The rows cannot be written or loaded; the message says why."""


@dataclass(frozen=True)
class Header:
    """The first line of a dump: the applied migrations and the total number of rows."""

    migrations: list[Migration]
    rows: int

    @classmethod
    def parse(cls, line: bytes) -> "Header":
        """Parse the first line of a dump. Raises BadDump if it is not a header."""
        try:
            fields = json.loads(line)
            return cls([(str(app), str(name)) for app, name in fields["migrations"]], int(fields["rows"]))
        except (ValueError, KeyError, TypeError) as error:
            raise BadDump("the rows do not begin with the list of their migrations") from error


def dump() -> Iterator[bytes]:
    """Yield the lines. Call it in a read transaction (`snapshots.begin`). Raises BadDump for an empty or a lost database."""
    migrations = sorted(MigrationRecorder(connection).applied_migrations())
    if not migrations:
        raise BadDump("the database is empty: it was never migrated")
    tables = {name: _rows_to_dump(model) for name, model in _tables(migrations).items()}
    # A database counts as lost if Kafka has events that are older than it, as the table `log_standing` records. Refuse to dump
    # it, because nightly backups would eventually replace every backup that still has the lost rows.
    if "log_standing" in tables and tables["log_standing"].filter(fault=Fault.LOST_DATABASE.value).exists():
        raise BadDump("it was lost, so a backup would be incomplete; restore an earlier backup, or republish with --accept-loss")
    yield _line({"migrations": migrations, "rows": sum(rows.count() for rows in tables.values())})
    if not tables:
        # Loading starts only when a second line arrives, so write a placeholder.
        yield _line({"table": None, "columns": []})
    for name, rows in tables.items():
        fields = _fields(rows.model)
        yield _line({"table": name, "columns": list(fields)})
        yield from map(_line, rows.values_list(*(field.attname for field in fields.values())).iterator(BATCH_ROWS))


def _rows_to_dump(model: type[Model]) -> QuerySet[Any]:
    rows = model._base_manager.order_by("pk")
    match model._meta.db_table:
        case "outbox_event":  # an event that Kafka already has is not needed, and may hold a text that was deleted since
            return rows.filter(sent_at__isnull=True)
        case "relay_lease":  # after a restore, the outbox's sender would wait for the lease of a process that never ran there
            return rows.none()
        case "servicekit_inbox_deadletter":  # it may hold a text that was deleted since, and a restore republishes the state
            return rows.none()
    return rows


def _text(value: object) -> str:
    """Encode a value that JSON has no type for, in the form that its field's `to_python` reads."""
    return base64.b64encode(value).decode() if isinstance(value, bytes | memoryview) else str(value)


_encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=_text)


def _line(content: object) -> bytes:
    return _encoder.encode(content).encode() + b"\n"


def known(migrations: list[Migration]) -> list[Migration]:
    """Return these migrations without those that a squashed one replaces. Raises BadDump if one is from a newer release."""
    loader = MigrationLoader(None)
    replaced = {old for squashed in loader.replacements.values() for old in squashed.replaces}
    for app, name in migrations:
        if (app, name) not in loader.graph.nodes and (app, name) not in replaced:
            raise BadDump(f"a newer release has written the data (migration {app}.{name}); install that release or a later one")
    return [migration for migration in migrations if migration in loader.graph.nodes]


def _tables(migrations: list[Migration]) -> dict[str, type[Model]]:
    """The models as they were after these migrations, by their tables."""
    models = MigrationLoader(None).graph.make_state(known(migrations)).apps.get_models(include_auto_created=True)
    return {model._meta.db_table: model for model in models if model._meta.managed and not model._meta.proxy}


def _fields(model: type[Model]) -> "dict[str, Field[Any, Any]]":
    return {str(field.column): field for field in model._meta.local_concrete_fields if not getattr(field, "generated", False)}


def load(header: Header, lines: Iterable[bytes]) -> None:
    """Create the tables in an empty database, and fill them. After a failure the database is unusable.

    Raises BadDump if rows are missing or of a newer release, and DatabaseError if the database rejects them.
    """
    with connection.cursor() as cursor:
        # SQLite's WAL would store every page twice, so it is off until the next connection. PostgreSQL must not time out.
        cursor.execute("PRAGMA journal_mode = MEMORY" if connection.vendor == "sqlite" else "SET statement_timeout = 0")
    _migrate(known(header.migrations))
    tables = _tables(header.migrations)
    with connection.constraint_checks_disabled(), transaction.atomic():
        # Empty the tables, because migrations create rows too (such as the first boards), which the dump already has.
        connection.ops.execute_sql_flush(connection.ops.sql_flush(no_style(), list(tables)))
        count = sum(_insert(tables[table], columns, rows) for table, columns, rows in _batches(iter(lines)))
        if count != header.rows:
            raise BadDump(f"there are {count:,} of {header.rows:,} rows")
        connection.check_constraints()
        with connection.cursor() as cursor:
            for statement in connection.ops.sequence_reset_sql(no_style(), list(tables.values())):
                cursor.execute(statement)


def _migrate(migrations: list[Migration]) -> None:
    """Apply these migrations with an explicit plan. Given targets, the executor would unapply migrations between two of them."""
    executor = MigrationExecutor(connection)
    graph = executor.loader.graph
    order = dict.fromkeys(step for target in migrations for step in graph.forwards_plan(target))
    executor.migrate(None, plan=[(graph.nodes[step], False) for step in order])  # False means forwards


def _batches(lines: Iterator[bytes]) -> Iterator[tuple[str, list[str], list[list[Any]]]]:
    """Yield batches of rows, each with its table and columns."""
    table, columns = "", list[str]()
    while contents := [json.loads(line) for line in islice(lines, BATCH_ROWS)]:
        rows: list[list[Any]] = []
        for content in contents:
            if isinstance(content, list):  # a row; any other line is an object that begins the next table
                rows.append(content)
                continue
            if rows:
                yield table, columns, rows
            table, columns, rows = content["table"], content["columns"], []
        if rows:
            yield table, columns, rows


def _insert(model: type[Model], columns: list[str], rows: list[list[Any]]) -> int:
    """Insert rows with raw SQL, because `bulk_create` would overwrite fields that have `auto_now_add`."""
    database = connections[DEFAULT_DB_ALIAS]
    quote, by_column = database.ops.quote_name, _fields(model)
    fields = [by_column[column] for column in columns]
    values = [
        [field.get_db_prep_save(field.to_python(value), database) for field, value in zip(fields, row, strict=True)]
        for row in rows
    ]
    names, placeholders = ", ".join(map(quote, columns)), ", ".join(["%s"] * len(columns))
    with database.cursor() as cursor:
        cursor.executemany(f"INSERT INTO {quote(model._meta.db_table)} ({names}) VALUES ({placeholders})", values)  # noqa: S608 - quoted names of a model's table and columns
    return len(rows)
