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

from tinykraft.config.setting import ConfigError
from tinykraft.config.sources import PROVIDERS

ENVIRONMENT, FILE, DIRECTORY = (
    f"org.apache.kafka.common.config.provider.{kind}ConfigProvider" for kind in ("EnvVar", "File", "Directory")
)
_VARIABLE = re.compile(r"\$\{([^}:]*):(?:((?:[A-Za-z]:[\\/])?[^}:]*):)?([^}]*)\}")  # Provider, optional path with drive, and key.


@dataclass(frozen=True)
class Providers:
    """Resolves references with the providers listed in the setting `config.providers`. `read` returns a file's text, or None."""

    settings: Mapping[str, str]
    environment: Mapping[str, str]
    read: Callable[[str], str | None]

    def resolved(self) -> dict[str, str]:
        """Return all settings except those of the providers, with their references replaced."""
        others = {name: text for name, text in self.settings.items() if not name.startswith(PROVIDERS)}
        return {name: _VARIABLE.sub(partial(self._replacement, name), text) for name, text in others.items()}

    def _replacement(self, name: str, variable: re.Match[str]) -> str:
        provider, path, key = variable.groups("")
        if provider not in map(str.strip, self.settings.get(PROVIDERS, "").split(",")):
            return variable.group()
        value = self._value(f"{PROVIDERS}.{provider}", path, key)
        if value is None:
            raise ConfigError(f"{name}: {variable.group()} has no value; provide one, or write it in its place")
        return value

    def _value(self, prefix: str, path: str, key: str) -> str | None:
        kind = self.settings.get(f"{prefix}.class", "").strip()
        if kind == ENVIRONMENT:
            self._check_variable(f"{prefix}.param.allowlist.pattern", key)
            return None if path else self.environment.get(key)
        if kind not in (FILE, DIRECTORY):
            raise ConfigError(f"{prefix}.class={kind} is not supported: it takes {ENVIRONMENT}, {FILE} or {DIRECTORY}")
        path = os.path.normpath(path)
        self._check_path(f"{prefix}.param.allowed.paths", path)
        if kind == FILE:
            return parse_properties(self.read(path) or "").get(key)
        return None if os.path.basename(key) != key else self.read(os.path.join(path, key))

    def _check_variable(self, name: str, variable: str) -> None:
        pattern = self.settings.get(name, ".*")
        try:
            if not re.fullmatch(pattern, variable):
                raise ConfigError(f"{name} does not allow the variable {variable}")
        except re.error as error:
            raise ConfigError(f"{name}={pattern} is not a regular expression: {error}") from None

    def _check_path(self, name: str, path: str) -> None:
        allowed = [
            os.path.normpath(directory.strip()) for directory in self.settings.get(name, "").split(",") if directory.strip()
        ]
        if allowed and not any(os.path.join(path, "").startswith(os.path.join(directory, "")) for directory in allowed):
            raise ConfigError(f"{name} does not allow the path {path}")
