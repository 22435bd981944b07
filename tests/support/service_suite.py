"""Shared fixtures of the services' test suites: Django settings, production-like databases, and services as real processes.

Django's own test databases are not used: its SQLite would be in memory, its transactions would never commit, and the code
under test commits in threads and processes of its own. Every test that asks for `database` runs on SQLite (a file, with the
settings of production) and again on PostgreSQL, and finds only the rows that migrations make. A suite's conftest.py calls
`prepare` and imports the fixtures.
"""

import atexit
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from peers.postgresql import PostgresMissing, postgresql
from servicekit.runtime.valkey_names import REVOKED_TOKENS
from tinykraft.testing.ports import free_ports
from waiting import wait_until

if TYPE_CHECKING:
    from django.test import Client

ROOT = Path(__file__).resolve().parents[2]
HOST = "127.0.0.1"
# Nothing listens at this address. A test that sets up no broker or Valkey runs without them.
NOBODY = f"{HOST}:1"
STOP_TIMEOUT_SECONDS = 30.0
SQLITE_VARIABLES_MAX = 32_766  # SQLite's own limit. Debian and Ubuntu raise it, but uv's Python does not.


def prepare(settings_module: str) -> None:
    """Set up Django for a suite. The database URL is a dummy until a test uses the `database` fixture."""
    import django
    from django.db.backends.signals import connection_created

    if os.environ.get("BOARD_RUN"):  # `./board run SERVICE pytest` has passed the addresses and files of a running board.
        from isolation import isolated_environment

        isolated = isolated_environment()
        os.environ.clear()
        os.environ.update(isolated)
    os.environ |= {
        "DJANGO_SETTINGS_MODULE": settings_module,
        "DATABASE_URL": "sqlite:////nonexistent/database",
        "VALKEY_URL": f"redis://{NOBODY}/0",
        "KAFKA_BOOTSTRAP_SERVERS": NOBODY,
        "ARTICLE_URL": f"http://{NOBODY}",
        "COMMENT_URL": f"http://{NOBODY}",
        "READ_VIEW_URL": f"http://{NOBODY}",
        # The fixture `private_reading.reading` turns them on.
        "READING_CHECKS": "off",
        **key_files(),
    }
    connection_created.connect(_limit_variables)
    django.setup()


def _limit_variables(connection: Any, **signal: Any) -> None:
    if connection.vendor == "sqlite":
        connection.connection.setlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, SQLITE_VARIABLES_MAX)


@cache
def private_key() -> Ed25519PrivateKey:
    """Signs the tokens of this run; services and their processes verify them with the key in TOKEN_PUBLIC_KEY_FILE."""
    return Ed25519PrivateKey.generate()


