"""Lazy exports (PEP 562) for the `__init__` of a package that is also a Django app.

Django imports an app's package before models may be defined, so the package cannot import its public names at once. Importing
on first use also keeps the Kafka client and Celery out of processes that do not need them.
"""

from collections.abc import Callable
from importlib import import_module
from typing import Any


def lazy_exports(package: str, **modules: str) -> Callable[[str], Any]:
    """Return a `__getattr__` for `package`. Each keyword is one of its modules, with the exported names separated by spaces."""
    module_of = {name: module for module, names in modules.items() for name in names.split()}

    def find(name: str) -> Any:
        if name not in module_of:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return getattr(import_module(f"{package}.{module_of[name]}"), name)

    return find
