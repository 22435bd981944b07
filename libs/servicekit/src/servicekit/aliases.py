"""A helper that keeps a released name importable from its former module, after it has moved (docs/upgrading.md)."""

from collections.abc import Callable
from typing import Any

from django.utils.module_loading import import_string


def moved(module: str, **places: str) -> Callable[[str], Any]:
    """Return a `__getattr__` for `module` (PEP 562) that imports each name from its new dotted path.

    Assign it under `if not TYPE_CHECKING`, or mypy accepts every misspelt name of that module.
    """

    def find(name: str) -> Any:
        if name not in places:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return import_string(places[name])

    return find
