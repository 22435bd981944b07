"""Tells an outage of a database or of Kafka, which ends by itself, from a permanent error, which somebody has to fix.

An exception's class is not enough. SQLite raises OperationalError also for a missing table, PostgreSQL also for a value that is
too large for an index, and Kafka's client raises KafkaException for everything. So this module goes by the error code.
`valkey_errors` does the same for Valkey, without Django.
"""

import logging
import re
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from django.core.exceptions import ImproperlyConfigured
from django.db import Error, InterfaceError, OperationalError
from redis import RedisError
from tinykraft_wire.client.retriable import RETRIABLE

from servicekit.runtime import valkey_errors
from servicekit.runtime.postgresql_errors import LOCK_NOT_AVAILABLE, QUERY_CANCELED, sqlstate

if TYPE_CHECKING:
    from confluent_kafka import KafkaError

# SQLite's primary result codes (https://www.sqlite.org/rescode.html).
_SQLITE_OUTAGES = (
    *(sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED, sqlite3.SQLITE_PROTOCOL),  # Other connections are in the way.
    *(sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY),  # The disk fails.
)
_SQLITE_DAMAGE = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
# Beginnings of SQLSTATEs (PostgreSQL's Appendix A): a lost connection, a standby, a conflict with another transaction, a full
# disk or memory, too many connections, a lock timeout, a statement timeout, a shutdown, an I/O error.
_POSTGRESQL_OUTAGES = (
    *("08", "25006", "40001", "40003", "40P01", "530", "531", "532", "533"),
    *(LOCK_NOT_AVAILABLE, QUERY_CANCELED, "57P", "58"),
)
# libpq gives a failed connection no code. These texts mean that the server or its pooler is up, and refuses our settings.
_REFUSED_LOGIN = re.compile(
    r'authentication failed|no password supplied|pg_hba\.conf|(role|database) ".*" does not exist|no such database|pool_mode'
)
# For other errors without a code: waiting does not fix a wrong name in a statement.
_MISTAKE = re.compile("no such|has no column|syntax error")
# What librdkafka reports, besides the protocol's retriable codes, while brokers are away or a group rebalances. Its own method
# `retriable` does not help, because it is set only for transactions.
_KAFKA_OUTAGES = (
    *("_TRANSPORT", "_RESOLVE", "_ALL_BROKERS_DOWN", "_UNKNOWN_BROKER", "BROKER_NOT_AVAILABLE", "_ISR_INSUFF"),
    *("_TIMED_OUT", "_TIMED_OUT_QUEUE", "_MSG_TIMED_OUT", "_QUEUE_FULL", "_RETRY"),
    *("_UNKNOWN_TOPIC", "_UNKNOWN_PARTITION", "_WAIT_CACHE", "_WAIT_COORD"),  # The client's metadata is stale.
    "_NOENT",  # A request for offsets has found no leader for any of its partitions.
    *("_PURGE_QUEUE", "_PURGE_INFLIGHT", "_DESTROY", "_DESTROY_BROKER"),  # The client gives up a request or a connection.
    *("REBALANCE_IN_PROGRESS", "ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID", "STALE_MEMBER_EPOCH", "FENCED_MEMBER_EPOCH"),
    *("_ASSIGNMENT_LOST", "_MAX_POLL_EXCEEDED"),
)


def is_database_outage(error: BaseException | None) -> bool:
    """Return whether this is a database error of Django, and the same statement may succeed later."""
    if not isinstance(error, Error) or needs_repair(error):
        return False
    if isinstance(error.__cause__, sqlite3.Error):
        return _sqlite_code(error) in _SQLITE_OUTAGES
    if state := sqlstate(error):
        return state.startswith(_POSTGRESQL_OUTAGES)
    # Without a code, the error comes from the driver and not from a server.
    if isinstance(error, InterfaceError):
        return "connection" in str(error)
    return isinstance(error, OperationalError) and not _MISTAKE.search(str(error))


def needs_repair(error: Error) -> bool:
    """Return whether the database is damaged or refuses the login. That is no outage, but not the statement's fault either."""
    if isinstance(error.__cause__, sqlite3.Error):
        return _sqlite_code(error) in _SQLITE_DAMAGE
    return isinstance(error, OperationalError) and not sqlstate(error) and bool(_REFUSED_LOGIN.search(str(error)))


def _sqlite_code(error: Error) -> int:
    """Return the primary result code, which is the low byte of the extended one. The driver's own errors have none."""
    return int(getattr(error.__cause__, "sqlite_errorcode", 0)) & 0xFF


def is_kafka_outage(error: "KafkaError") -> bool:
    """Return whether the same request may succeed later. A missing topic counts, because a starting broker reports that too."""
    return error.code() in RETRIABLE or error.name() in _KAFKA_OUTAGES


def is_permanent(error: BaseException | None) -> bool:
    """Return whether the error, or one that it was raised from, is a wrong setting, or a store's and no outage."""
    if error is None:
        return False
    if isinstance(error, Error):
        return not is_database_outage(error)
    if isinstance(error, RedisError):
        return not valkey_errors.is_outage(error)
    kafka = sys.modules.get("confluent_kafka")  # Web processes save memory by not importing it.
    if kafka is not None and isinstance(error, kafka.KafkaException):
        return not (isinstance(error.args[0], kafka.KafkaError) and is_kafka_outage(error.args[0]))
    return isinstance(error, ImproperlyConfigured) or is_permanent(error.__cause__)


def log_failure(
    log: logging.Logger, error: BaseException, message: str, *arguments: object, level: int = logging.WARNING
) -> None:
    """Log "message: error" at `level`, but as an error with its traceback if it is permanent. It is for loops that must go on."""
    if is_permanent(error):
        log.error(f"{message}: %s", *arguments, error, exc_info=error)
    else:
        log.log(level, f"{message}: %s", *arguments, error)


@contextmanager
def suppress_database_outage() -> Iterator[None]:
    """Give up the block in an outage of the database. Any other error is raised."""
    try:
        yield
    except Error as error:
        if not is_database_outage(error):
            raise
