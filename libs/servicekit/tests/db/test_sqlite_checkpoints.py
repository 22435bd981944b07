"""Tests that no checkpoint loses a commit to SQLite's WAL-reset bug, and that the WAL stays small.

The bug needs a commit just after a checkpoint has read the WAL's header. SQLite calls the file's method xUnfetch at that point
if the header has changed, so `at_checkpoint_start` replaces that method. No writer here takes `write_lock`.
"""

import _sqlite3
import ctypes
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from django.db.utils import ConnectionHandler
from pytest_django.fixtures import _set_suffix_to_test_databases
from servicekit.db.sqlite import base, checkpoints
from servicekit.runtime import environment
from servicekit.upkeep.erasing import sqlite as erasing

SQLITE_FCNTL_FILE_POINTER = 7
IoMethods = ctypes.c_void_p * 19  # sqlite3_io_methods, whose last member is xUnfetch.
Unfetch = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int64, ctypes.c_void_p)
POST = "INSERT INTO post VALUES ('hello')"


@contextmanager
def at_checkpoint_start(
    database: sqlite3.Connection, before: Callable[[], object], during: Callable[[], object]
) -> Iterator[None]:
    """Call `before` ahead of each checkpoint of this connection, and `during` when that has read a changed header."""
    library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
    if not hasattr(library, "sqlite3_file_control"):
        pytest.skip("this Python hides SQLite's functions")
    handle = ctypes.c_void_p.from_address(id(database) + object.__basicsize__)  # The first field of CPython's connection.
    file = ctypes.c_void_p()
    library.sqlite3_file_control(handle, b"main", SQLITE_FCNTL_FILE_POINTER, ctypes.byref(file))
    pointer = ctypes.c_void_p.from_address(file.value)
    original = IoMethods.from_address(pointer.value)
    pending = []

    def trace(statement: str) -> None:
        pending.clear()
        if "wal_checkpoint" in statement:
            before()
            pending.append(during)

    @Unfetch
    def unfetch(*arguments: int) -> int:
        if pending:
            pending.pop()()
        return Unfetch(original[-1])(*arguments)

    methods = IoMethods(*original[:-1], ctypes.cast(unfetch, ctypes.c_void_p))
    database.set_trace_callback(trace)
    pointer.value = ctypes.addressof(methods)
    try:
        yield
    finally:
        pointer.value = ctypes.addressof(original)
        database.set_trace_callback(None)


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(checkpoints, "BUSY_SECONDS", 0.0)
    path = tmp_path / "db.sqlite3"
    with closing(sqlite3.connect(path)) as database:
        database.executescript("PRAGMA journal_mode=WAL; CREATE TABLE big (data); CREATE TABLE post (text)")
    return path


def bare(database: sqlite3.Connection, path: Path) -> None:
    database.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()


def passive(database: sqlite3.Connection, path: Path) -> None:
    checkpoints.checkpoint(database, path, "PASSIVE")


def purge(database: sqlite3.Connection, path: Path) -> None:
    erasing._scrub_batch(database, path, erasing._descriptor(path, path.stat().st_ino), 1)


def posts_after_race(path: Path, run_checkpoint: Callable[[sqlite3.Connection, Path], None]) -> int:
    """Commit one post as a checkpoint begins and one afterwards, and return how many the database keeps."""
    with closing(checkpoints.connect(path)) as writer, closing(checkpoints.connect(path)) as database:
        database.execute("SELECT * FROM post").fetchall()

        def prepare_reset() -> None:
            writer.execute("INSERT INTO big VALUES (zeroblob(100000))")
            passive(writer, path)
            writer.execute("BEGIN IMMEDIATE")  # With a writer in its way, TRUNCATE continues as PASSIVE.

        def commit_post() -> None:
            writer.execute(POST)
            writer.commit()

        with at_checkpoint_start(database, prepare_reset, commit_post):
            run_checkpoint(database, path)
        commit_post()
    with closing(sqlite3.connect(path)) as reader:
        return reader.execute("SELECT count(*) FROM post").fetchone()[0]


@pytest.mark.skipif(sqlite3.sqlite_version_info >= (3, 44, 6), reason="this SQLite may have the fix")
def test_the_forced_race_makes_a_bare_checkpoint_lose_a_commit(path: Path) -> None:
    assert posts_after_race(path, bare) == 1


