"""Tests which database errors the inbox treats as a temporary outage, by the error codes of SQLite and PostgreSQL.

The inbox is a Kafka consumer that calls handlers in a database transaction. In an outage it waits and tries again without a
limit, whereas any other error counts as a failure of the event. `of_handler` says that the error was raised inside a handler. In
the tests, `passing` lists the errors that are temporary.
"""

import sqlite3
from unittest.mock import Mock

import pytest
from django.db import Error, InterfaceError, OperationalError, ProgrammingError
from servicekit.inbox import outages
from servicekit.inbox.outages import must_wait


def caused_by(kind: type[Exception], **code: str | int) -> Error:
    """Return a Django error whose cause is a driver's error with this attribute for its code."""
    error = OperationalError()
    error.__cause__ = kind()
    vars(error.__cause__).update(code)
    return error


def test_locked_full_or_unreadable_sqlite_is_waited_out() -> None:
    passing = ["BUSY", "LOCKED", "FULL", "IOERR_WRITE", "CANTOPEN", "READONLY_DBMOVED", "PROTOCOL", "CORRUPT", "NOTADB"]
    errors = {
        name: caused_by(sqlite3.Error, sqlite_errorcode=getattr(sqlite3, f"SQLITE_{name}"))
        for name in [*passing, "ERROR", "TOOBIG"]
    }
    assert [name for name, error in errors.items() if must_wait(error, of_handler=True)] == passing


@pytest.mark.parametrize("attribute", ["sqlstate", "pgcode"])  # The attribute of psycopg 3, and that of psycopg2.
@pytest.mark.parametrize("of_handler", [False, True])
def test_a_statement_timeout_of_postgresql_is_the_events_fault_only_in_a_handler(attribute: str, of_handler: bool) -> None:
    # SQLSTATE classes: 08 connection, 25 read-only, 40 rollback, 53 resources, 55 lock, 57 shutdown, 58 I/O.
    passing = ["08006", "25006", "40001", "40003", "40P01", "53000", "53100", "53200", "53300", "55P03", "57P01", "58030"]
    # 57014 is a statement timeout. The other three are exceeded limits and a violated constraint, which waiting does not cure.
    errors = {code: caused_by(Exception, **{attribute: code}) for code in [*passing, "57014", "53400", "54000", "40002"]}
    found = [code for code, error in errors.items() if must_wait(error, of_handler=of_handler)]
    assert found == (passing if of_handler else [*passing, "57014"])


def test_an_error_without_a_code_is_judged_by_its_text() -> None:
    errors = [InterfaceError("connection already closed"), InterfaceError("bad parameter"), ProgrammingError("connection")]
    errors += map(OperationalError, ("no such table", "t has no column x", "syntax error", "the server is gone"))
    assert [error for error in errors if must_wait(error, of_handler=True)] == [errors[0], errors[-1]]


def test_a_refused_login_is_not_the_fault_of_the_event() -> None:
    assert must_wait(OperationalError('FATAL:  password authentication failed for user "shop"'), of_handler=True)


def test_only_a_broken_connection_outside_of_a_transaction_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    broken = {"errors_occurred": True, "in_atomic_block": False, "is_usable": lambda: False}
    changes = [{}, {"is_usable": lambda: True}, {"errors_occurred": False}, {"in_atomic_block": True}, {"connection": None}]
    connections = [Mock(**broken | change) for change in changes]
    monkeypatch.setattr(outages, "connections", Mock(all=lambda initialized_only: connections if initialized_only else []))
    outages.close_broken_connections()
    assert [connection.close.called for connection in connections] == [True, False, False, False, False]
    assert connections[1].errors_occurred is False
