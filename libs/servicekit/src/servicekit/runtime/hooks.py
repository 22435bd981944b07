"""Collects the hooks of the installed apps. `servicekit.app_config.ServiceConfig` declares and explains them.

An app with a plain `AppConfig` may have hooks too, so a missing attribute counts as an empty list.
"""

from collections.abc import Callable, Iterator
from typing import Any

from django.apps import apps
from django.utils.module_loading import import_string

Function = Callable[..., Any]


def entries(hook: str) -> list[Any]:
    """Return what the apps list in this attribute, in the order of INSTALLED_APPS."""
    return [entry for app in apps.get_app_configs() for entry in getattr(app, hook, ())]


def functions(hook: str) -> Iterator[Function]:
    """Yield the functions that the apps list in this attribute. A dotted path is imported when its turn comes."""
    return map(resolve, entries(hook))


def resolve(entry: Function | str) -> Function:
    """Return the function itself, or import it by its dotted path. Raises ImportError."""
    function: Function = import_string(entry) if isinstance(entry, str) else entry
    return function
