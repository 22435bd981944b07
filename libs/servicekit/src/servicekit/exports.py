"""Lazy exports (PEP 562) for the `__init__` of a package that is also a Django app.

Django imports an app's package before models may be defined, so the package cannot import its public names at once. Importing
on first use also keeps the Kafka client and Celery out of processes that do not need them.
"""

from collections.abc import Callable
from importlib import import_module
from typing import Any

PUBLIC_PACKAGES = ("servicekit.outbox", "servicekit.inbox", "servicekit.consuming", "servicekit.projections")


def lazy_exports(package: str, **modules: str) -> Callable[[str], Any]:
    """Return a `__getattr__` for `package`. Each keyword is one of its modules, with the exported names separated by spaces."""
    module_of = {name: module for module, names in modules.items() for name in names.split()}

    def find(name: str) -> Any:
        if name in module_of:
            return getattr(import_module(f"{package}.{module_of[name]}"), name)
        for other in PUBLIC_PACKAGES:
            if name in import_module(other).__all__:
                # `from package import name` would replace the text of an AttributeError with its own.
                raise ImportError(f"cannot import name {name!r} from {package!r}; import it from {other!r}", name=package)
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    return find
