"""The Django system check of the apps' hooks. Without it, a hook with a misspelt name would silently do nothing.

A mistake is an error in a `ServiceConfig`. In a service's plain `AppConfig` it is a warning, because that app may know nothing of
servicekit and use a similar name for its own purpose, and an error would stop `migrate`.
"""

from collections.abc import Collection, Iterator, Sequence
from difflib import get_close_matches
from typing import Any, NamedTuple

from django.apps import AppConfig, apps
from django.core.checks import ERROR, WARNING, CheckMessage

from servicekit.app_config import ServiceConfig
from servicekit.worker.hooks import has_hooks, resolve

TAG = "hooks"
HOOKS = tuple(ServiceConfig.__annotations__)
SIMILARITY_MIN = 0.75  # By difflib's ratio, "pre_purge" is a misspelt "before_purge", but "after_migrate" is no hook.
MISSPELT, WRONG_TYPE, NOT_IMPORTABLE = "001", "002", "003"


class Mistake(NamedTuple):
    number: str
    text: str
    hint: str


def check_hooks(app_configs: Sequence[AppConfig] | None = None, **_: Any) -> list[CheckMessage]:
    """Report misspelt hooks, values of the wrong type, and dotted paths that cannot be imported. No hook is called."""
    messages = []
    for app in filter(has_hooks, apps.get_app_configs() if app_configs is None else app_configs):
        level, letter = (ERROR, "E") if isinstance(app, ServiceConfig) else (WARNING, "W")
        place = f"{type(app).__module__}.{type(app).__qualname__}"
        for mistake in _mistakes(app):
            messages.append(CheckMessage(level, mistake.text, mistake.hint, obj=place, id=f"servicekit.{letter}{mistake.number}"))
    return messages


def _mistakes(app: AppConfig) -> Iterator[Mistake]:
    for name in dir(app):
        if name == "projection":
            yield from _check_projection(getattr(app, name))
        elif name in HOOKS:
            yield from _check_list(name, getattr(app, name))
        elif not name.startswith("_") and (nearest := get_close_matches(name.lower(), HOOKS, n=1, cutoff=SIMILARITY_MIN)):
            hint = f"Did you mean `{nearest[0]}`? If not, begin the name with an underscore."
            yield Mistake(MISSPELT, f"`{name}` is not a hook, so servicekit ignores it.", hint)


def _check_projection(value: object) -> Iterator[Mistake]:
    if value is None:
        return
    from servicekit.projections.projecting import DocumentProjection  # noqa: PLC0415 - it imports Valkey's client

    if not isinstance(value, DocumentProjection):
        yield Mistake(WRONG_TYPE, f"`projection` is {value!r}.", "Import a DocumentProjection, and assign the object itself.")


def _check_list(hook: str, value: object) -> Iterator[Mistake]:
    if isinstance(value, str) or not isinstance(value, Collection):
        yield Mistake(WRONG_TYPE, f"`{hook}` is {value!r}.", "Make it a tuple. A tuple of one item needs a comma: (item,).")
        return
    for entry in value:
        if hook != "metric_sources":
            yield from _check_function(hook, entry)
        elif isinstance(entry, tuple | list) and len(entry) == 2 and isinstance(entry[0], str):
            yield from _check_function(hook, entry[1])
        else:
            yield Mistake(WRONG_TYPE, f"`{hook}` has {entry!r}.", "List pairs of a name and a function.")


def _check_function(hook: str, entry: Any) -> Iterator[Mistake]:
    try:
        function: object = resolve(entry)
    except ImportError as error:
        text = f"`{hook}` has {entry!r}, which cannot be imported: {error}"
        yield Mistake(NOT_IMPORTABLE, text, "Correct the dotted path, or list the function itself.")
        return
    if not callable(function):
        yield Mistake(WRONG_TYPE, f"`{hook}` has {entry!r}, which is not a function.", "List the function, and do not call it.")
