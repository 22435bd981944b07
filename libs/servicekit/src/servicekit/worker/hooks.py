"""Collects the hooks of the installed apps. `servicekit.app_config.ServiceConfig` declares and explains them.

In a service, an app with a plain `AppConfig` may have hooks too, so a missing attribute counts as an empty list. In another
project, such an app knows nothing of servicekit, and may use the same names for something else.
"""

from collections.abc import Callable, Iterator
from typing import Any

from django.apps import AppConfig, apps
from django.utils.module_loading import import_string

from servicekit.config.project import has_service_settings

Function = Callable[..., Any]


def has_hooks(app: AppConfig) -> bool:
    """Return whether the app's attributes are meant for servicekit."""
    return has_service_settings() or getattr(app, "has_servicekit_hooks", False)


def entries(hook: str) -> list[Any]:
    """Return what the apps list in this attribute, in the order of INSTALLED_APPS."""
    return [entry for app in apps.get_app_configs() if has_hooks(app) for entry in getattr(app, hook, ())]


def functions(hook: str) -> Iterator[Function]:
    """Yield the functions that the apps list in this attribute. A dotted path is imported when its turn comes."""
    return map(resolve, entries(hook))


def resolve(entry: Function | str) -> Function:
    """Return the function itself, or import it by its dotted path. Raises ImportError."""
    function: Function = import_string(entry) if isinstance(entry, str) else entry
    return function
