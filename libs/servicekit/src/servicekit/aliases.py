"""Former places of released names (docs/upgrading.md), for a module that the new place imports."""

from collections.abc import Callable
from typing import Any

from django.utils.module_loading import import_string


def moved(module: str, **places: str) -> Callable[[str], Any]:
    """A `__getattr__` for `module` (PEP 562) that finds each name at its dotted path.

    Assign it under `if not TYPE_CHECKING`, or mypy accepts every misspelt name of that module.
    """

    def find(name: str) -> Any:
        if name not in places:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return import_string(places[name])

    return find
