"""Refuses settings that are written in quotes, as in a shell. A properties file makes the quotes part of the name or value.

Many such values would be accepted with a wrong result: `log.dirs="/data"` names a relative directory, and `super.users="User:a"`
names nobody. A password is exempt, because it can be any text, and so is a setting without effect.
"""

import re
from collections.abc import Mapping

from tinykraft_wire.client.properties import QUOTES, advice_to_unquote

from tinykraft.config.dynamic import definition
from tinykraft.config.later import is_tuning
from tinykraft.config.setting import ConfigError
from tinykraft.config.unknown import is_unknown

_AT_THE_START = re.compile(rf"\s*[{QUOTES}]")
_IN_A_LIST = re.compile(rf"(^|,)\s*[{QUOTES}]")
# A certificate's subject may have quotes of its own, as in User:CN="Doe, Jane", but not at its start.
_IN_PRINCIPALS = re.compile(rf"(^|;)\s*(\w+:)?[{QUOTES}]")


def check_quotes(settings: Mapping[str, str]) -> None:
    """Raise ConfigError with the names of the settings that are in quotes. It shows no value."""
    if names := [name.strip(QUOTES) for name, text in settings.items() if _is_quoted(name, text)]:
        raise ConfigError(advice_to_unquote(names))


def _is_quoted(name: str, text: str) -> bool:
    bare_name = name.strip(QUOTES)
    if is_unknown(bare_name) or is_tuning(bare_name):
        return False
    if bare_name != name:
        return True
    if name.endswith("ssl.endpoint.identification.algorithm"):
        return False  # It is read without its quotes, because Compose files write its empty value as "".
    kind = definition(name).type
    if name == "super.users":
        return bool(_IN_PRINCIPALS.search(text))
    if kind == "list":
        return bool(_IN_A_LIST.search(text))
    return kind != "password" and bool(_AT_THE_START.match(text))
