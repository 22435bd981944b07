"""The Django system checks of the names that servicekit shares with a project's other apps: of commands and of settings."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from django.apps import AppConfig, apps
from django.conf import settings
from django.core.checks import CheckMessage, Error, Warning
from django.core.management import find_commands, load_command_class

from servicekit.runtime.valkey import SCHEMES

TAG = "servicekit_names"


def own_commands() -> dict[str, str]:
    """Map the names of the commands of servicekit's installed apps to those apps."""
    return {name: app.name for app in apps.get_app_configs() if _is_ours(app) for name in _commands_of(app)}


def check_commands(**_: Any) -> list[CheckMessage]:
    """Report commands of the same name, of which Django silently runs that of the first app in INSTALLED_APPS.

    These are warnings, because an error would also stop `migrate` and the other app's command.
    """
    messages: list[CheckMessage] = []
    for name, ours in own_commands().items():
        first, *hidden = (app.name for app in apps.get_app_configs() if name in _commands_of(app))
        remedy = f'run servicekit\'s as `manage.py servicekit {name}`, and add "servicekit.W011" to SILENCED_SYSTEM_CHECKS.'
        if first != ours and not _extends(first, ours, name):
            text = f"`manage.py {name}` runs the command of {first}, which hides that of {ours}."
            messages.append(Warning(text, f"Leave the order of the apps, {remedy}", obj=first, id="servicekit.W011"))
        elif first == ours:
            for other in hidden:
                text = f"`manage.py {name}` runs the command of {ours}, which hides that of {other}."
                hint = f"Put {other} before {ours} in INSTALLED_APPS. Then {remedy}"
                messages.append(Warning(text, hint, obj=other, id="servicekit.W012"))
    return messages


def _is_ours(app: AppConfig) -> bool:
    return app.name.partition(".")[0] == "servicekit"


def _commands_of(app: AppConfig) -> list[str]:
    return find_commands(str(Path(app.path, "management")))


def _extends(app: str, ours: str, name: str) -> bool:
    """Return whether the app's command is a subclass of ours, and so replaces it on purpose."""
    try:
        command = load_command_class(app, name)
    except Exception:  # noqa: BLE001 - another app's command may need a package that is not installed
        return False
    return any(base.__module__ == f"{ours}.management.commands.{name}" for base in type(command).__mro__)


def check_settings(**_: Any) -> list[CheckMessage]:
    """Refuse a setting of servicekit whose value shows that the project uses this name for something else."""
    hint = "If your project or another app uses this setting for something else, give that one another name."
    return [
        Error(f"servicekit reads the setting {name} as {meaning}, but {found}.", hint, id="servicekit.E013")
        for name, meaning, found in _foreign_settings()
    ]


def _foreign_settings() -> Iterator[tuple[str, str, str]]:
    """Yield the name, servicekit's meaning and the mismatch of each. No value is shown, because it may hold a password."""
    service = getattr(settings, "SERVICE", None)
    if service and not isinstance(service, str):
        yield "SERVICE", "the name of the project", f"its type is {type(service).__name__}"
    url = getattr(settings, "VALKEY_URL", None)
    if url and not (isinstance(url, str) and url.startswith(SCHEMES)):
        yield "VALKEY_URL", "the URL of a Valkey server", f"it begins with none of {', '.join(SCHEMES)}"
    options = getattr(settings, "KAFKA_OPTIONS", {})
    if not isinstance(options, Mapping):
        yield "KAFKA_OPTIONS", "a dict of librdkafka's settings", f"its type is {type(options).__name__}"
    elif foreign := [str(key) for key in options if _is_of_another_client(str(key))]:
        yield "KAFKA_OPTIONS", "a dict of librdkafka's settings, whose names have dots", f"it has {', '.join(foreign)}"


def _is_of_another_client(key: str) -> bool:
    """kafka-python and aiokafka write `security_protocol`. In confluent-kafka, only callbacks have such names."""
    return "_" in key and "." not in key and not key.endswith("_cb") and not key.startswith("on_")
