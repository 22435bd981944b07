"""Maps the subject of a client certificate to a user name by `ssl.principal.mapping.rules`. Source: ``SslPrincipalMapper``.

Rules are tried in order. `DEFAULT` is the subject itself; `RULE:pattern/replacement/` applies when the pattern matches all of it,
and may end in L or U for lower or upper case. Patterns are Python's, with Java's named groups and `$1`.
"""

import re
import warnings
from dataclasses import dataclass

from tinykraft.config import ConfigError

SETTING = "ssl.principal.mapping.rules"
_PART = r"((?:\\.|[^\\/])*)"  # a pattern or replacement: anything up to the next unescaped slash
_RULE = re.compile(rf"\s*(?:DEFAULT|RULE:{_PART}/{_PART}/([LU]?))\s*(?:,[\s,]*|\Z)")  # one rule, with the comma after it
_NAMED_GROUP = re.compile(r"(?<!\\)\(\?<(?=[A-Za-z])")  # the start of Java's (?<name>...), which is (?P<name>...) in Python
_REFERENCE = re.compile(r"\\(.)|\$(\d+)|\$\{(\w+)\}")  # in a replacement: an escaped character, $1, or ${name}


@dataclass(frozen=True)
class _Rule:
    """One mapping rule. A rule without a pattern is `DEFAULT`."""

    pattern: re.Pattern[str] | None
    replacement: str = ""
    case: str = ""

    def apply(self, subject: str) -> str | None:
        if self.pattern is None:
            return subject
        if not self.pattern.fullmatch(subject):
            return None
        # Every match is replaced, as in Kafka, although the first one usually covers the whole subject.
        name = self.pattern.sub(lambda match: _REFERENCE.sub(lambda part: _expand(part, match), self.replacement), subject)
        return {"L": name.lower(), "U": name.upper()}.get(self.case, name)


def _expand(part: re.Match[str], match: re.Match[str]) -> str:
    """Expand an escape or group reference. `$12` uses as many digits as form a group's number, or stays literal if none do."""
    escaped, digits, name = part.groups()
    if name is not None:
        return match[name] or ""
    if digits is None:
        return str(escaped)
    for end in range(len(digits), 0, -1):
        if int(digits[:end]) <= match.re.groups:
            return (match[int(digits[:end])] or "") + str(digits[end:])
    return part[0]


class PrincipalRules:
    """Maps the subject of a certificate to a user name. Raises ConfigError, naming the rule, if one cannot be parsed."""

    def __init__(self, text: str) -> None:
        self._rules: list[_Rule] = []
        rest = text.strip() or "DEFAULT"
        while rest:
            found = _RULE.match(rest)
            if found is None:
                raise ConfigError(f"{SETTING} is not allowed from {rest} on: it takes RULE:pattern/replacement/[LU] or DEFAULT")
            self._rules.append(_Rule(None) if found[1] is None else _Rule(_compiled(found[1], found[2]), found[2], found[3]))
            rest = rest[found.end() :]

    def name_of(self, subject: str) -> str | None:
        """Return the user name from the first matching rule, or None if no rule matches."""
        return next((name for rule in self._rules if (name := rule.apply(subject)) is not None), None)


def _compiled(text: str, replacement: str) -> re.Pattern[str]:
    try:
        # Python only warns about Java's nested character classes, and would give them another meaning.
        with warnings.catch_warnings(action="error"):
            pattern = re.compile(_NAMED_GROUP.sub("(?P<", text), re.ASCII)
    except (re.error, Warning) as error:
        raise ConfigError(f"{SETTING} has the pattern {text}, which is no regular expression of Python: {error}") from None
    for _, _, name in _REFERENCE.findall(replacement):
        if name and name not in pattern.groupindex:
            raise ConfigError(f"{SETTING} has the replacement {replacement}, but its pattern has no group {name}")
    return pattern
