"""Imports the module `consumers` of each installed app. Other libraries, such as Channels, use that name too."""

from collections.abc import Iterator
from importlib import import_module
from typing import Any

from django.apps import AppConfig, apps
from django.conf import settings
from django.core.checks import CheckMessage, Error
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import module_has_submodule

MODULE = "consumers"
SETTING = "INBOX_IGNORED_APPS"


def import_consumers() -> None:
    """Raise ImproperlyConfigured if a module cannot be imported, because going on would skip the events of its handlers."""
    for app in _apps_with_consumers():
        try:
            import_module(f"{app.name}.{MODULE}")
        except ImportError as error:
            raise ImproperlyConfigured(
                f"the inbox looks for handlers in {app.name}.{MODULE}, and cannot import it: {error}. "
                f'If that module has no handlers, add "{app.name}" to the setting {SETTING}'
            ) from error


def _apps_with_consumers() -> Iterator[AppConfig]:
    ignored = getattr(settings, SETTING, ())
    if not isinstance(ignored, list | tuple | set):
        raise ImproperlyConfigured(f"the setting {SETTING} must be a list of the names of apps, found {ignored!r}")
    for app in apps.get_app_configs():
        if app.name not in ignored and app.module is not None and module_has_submodule(app.module, MODULE):
            yield app


def check_consumers(**_: Any) -> list[CheckMessage]:
    """The system check that reports a module at which the worker would stop."""
    try:
        import_consumers()
    except ImproperlyConfigured as error:
        return [Error(f"{error}.", id="servicekit.E020")]
    return []
