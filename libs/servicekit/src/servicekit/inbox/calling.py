"""Calls an event handler inside the inbox's (the consumer's) transaction, and turns each silent failure into an exception."""

import asyncio
import inspect
import traceback
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from functools import partial
from typing import Any

from asgiref.sync import async_to_sync
from django.db import Error, connections

from servicekit.envelope import Envelope
from servicekit.inbox.models import database

Handler = Callable[[Envelope], Any]
SAVEPOINT_ADVICE = "To catch a database error, put the statement into a `with transaction.atomic():` inside the `try`"
_NOTES = ("in the handler ", "in the decoder ")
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
            raise TypeError(f"the handler {name_of(handler)} {_GENERATOR}")


def copies(envelope: Envelope, count: int) -> list[Envelope]:
    """Return the event `count` times, so that a handler which changes its data changes nothing for the next one."""
    others = [replace(envelope, data=deepcopy(envelope.data), headers=dict(envelope.headers)) for _ in range(count - 1)]
    return [*others, envelope][:count]


def call(handler: Handler, envelope: Envelope) -> None:
    """Run the handler as `_run` does. An exception says where it was raised (`note_origin`)."""
    try:
        _run(handler, envelope)
    except Exception as error:
        note_origin(error, "handler", handler)
        raise


def note_origin(error: Exception, role: str, function: Callable[..., Any]) -> None:
    """Give the error the name of the "handler" or "decoder" that has raised it as `inbox_handler`, and a note with its line."""
    # Writing to `__dict__` also works for a frozen dataclass, and replaces the note if one exception is raised repeatedly.
    notes = [note for note in getattr(error, "__notes__", ()) if not note.startswith(_NOTES)]
    note = f"in the {role} {name_of(function)}{_line(function, error)}"
    vars(error).update(inbox_handler=name_of(function), __notes__=[*notes, note])


def _line(handler: Handler, error: Exception) -> str:
    """Describe the last line in the handler's own file that led to the error, if there is one."""
    code = getattr(_function(handler), "__code__", None)
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if code and frame.filename == code.co_filename]
    return f", at {frames[-1].filename}:{frames[-1].lineno}" if frames else ""


def _run(handler: Handler, envelope: Envelope) -> None:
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
        raise HandlerFailed(f"the handler {name_of(handler)} ended with {error!r}") from error
    except Error as error:
        # A query on a connection that the handler has closed looks like an outage, which would be waited out forever.
        if connection.closed_in_transaction:
            raise HandlerFailed(f"the handler {name_of(handler)} {_CLOSED}") from error
        raise
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise HandlerFailed(f"the handler {name_of(handler)} {_GENERATOR}")
    if connection.closed_in_transaction:
        raise HandlerFailed(f"the handler {name_of(handler)} {_CLOSED}")
    if connection.needs_rollback:
        # Django would roll back at the end of the transaction without raising anything.
        raise HandlerFailed(
            f"the handler {name_of(handler)} returned, but left its transaction marked for rollback. {SAVEPOINT_ADVICE}"
        ) from getattr(connection, "rollback_exc", None)


async def _resolve(result: Any) -> Any:
    while inspect.isawaitable(result):
        result = await result
    return result


def name_of(handler: Handler) -> str:
    """Return the handler's dotted name, which is the same in every process."""
    function = _function(handler)
    return f"{function.__module__}.{function.__qualname__}"


def _function(handler: Handler) -> Handler:
    """Return the function behind decorators, a partial or a callable object."""
    function: Handler = inspect.unwrap(handler)
    if isinstance(function, partial):
        return _function(function.func)
    if hasattr(function, "__qualname__") and hasattr(function, "__module__"):
        return function
    return type(function).__call__