def key_files() -> dict[str, str]:
    """The pair as files, until this process ends: variable -> path."""
    directory = Path(tempfile.mkdtemp(prefix="board-keys-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    private, public = directory / "private.pem", directory / "public.pem"
    private.write_bytes(private_key().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    public.write_bytes(private_key().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    return {"TOKEN_PRIVATE_KEY_FILE": str(private), "TOKEN_PUBLIC_KEY_FILE": str(public)}


def token(user_id: int, *, staff: bool = False) -> str:
    """A token that every service accepts for an hour."""
    from servicekit.rest.identity import Caller, sign

    return sign(Caller(user_id, f"user {user_id}", staff), private_key(), timedelta(hours=1))


def bearer(user_id: int, *, staff: bool = False) -> dict[str, str]:
    """The headers of a request by this user."""
    return {"Authorization": f"Bearer {token(user_id, staff=staff)}"}


def client_of(user_id: int, *, staff: bool = False) -> "Client":
    """Django's test client, with every request by this user; a 500 is a response."""
    from django.test import Client

    return Client(raise_request_exception=False, headers=bearer(user_id, staff=staff))


@dataclass(frozen=True)
class Database:
    """The database that a test runs on."""

    vendor: str
    url: str


@pytest.fixture(scope="session")
def sqlite_url(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The URL of the session's SQLite database, which is a temporary file."""
    return f"sqlite:///{tmp_path_factory.mktemp('sqlite')}/database.sqlite3"


@pytest.fixture(scope="session")
def postgresql_url() -> Iterator[str]:
    """The URL of the session's PostgreSQL database. Without PostgreSQL, the test is skipped."""
    try:
        with postgresql("tests") as url:
            yield url
    except PostgresMissing as missing:
        pytest.skip(str(missing))


# By the database's URL: a function that puts it back into the state that the migrations left.
_resets: dict[str, Callable[[], None]] = {}


@pytest.fixture(params=["sqlite", "postgresql"])
def database(request: pytest.FixtureRequest, django_db_blocker: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Database]:
    """Django's default database as the migrations leave it. `DATABASE_URL` names it to processes that are started.

    The test runs on SQLite and again on PostgreSQL, unless it is parametrized with one of them.
    """
    from django.core.management import call_command
    from servicekit.ids import generator

    vendor = request.param
    url = request.getfixturevalue(f"{vendor}_url")
    with django_db_blocker.unblock(), database_at(url):
        if url not in _resets:
            call_command("migrate", verbosity=0)
            _resets[url] = _save_pages() if vendor == "sqlite" else _save_rows()
        _resets[url]()
        # The lease of the worker number went with the rows.
        monkeypatch.setattr(generator, "_generator", generator.Generator())
        yield Database(vendor, url)


def _save_rows() -> Callable[[], None]:
    """Save the rows of the default database on PostgreSQL, and return a function that restores them."""
    from django.core.management.color import no_style
    from django.db import connection, transaction

    tables = connection.introspection.django_table_names(only_existing=True, include_views=False)
    copies = [_copy_of(table) for table in tables]
    # Django's `flush` truncates, which makes new files for every table and index and takes longer than most tests do.
    statements = [f"DELETE FROM {connection.ops.quote_name(table)};" for table in tables]
    statements += connection.ops.sequence_reset_by_name_sql(no_style(), connection.introspection.sequence_list())

    def reset() -> None:
        # One transaction, so that the foreign keys are checked only when all tables are filled.
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(" ".join(statements))
            for target, rows in copies:
                if rows:
                    with cursor.copy(f"COPY {target} FROM STDIN") as copy:
                        copy.write(rows)

    return reset


def _copy_of(table: str) -> tuple[str, bytes]:
    """Return a table's name with its columns, and its rows in the format of COPY, which loads them far faster than the ORM."""
    from django.db import connection

    quote = connection.ops.quote_name
    with connection.cursor() as cursor:
        # The columns are named, because a test of a migration may change their order.
        columns = [quote(column.name) for column in connection.introspection.get_table_description(cursor, table)]
        with cursor.copy(f"COPY (SELECT {', '.join(columns)} FROM {quote(table)}) TO STDOUT") as copy:
            return f"{quote(table)} ({', '.join(columns)})", b"".join(copy)


def _save_pages() -> Callable[[], None]:
    """The same with SQLite's backup API. Saving the rows one by one would take longer than most tests do."""
    from django.db import connection

    saved = sqlite3.connect(":memory:")
    atexit.register(saved.close)
    connection.ensure_connection()
    connection.connection.backup(saved)

    def reset() -> None:
        connection.ensure_connection()
        saved.backup(connection.connection)

    return reset


@contextmanager
def database_at(url: str) -> Iterator[None]:
    """Inside, DATABASE_URL is this one, and Django's default database is there."""
    from django.db import connections
    from servicekit.runtime import environment

    before, address_before = connections.settings, os.environ["DATABASE_URL"]
    os.environ["DATABASE_URL"] = url
    _reconnect(connections.configure_settings({"default": environment.database()}))
    try:
        yield
    finally:
        os.environ["DATABASE_URL"] = address_before
        _reconnect(before)


def _reconnect(settings: Any) -> None:
    """Replace this thread's connection; threads that begin later see the new settings as well."""
    from django.db import connections

    connections["default"].close()
    del connections["default"]
    connections.settings = settings


class ServiceProcess:
    """`manage.py web`, `worker` or `jobs` of a service, with DATABASE_URL and the rest from the environment.

    A context manager: entering waits until /livez answers; leaving sends SIGTERM and wants a clean end.
    """

    def __init__(self, manage: Path, kind: str, log: Path, *, port: int | None = None, **environment: str) -> None:
        self.kind = kind
        self.port = port or free_ports(1)[0]
        self.url = f"http://{HOST}:{self.port}"
        self.log = log
        option = "--port" if kind == "web" else "--health-port"
        self._command = [sys.executable, str(manage), kind, option, str(self.port)]
        self._environment = {**os.environ, **environment}
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if self.process is not None:
            status = self.stop()
            assert error is not None or status == 0, f"the {self.kind} ended with {status}: {self.log_text()}"

    def start(self) -> Self:
        with self.log.open("ab") as output:
            self.process = subprocess.Popen(
                self._command, env=self._environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        try:
            wait_until(self._lives, f"the {self.kind} to live")
        except AssertionError:
            self.kill()
            raise
        return self

    def _lives(self) -> bool:
        assert self.process is not None
        assert self.process.poll() is None, f"the {self.kind} ended with {self.process.returncode}: {self.log_text()}"
        try:
            return requests.get(f"{self.url}/livez", timeout=5).ok
        except (requests.ConnectionError, requests.Timeout):
            return False

    def log_text(self) -> str:
        return self.log.read_text(encoding="utf-8")

    def ready(self) -> requests.Response:
        """Request /readyz."""
        return requests.get(f"{self.url}/readyz", timeout=30)

    def stop(self) -> int:
        """SIGTERM; the exit status."""
        return self._end(signal.SIGTERM)

    def kill(self) -> int:
        """kill -9; the exit status."""
        return self._end(signal.SIGKILL)

    def _end(self, number: signal.Signals) -> int:
        process, self.process = self.process, None
        assert process is not None
        process.send_signal(number)
        try:
            return process.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise AssertionError(f"the {self.kind} did not end: {self.log_text()}") from None


@contextmanager
def server_that_takes_tokens(manage: Path, directory: Path) -> Iterator[ServiceProcess]:
    """Run a service's `manage.py web` beside a Valkey with an empty list of revocations, without which it refuses tokens."""
    from peers.valkey import valkey

    with valkey(directory) as server, server.client() as client:
        client.set(REVOKED_TOKENS, "{}")
        with ServiceProcess(manage, "web", directory / "web.log", VALKEY_URL=server.url) as web:
            yield web
