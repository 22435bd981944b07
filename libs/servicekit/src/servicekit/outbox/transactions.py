"""The context manager and decorator that `unit_of_work()` returns. It refuses code that would run outside its transaction.

Calling a coroutine function or a generator function runs none of its body. `transaction.atomic` as a decorator therefore commits
an empty transaction, and the body later saves its rows one by one, without their event.
"""

import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from types import TracebackType
from typing import NoReturn, ParamSpec, TypeVar

from asgiref.sync import iscoroutinefunction
from django.db import transaction
from django.utils.asyncio import async_unsafe

from servicekit.db.sqlite_lock import write_lock
from servicekit.runtime import crash_points

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")
_ASYNC_ADVICE = (
    "Django has no transactions in async code. Move the writes and publish() into a plain `def save(...)` with "
    "@unit_of_work(), and call it with `await sync_to_async(save)(...)`"
)


class UnitOfWork:
    """One transaction in a `with` statement, or one for each call of a decorated function."""

    def __init__(self, using: str | None) -> None:
        self._using = using

    def __enter__(self) -> None:
        _refuse_event_loop()
        self._transaction = _transaction(self._using)
        self._transaction.__enter__()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self._transaction.__exit__(kind, error, traceback)

    async def __aenter__(self) -> NoReturn:
        raise TypeError(f"unit_of_work() does not work with `async with`. {_ASYNC_ADVICE}")

    async def __aexit__(self, *_: object) -> None:
        """Python calls `__aenter__` only if this method exists too."""

    def __call__(self, function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        name = getattr(function, "__qualname__", repr(function))
        if iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"unit_of_work() cannot decorate {name}, which is async. {_ASYNC_ADVICE}")
        if inspect.isgeneratorfunction(function):
            raise TypeError(f"the generator {name} would run after the commit. Write `with unit_of_work():` inside it")

        @wraps(function)
        def in_transaction(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
            with UnitOfWork(self._using):
                result = function(*args, **kwargs)
                _refuse_async_result(name, result)
                return result

        return in_transaction


@contextmanager
def _transaction(using: str | None) -> Iterator[None]:
    with write_lock(using), transaction.atomic(using):
        yield
        crash_points.reach("service.before-commit")
    crash_points.reach("service.after-commit")


@async_unsafe(f"unit_of_work() cannot be opened in an event loop. {_ASYNC_ADVICE}")
def _refuse_event_loop() -> None:
    """Raise as Django's ORM would, but before the wait for SQLite's lock blocks the loop."""


def _refuse_async_result(name: str, result: object) -> None:
    """Recognize async code behind a synchronous function, such as a view's `dispatch` or another decorator's wrapper."""
    if inspect.iscoroutine(result):
        result.close()  # Python would otherwise warn that it was never awaited.
    if inspect.isawaitable(result) or inspect.isasyncgen(result):
        raise TypeError(f"{name} returned async code, which would run after unit_of_work() has committed. {_ASYNC_ADVICE}")
