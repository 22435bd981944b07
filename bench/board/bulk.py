"""Builds a large message board quickly, by copying all rows of a seeded one with ids and times shifted into the past.

The originals went through the services and their consumers, so the copies in the owners' tables, the search index, the
notifications and read-view's projection agree with each other. Views are not copied, and neither are popular's documents,
although it would keep those of the last 31 days; `pages.popular_memory` measures their size.
The log has no events of the copies until `fill_log`. `./board seed --posts` places its copies in the same way, but leaves the
projections to the consumers (ADR 0158).
"""

import json
import subprocess
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta

import psycopg
from board_cli.sample.copies import older_id, shifts
from board_cli.sample.history import LOW_BITS
from board_cli.services import SERVICES
from redis import Redis
from servicekit.envelope import format_time

from bench.board.postgresql_board import PostgresqlBoard

# As read_view.tasks.TEXTS_MAX, and search.entries.SEQUENCE_BITS. Those modules need their service's settings.
TEXTS_MAX, SEQUENCE_BITS = 10_000, 12
# SQL that moves the value of the column {0} back by `shift` milliseconds.
ID = f"CASE WHEN {{0}} = 0 THEN 0 ELSE {{0}} - (shift << {LOW_BITS}) END"
TIME = "{0} - shift * interval '1 millisecond'"
TIME_TEXT = f"""to_char(({TIME.format("{0}::timestamptz")}) AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')"""
PLACE = f"{{0}} - (shift << {SEQUENCE_BITS})"
KEY = f"""CASE WHEN {{0}} = '' THEN ''
    ELSE split_part({{0}}, ':', 1) || ':' || split_part({{0}}, ':', 2)::bigint - (shift << {LOW_BITS}) END"""
PATH = f"""(SELECT string_agg(lpad(to_hex(('x' || substr({{0}}, n, 16))::bit(64)::bigint - (shift << {LOW_BITS})), 16, '0'),
    '' ORDER BY n) FROM generate_series(1, length({{0}}), 16) n)"""  # noqa: S608 - a constant
# By database and table, the columns that differ in a copy. All timestamps do so too.
TABLES = {
    "article": {"article": {"id": ID}, "article_like": {"article_id": ID}},
    "comment": {"thread": {"article_id": ID}, "comment": {"id": ID, "article_id": ID, "parent_id": ID, "path": PATH}},
    "search": {
        "live_entry": {"article_id": ID, "comment_id": ID, "place": PLACE, "created_at": TIME_TEXT},
        "live_terms": {"number": PLACE},
    },
    "notification": {
        "text": {"key": KEY, "article_id": ID, "parent": KEY},
        "mention": {"text_id": KEY},
        "notification": {"cause": KEY, "text_id": KEY, "article_id": KEY, "mail_priority": "NULL"},
    },
}
CONDITIONS = {"notification": f"{TIME.format('at')} > now() - interval '90 days'"}
COLUMNS = """SELECT column_name, data_type FROM information_schema.columns
    WHERE table_schema = 'public' AND table_name = %s AND is_identity = 'NO' AND is_generated = 'NEVER'"""
INDEXES = """SELECT indexrelid::regclass::text, pg_get_indexdef(indexrelid) FROM pg_index
    WHERE indrelid = %s::regclass AND NOT indisunique"""
# A republish that treats all rows as known to the consumers, which is true of the copies, although the log lacks them.
REPUBLISH = """
from servicekit.upkeep.republishing import bulk, run
bulk.is_redundant = lambda *_: True
run.republish(routine=True, consumed=bulk.Consumed({}, set()))
"""


