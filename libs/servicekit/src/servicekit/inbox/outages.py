"""Tells a failure of the database, which the consumer waits out, from an error that an event has caused."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from django.db import Error, connections

from servicekit.consuming.positions import DependencyDown
from servicekit.runtime.outages import is_database_outage, needs_repair
from servicekit.runtime.postgresql_errors import QUERY_CANCELED, sqlstate


def must_wait(error: Error, *, of_handler: bool) -> bool:
    """Return whether the event is not at fault, and so must not become a dead letter. `of_handler` says that a handler raised it.

    A statement timeout in a handler is the event's fault, whereas one in the inbox's own statements counts as an outage.
    """
    if of_handler and sqlstate(error) == QUERY_CANCELED:
        return False
    return is_database_outage(error) or needs_repair(error)


def close_broken_connections() -> None:
    """Let Django reconnect where a handler has caught the error of a lost connection, as it does between two requests."""
    for connection in connections.all(initialized_only=True):
        if connection.errors_occurred and connection.connection is not None and not connection.in_atomic_block:
            if connection.is_usable():
                connection.errors_occurred = False
            else:
                connection.close()


@contextmanager
def guarded(is_in_handler: Callable[[], bool] = lambda: False) -> Iterator[None]:
    """Turn a database outage into DependencyDown, which pauses the consumer. Use it around a transaction, never inside one."""
    try:
        yield
    except Error as error:
        if not must_wait(error, of_handler=is_in_handler()):
            raise
        # The error does not tell which database has failed. Django reconnects at the next query.
        connections.close_all()
        raise DependencyDown(f"the database: {error}") from error
