"""Shortens the imports of a broker process, which are most of the time that it takes to start (docs/adr/0109).

This changes the state of the whole interpreter, so it is for the entry points of our own processes only.
"""

import dataclasses
import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

Function = Callable[..., Any]


@contextmanager
def fast_imports() -> Iterator[None]:
    """Import without garbage collections, and let dataclasses compile their rarely used methods on the first call."""
    # Python 3.11 and 3.12 compile each method of a dataclass separately with this function. Later versions do not have it.
    internals = vars(dataclasses)
    create_method = internals.get("_create_fn")
    if create_method is not None:
        internals["_create_fn"] = _on_first_call(create_method)
    gc.disable()
    try:
        yield
    finally:
        # Modules live as long as the process, so no later collection needs to visit them either.
        gc.freeze()
        gc.enable()
        if create_method is not None:
            internals["_create_fn"] = create_method


def _on_first_call(create_method: Callable[..., Function]) -> Callable[..., Function]:
    def create_lazily(name: str, *source: Any, **options: Any) -> Function:
        # Constructors are called on hot paths, where a wrapper would cost more than it saves.
        if name == "__init__":
            return create_method(name, *source, **options)
        compiled: Function | None = None

        def method(*arguments: Any) -> Any:
            nonlocal compiled
            compiled = compiled or create_method(name, *source, **options)
            return compiled(*arguments)

        method.__name__ = name
        return method

    return create_lazily