def multiply(board: PostgresqlBoard, times: int, log: Callable[[str], None]) -> None:
    """Make the board `times` as large. Its consumers must have read the whole log, and nobody may write meanwhile."""
    shifts_ms = shifts(times - 1)
    for database, tables in TABLES.items():
        with board.connect(database) as connection:
            # The role `replica` skips the checks of foreign keys. Compiling these statements would take longer than it saves.
            connection.execute("SET session_replication_role = replica; SET maintenance_work_mem = '256MB'; SET jit = off")
            for table, changes in tables.items():
                log(f"{database}: {_copy_rows(connection, table, changes, shifts_ms):,} rows added to {table}")
            connection.execute("VACUUM ANALYZE")
    with Redis(port=board.layout.port_numbers.valkey_port, decode_responses=True) as client:
        _copy_documents(client, shifts_ms)
        log(f"valkey: {client.dbsize():,} keys")


def fill_log(board: PostgresqlBoard, log: Callable[[str], None]) -> None:
    """Publish the events of all rows to the Kafka log, as an earlier purge would have left them."""
    for name in ("comment", "article"):
        log(f"{name}: writing the events to the log")
        service, layout = SERVICES[name], board.layout
        environment = layout.service_env(service) | {"DATABASE_URL": f"{board.server}/{name}"}
        command = layout.manage("shell", "--no-imports", "--command", REPUBLISH)
        subprocess.run(command, cwd=service.directory, env=environment, check=True)


def _copy_rows(connection: psycopg.Connection, table: str, changes: Mapping[str, str], shifts_ms: Sequence[int]) -> int:
    """Copy a table's rows once for each shift, and return the number added. Rebuilding indexes is faster than updating them."""
    values = {
        f'"{name}"': changes.get(name, TIME if kind.startswith("timestamp") else "{0}").format(f'"{name}"')
        for name, kind in connection.execute(COLUMNS, [table])
    }
    indexes = dict(connection.execute(INDEXES, [table]).fetchall())
    for name in indexes:
        connection.execute(f"DROP INDEX {name}")
    connection.execute(f'CREATE TEMPORARY TABLE original AS TABLE "{table}"')
    insert = f"""INSERT INTO "{table}" ({", ".join(values)}) SELECT {", ".join(values.values())}
        FROM original, (SELECT %s::bigint AS shift) copy WHERE {CONDITIONS.get(table, "TRUE")}"""  # noqa: S608 - fixed names
    # The oldest copy comes first, so that the rows lie on the disk roughly as those of a real board do.
    count = sum(connection.execute(insert, [shift]).rowcount for shift in reversed(shifts_ms))
    connection.execute("DROP TABLE original")
    for definition in indexes.values():
        connection.execute(definition)
    return count


def _copy_documents(client: Redis, shifts_ms: Sequence[int]) -> None:
    """Copy the read-view service's documents and sorted indexes in Valkey once for each shift."""
    prefix = f"read_view:{client.get('read_view:live')}:"
    values = {key: client.get(key) for key in client.keys(f"{prefix}*:article:*")}
    indexes = {key: client.zrange(key, 0, -1, withscores=True) for key in client.keys(f"{prefix}index:*")}
    posts = len(indexes[f"{prefix}index:all"])
    for number, shift in enumerate(shifts_ms, start=1):
        pipe, copies = client.pipeline(transaction=False), {}
        for key, value in values.items():
            part, kind, article_id = key.removeprefix(prefix).split(":")
            if part != "text" or number * posts < TEXTS_MAX:
                new_key = f"{prefix}{part}:{kind}:{older_id(article_id, shift)}"
                copies[new_key] = _older_document(value, shift) if part == "document" else value
        pipe.mset(copies)
        for key, members in indexes.items():
            score_shift = shift if key.endswith(":active") else 0
            pipe.zadd(key, {f"{older_id(member, shift):019d}": score - score_shift for member, score in members})
        pipe.execute()


def _older_document(text: str, shift: int) -> str:
    document = json.loads(text)
    content = document["content"]
    for name in content.keys() & {"created_at", "modified_at"}:
        content[name] = format_time(datetime.fromisoformat(content[name]) - timedelta(milliseconds=shift))
    if "last_comment" in document:
        document["last_comment"]["version"] -= shift
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"), sort_keys=True)
