"""Finds a project's own Celery app, both in the process that enqueues a task and in the worker that sends it."""

import os
import sys
from contextlib import suppress
from functools import cache
from importlib import import_module

import celery
from celery import Celery
from celery.app.utils import find_app
from django.conf import ENVIRONMENT_VARIABLE
from django.core.exceptions import ImproperlyConfigured

NO_APP = (
    "no Celery app was found: create it in the module `celery` of the package that has your settings, or import it in that "
    "package's __init__.py"
)


def of_project() -> Celery | None:
    """Return the app that `celery -A PACKAGE` finds in a package around the settings, or else Celery's current app, or None."""
    found = _in_packages(os.environ.get(ENVIRONMENT_VARIABLE, "")) or celery.current_app._get_current_object()
    return found if is_real(found) else None


def is_real(app: Celery) -> bool:
    """Return False for the fallback app that Celery creates by itself, which would send to a RabbitMQ on this machine."""
    return bool(app.main != "default" or app.set_as_current)


def is_projects_own(app: Celery) -> bool:
    """Return whether the relay can import this app, and it is not the one that `servicekit.tasks.jobs` builds for a service."""
    return not getattr(app, "is_built_by_servicekit", False) and path_of(app) is not None


@cache
def _in_packages(settings_module: str) -> Celery | None:
    """Search the packages that contain the settings module for a Celery app, from the innermost outwards."""
    package = settings_module
    while package := package.rpartition(".")[0]:
        with suppress(AttributeError):
            if isinstance(found := find_app(package, imp=import_module), Celery):
                return found
    return None


@cache
def path_of(app: Celery) -> str | None:
    """Return the `module:variable` by which another process can import the app, or None if no module has it in a variable."""
    modules = {name: module for name, module in list(sys.modules.items()) if name.partition(".")[0] not in ("celery", "__main__")}
    paths = [
        f"{name}:{variable}"
        for name, module in modules.items()
        for variable, value in list(getattr(module, "__dict__", {}).items())
        if value is app
    ]
    # A module called `celery` is the least likely to be renamed while a task waits.
    return min(paths, key=lambda path: ("celery" not in path, len(path)), default=None)


def at(path: str | None) -> Celery:
    """Import the app at a path from `path_of`, or else return the project's app. Raises ImproperlyConfigured without one."""
    if path is not None:
        module, _, variable = path.partition(":")
        with suppress(ModuleNotFoundError, AttributeError):
            return getattr(import_module(module), variable)
    if (found := of_project()) is None:
        raise ImproperlyConfigured(NO_APP)
    return found