@pytest.mark.parametrize("run_checkpoint", [passive, purge])
def test_our_checkpoints_lose_no_commit(path: Path, run_checkpoint) -> None:
    assert posts_after_race(path, run_checkpoint) == 2


@pytest.mark.parametrize("run_checkpoint", [passive, purge])
def test_a_wal_that_was_all_copied_is_not_reset_as_a_checkpoint_begins(path: Path, run_checkpoint) -> None:
    with closing(checkpoints.connect(path)) as writer, closing(checkpoints.connect(path)) as database:
        writer.execute(POST)
        passive(writer, path)
        is_reset = []

        def write_first(statement: str) -> None:
            if "wal_checkpoint" in statement:
                header = checkpoints.wal_of(path).read_bytes()[:32]  # A reset changes the salts in it.
                writer.execute(POST)
                is_reset.append(not checkpoints.wal_of(path).read_bytes().startswith(header))

        database.set_trace_callback(write_first)
        run_checkpoint(database, path)
    assert is_reset == [False]


@pytest.fixture
def cursor(path: Path, monkeypatch: pytest.MonkeyPatch, django_db_blocker):
    """A cursor with a service's settings, for which a WAL of 100 kB is due for a checkpoint."""
    monkeypatch.setenv("DATABASE_URL", f"sqlite:///{path}")
    monkeypatch.setattr(checkpoints, "WAL_BYTES", 100_000)
    monkeypatch.setattr(base, "PAUSE_SECONDS", 0.0)
    connection = ConnectionHandler({"default": environment.database()})["default"]
    with django_db_blocker.unblock(), closing(connection), connection.cursor() as cursor:
        yield cursor


@pytest.mark.parametrize("script", ["{}", "BEGIN IMMEDIATE;{};COMMIT"])
def test_a_service_keeps_its_wal_small_without_automatic_checkpoints(path: Path, cursor, script: str) -> None:
    assert cursor.execute("PRAGMA wal_autocheckpoint").fetchall() == [(0,)]
    for statement in script.format("INSERT INTO big VALUES (zeroblob(50000))").split(";") * 10:
        cursor.execute(statement)
        assert checkpoints.wal_of(path).stat().st_size < 200_000


def test_writes_go_on_beside_a_long_reader_and_the_wal_shrinks_afterwards(path: Path, cursor) -> None:
    with closing(checkpoints.connect(path)) as reader:
        reader.executescript("BEGIN; SELECT * FROM post")
        cursor.execute("INSERT INTO big VALUES (zeroblob(500000))")
        cursor.execute(POST)
        assert checkpoints.wal_of(path).stat().st_size > 500_000
    cursor.execute(POST)
    assert checkpoints.wal_of(path).stat().st_size == checkpoints.WAL_BYTES


def test_a_failed_checkpoint_does_not_fail_the_statement(path: Path, cursor) -> None:
    cursor.execute("INSERT INTO big VALUES (zeroblob(500000))")
    with closing(checkpoints.connect(path)) as writer:
        writer.execute("BEGIN IMMEDIATE")
        cursor.execute("BEGIN")  # This is how a backup takes its snapshot.
        assert cursor.execute("SELECT count(*) FROM big").fetchall() == [(1,)]


def test_a_connection_can_write_while_it_iterates_over_rows(path: Path, cursor) -> None:
    """A commit by another connection would outdate the iteration's snapshot, and SQLite would refuse the write."""
    cursor.execute("INSERT INTO post VALUES (1), (2), (3), (4), (5)")
    with cursor.db.cursor() as posts:
        for _ in posts.execute("SELECT * FROM post"):
            cursor.execute("INSERT INTO big VALUES (zeroblob(500000))")
    cursor.execute(POST)
    assert cursor.execute("SELECT count(*) FROM big").fetchall() == [(5,)]
    assert checkpoints.wal_of(path).stat().st_size == checkpoints.WAL_BYTES


def test_parallel_tests_of_a_project_keep_their_database_in_memory(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DATABASE_URL", f"sqlite:///{path}")
    databases = {"default": environment.database()}
    with monkeypatch.context() as patch:
        patch.setattr("django.conf.settings", SimpleNamespace(DATABASES=databases))
        _set_suffix_to_test_databases("gw0")  # pytest-django does this in each worker of pytest-xdist.
    assert databases["default"]["TEST"]["NAME"] == ":memory:"
