"""Calls an event handler inside the inbox's (the consumer's) transaction, and turns each silent failure into an exception."""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any

from asgiref.sync import async_to_sync
from django.db import Error, connections

from servicekit.envelope import Envelope
from servicekit.inbox.models import database

Handler = Callable[[Envelope], Any]
SAVEPOINT_ADVICE = "To catch a database error, put the statement into a `with transaction.atomic():` inside the `try`"
_GENERATOR = "is a generator, whose body would never run. Remove its `yield`"
_CLOSED = "closed the database connection, which rolled its transaction back. Leave closing and reconnecting to the inbox"


class HandlerFailed(Exception):
    """A handler has not done its work, although it raised no ordinary exception."""


def check_handler(handler: Handler) -> None:
    """Raises TypeError if `handler` is not callable, or is a generator function."""
    if not callable(handler):
        raise TypeError(f"a handler must be callable, found {handler!r}")
    for function in (handler, type(handler).__call__):
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"the handler {_name(handler)} {_GENERATOR}")


def call(handler: Handler, envelope: Envelope) -> None:
    """Run the handler to its end, even if it is async. The handler's own exceptions propagate.

    Raises HandlerFailed if it exits or is cancelled, returns a generator, closes the database connection, or leaves its
    transaction marked for rollback.
    """
    connection = connections[database()]
    try:
        result = handler(envelope)
        # Only the result tells reliably: a decorator, a partial or a callable object can hide an `async def`.
        if inspect.isawaitable(result):
            # Django's async ORM runs its queries in the thread that waits here, and so in this thread's transaction.
            result = async_to_sync(_resolve)(result)
    except (SystemExit, asyncio.CancelledError) as error:
        # These do not derive from `Exception`, and would end the worker at the same event after every restart.
        raise HandlerFailed(f"the handler {_name(handler)} ended with {error!r}") from error
    except Error as error:
        # A query on a connection that the handler has closed looks like an outage, which would be waited out forever.
        if connection.closed_in_transaction:
            raise HandlerFailed(f"the handler {_name(handler)} {_CLOSED}") from error
        raise
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise HandlerFailed(f"the handler {_name(handler)} {_GENERATOR}")
    if connection.closed_in_transaction:
        raise HandlerFailed(f"the handler {_name(handler)} {_CLOSED}")
    if connection.needs_rollback:
        # Django would roll back at the end of the transaction without raising anything.
        raise HandlerFailed(
            f"the handler {_name(handler)} returned, but left its transaction marked for rollback. {SAVEPOINT_ADVICE}"
        ) from getattr(connection, "rollback_exc", None)


async def _resolve(result: Any) -> Any:
    while inspect.isawaitable(result):
        result = await result
    return result


def _name(handler: Handler) -> str:
    return f"{handler.__module__}.{handler.__qualname__}" if inspect.isfunction(handler) else repr(handler)
