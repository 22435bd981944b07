"""Resolves config providers: `${provider:key}` and `${provider:path:key}` in values, as in Strimzi's files (KIP-421).

Kafka's three providers are supported, and are read once at the start. Kafka leaves a reference without a value as it is; here it
is an error, because the text could become a password. Source: ``ConfigTransformer``.
"""

import os.path
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from tinykraft_wire.client.properties import parse_properties

PROVIDERS = "config.providers"
ENVIRONMENT, FILE, DIRECTORY = (
    f"org.apache.kafka.common.config.provider.{kind}ConfigProvider" for kind in ("EnvVar", "File", "Directory")
)
_VARIABLE = re.compile(r"\$\{([^}:]*):(?:((?:[A-Za-z]:[\\/])?[^}:]*):)?([^}]*)\}")  # Provider, optional path with drive, and key.
_USUAL_NAMES = {
    "env": ENVIRONMENT,
    "file": FILE,
    "dir": DIRECTORY,
    "directory": DIRECTORY,
}  # As in Kafka's and Strimzi's manuals.


class ProviderError(ValueError):
    """A reference has no value, or its provider is not supported or does not allow it."""


def referenced_keys(settings: Mapping[str, str]) -> set[str]:
    """Return the key of each reference, such as the name of an environment variable."""
    return {variable[3] for text in settings.values() for variable in _VARIABLE.finditer(text)}


def check_declared(settings: Mapping[str, str]) -> None:
    """Raise ProviderError for a reference to a provider of a usual name that is not listed. Kafka would use it as the value."""
    for name, text in settings.items():
        for provider, _, _ in _VARIABLE.findall(text):
            if provider in _USUAL_NAMES and not _is_listed(provider, settings):
                raise ProviderError(
                    f"{name} refers to the config provider {provider}, which is not declared; "
                    f"add {PROVIDERS}={provider} and {PROVIDERS}.{provider}.class={_USUAL_NAMES[provider]}"
                )


def _is_listed(provider: str, settings: Mapping[str, str]) -> bool:
    return provider in map(str.strip, settings.get(PROVIDERS, "").split(","))


@dataclass(frozen=True)
class Providers:
    """Resolves references with the providers listed in the setting `config.providers`. `read` returns a file's text, or None."""

    settings: Mapping[str, str]
    environment: Mapping[str, str]
    read: Callable[[str], str | None]

    def resolved(self) -> dict[str, str]:
        """Return all settings except those of the providers, with their references replaced. Raises ProviderError."""
        others = {name: text for name, text in self.settings.items() if not name.startswith(PROVIDERS)}
        return {name: _VARIABLE.sub(partial(self._replacement, name), text) for name, text in others.items()}

    def _replacement(self, name: str, variable: re.Match[str]) -> str:
        provider, path, key = variable.groups("")
        if not _is_listed(provider, self.settings):
            return variable.group()
        value = self._value(f"{PROVIDERS}.{provider}", path, key)
        if value is None:
            raise ProviderError(f"{name}: {variable.group()} has no value; provide one, or write it in its place")
        return value

    def _value(self, prefix: str, path: str, key: str) -> str | None:
        kind = self.settings.get(f"{prefix}.class", "").strip()
        if kind == ENVIRONMENT:
            self._check_variable(f"{prefix}.param.allowlist.pattern", key)
            return None if path else self.environment.get(key)
        if kind not in (FILE, DIRECTORY):
            raise ProviderError(f"{prefix}.class={kind} is not supported: it takes {ENVIRONMENT}, {FILE} or {DIRECTORY}")
        path = os.path.normpath(path)
        self._check_path(f"{prefix}.param.allowed.paths", path)
        if kind == FILE:
            return parse_properties(self.read(path) or "").get(key)
        return None if os.path.basename(key) != key else self.read(os.path.join(path, key))

    def _check_variable(self, name: str, variable: str) -> None:
        pattern = self.settings.get(name, ".*")
        try:
            if not re.fullmatch(pattern, variable):
                raise ProviderError(f"{name} does not allow the variable {variable}")
        except re.error as error:
            raise ProviderError(f"{name}={pattern} is not a regular expression: {error}") from None

    def _check_path(self, name: str, path: str) -> None:
        allowed = [
            os.path.normpath(directory.strip()) for directory in self.settings.get(name, "").split(",") if directory.strip()
        ]
        if allowed and not any(os.path.join(path, "").startswith(os.path.join(directory, "")) for directory in allowed):
            raise ProviderError(f"{name} does not allow the path {path}")
