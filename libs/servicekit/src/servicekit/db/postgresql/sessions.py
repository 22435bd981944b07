"""Opens PostgreSQL connections with the timeouts in libpq's `options`, even if a pooler (PgBouncer) refuses or drops `options`.

Behind such a pooler they are set after connecting. That is safe only if the session is the client's own, so transaction and
statement pooling are refused first. Migrations, backups and the erasure of deleted data need a session of their own as well.
"""

import re
import selectors
import time
from contextlib import closing, suppress
from typing import Any, Self

import psycopg

# `servicekit.runtime.environment.database`, which builds the setting DATABASES, puts these into `options`.
_TIMEOUTS = ("lock_timeout", "statement_timeout", "idle_in_transaction_session_timeout")
_REFUSAL = "unsupported startup parameter"  # PgBouncer's words for a startup parameter that it does not track.
SHARED_SESSIONS = (
    "the pooler in DATABASE_URL shares sessions between clients, which would lose the timeouts and locks of this service; "
    "set pool_mode = session for this database in PgBouncer, or connect to PostgreSQL directly"
)
PROBE_ROUNDS = 3
# The timeout of the probe's second connection, which under session pooling gets no answer while the pool is full.
PROBE_SECONDS = 0.25
_BACKEND = b"SELECT pg_backend_pid()"
_HAS_OPTIONS = "SELECT 1 FROM pg_settings WHERE name = 'lock_timeout' AND source = 'client'"
# One setting in `options`: `-c name=value` or `--name=value`. In the value, a backslash escapes the next character.
_SETTING = re.compile(r"\s*(?:-c\s*|--)([\w.-]+)=((?:\\.|[^\s\\])*)\s*")
# The (host, port) of servers that have refused `options`. They get none again, since each refusal is a warning in their log.
_refusing: set[tuple[object, object]] = set()


class SessionConnection(psycopg.Connection[Any]):
    """A connection that has the timeouts of `environment.database`. Without them in `options` it is an ordinary one."""

    @classmethod
    def connect(cls, conninfo: str = "", **parameters: Any) -> Self:
        """Connect, without `options` if they are refused. Raises OperationalError on failure, or if the session is shared."""
        options = parameters.get("options") or ""
        server = (parameters.get("host"), parameters.get("port"))
        if not all(name in options for name in _TIMEOUTS):
            return super().connect(conninfo, **parameters)
        is_autocommit = parameters.get("autocommit", False)
        parameters["autocommit"] = True  # Until the checks are done, so that they open no transaction.
        try:
            if server in _refusing:
                parameters["options"] = ""
            connection = super().connect(conninfo, **parameters)
        except psycopg.OperationalError as error:
            if _REFUSAL not in str(error):
                raise
            _refusing.add(server)
            parameters["options"] = ""
            connection = super().connect(conninfo, **parameters)
        try:
            if not connection.execute(_HAS_OPTIONS).fetchone():  # The settings have not reached the server.
                with closing(super().connect(conninfo, **parameters)) as other:
                    if _shares_sessions(connection, other):
                        raise psycopg.OperationalError(SHARED_SESSIONS)
                _apply(connection, options)
            connection.autocommit = is_autocommit
        except BaseException:
            connection.close()
            raise
        return connection


def _shares_sessions(connection: psycopg.Connection[Any], other: psycopg.Connection[Any]) -> bool:
    """Return whether a pooler hands its server connections from one client to another. It does not tell clients its mode.

    With session pooling each client stays with a server process of its own. Otherwise `other` is given the process that
    `connection` has just used, or, if the pooler rotates them, `connection` changes its process.
    """
    own_pids, other_pids = {_backend_pid(connection)}, set()
    for _ in range(PROBE_ROUNDS):
        other.pgconn.send_query(_BACKEND)  # Does not wait for the result.
        # If `connection` overtook that query, each of the two could be given the same process in every round.
        is_readable(other.pgconn.socket, PROBE_SECONDS)
        # A sharing pooler answers `other` before it finishes these two queries, so the probe does not depend on timing.
        own_pids |= {_backend_pid(connection), _backend_pid(connection)}
        if (pid := _pending_result(other)) is None:
            break
        other_pids.add(pid)
    return len(own_pids) > 1 or len(other_pids) > 1 or own_pids == other_pids


def _backend_pid(connection: psycopg.Connection[Any]) -> int:
    return int(connection.execute(_BACKEND).fetchall()[0][0])


def is_readable(descriptor: int, timeout_seconds: float) -> bool:
    # Windows has no poll, and elsewhere select cannot take a descriptor above 1023.
    with getattr(selectors, "PollSelector", selectors.SelectSelector)() as selector:
        selector.register(descriptor, selectors.EVENT_READ)
        return bool(selector.select(timeout_seconds))


def _pending_result(connection: psycopg.Connection[Any]) -> int | None:
    """Return the number that the pending query selects, or None if it fails or takes longer than PROBE_SECONDS."""
    libpq = connection.pgconn
    deadline = time.monotonic() + PROBE_SECONDS
    value = None
    with suppress(psycopg.OperationalError):
        while not libpq.is_busy() or is_readable(libpq.socket, deadline - time.monotonic()):
            if libpq.is_busy():
                libpq.consume_input()
            elif (result := libpq.get_result()) is None:  # libpq ends each query's results with None.
                return int(value) if value else None
            elif result.ntuples:
                value = result.get_value(0, 0)
    return None


def _apply(connection: psycopg.Connection[Any], options: str) -> None:
    """Apply the settings in `options` to the session. Raises OperationalError if it has anything else."""
    if rest := _SETTING.sub("", options):
        raise psycopg.OperationalError(f"behind a pooler, `options` in DATABASE_URL may only have -c name=value, not {rest!r}")
    for name, value in _SETTING.findall(options):
        connection.execute("SELECT set_config(%s, %s, false)", [name.replace("-", "_"), re.sub(r"\\(.)", r"\1", value)])
