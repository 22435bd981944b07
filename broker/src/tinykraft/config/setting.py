"""Defines `Setting`: the type and bounds of one setting, how its value is parsed, and the errors for invalid values.

Values are parsed as by Kafka's ``ConfigDef.parseType``. Files and stored metadata may also have the forms that only Python reads,
such as 86_400_000, and pass through `Setting.normalized` first.
"""

import math
import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

# Signs of a password in a name or a value; `user_` begins an option of JAAS, and an @ ends the password in a URL.
_SECRET = re.compile(
    r"passw|passphrase|secret|jaas|token|credential|certificate|keystore\.key|\buser_|PRIVATE KEY|@", re.IGNORECASE
)
HIDDEN = "[hidden]"
_BITS = {"short": 15, "int": 31, "long": 63}  # Bits without the sign.
_TRIMMED = "".join(map(chr, range(0x21)))  # What Java's `String.trim` removes.
_SPACES = " \t\n\v\f\r"  # What Java's regular expressions take for white space.
_WHOLE = re.compile(r"[+-]?(?:(?![^\0-\uffff])\d)+")  # `Long.parseLong` takes the digits of every script that fit into 16 bits.
# The numbers of `Double.parseDouble`.
_DOUBLE = re.compile(
    r"(?:(?P<decimal>[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)"
    r"|(?P<hex>[+-]?0x(?:[\da-f]+(?:\.[\da-f]*)?|\.[\da-f]+)p[+-]?\d+))[fd]?"
    r"|(?P<word>[+-]?(?-i:NaN|Infinity))",
    re.ASCII | re.IGNORECASE,
)


class ConfigError(Exception):
    """An invalid setting; the message names the key, the value and what is allowed."""


@dataclass(frozen=True)
class Password:
    """The value of a password setting. It prints as Kafka's placeholder, and only `value` reveals it."""

    value: str = field(repr=False)

    def __str__(self) -> str:
        return HIDDEN

    def __bool__(self) -> bool:
        return bool(self.value)


@dataclass(frozen=True)
class Setting:
    """One setting. `type` is Kafka's type name, such as int or list. `low` and `high` are inclusive bounds."""

    name: str
    type: str
    default: Any
    doc: str
    low: int | None = None
    high: int | None = None
    choices: tuple[str, ...] = ()
    topic: str | None = None  # The name of the topic setting for which this one is the default.
    dynamic: bool = False  # Whether it can be changed at run time.
    # The setting in a larger unit that applies when this one is not given: this one's default is then null, as in Kafka.
    coarser: str = ""
    unit_ms: int = 1  # Milliseconds in one of its units.
    # Why this broker does not use it. It is accepted because Kafka's shipped files and images have it; docs/broker.md lists it.
    without_effect: str = ""
    unsupported: str = ""  # Why no value but the default can be set for a topic.
    any_case: bool = False  # Whether its choices may be written in capitals as well.
    # Whether `listener.name.LISTENER.` may stand before its name, and whether `listener.name.LISTENER.MECHANISM.` may too.
    per_listener: bool = False
    per_mechanism: bool = False
    # The value that replaces any negative number at the start, where Kafka takes a negative one for "no limit".
    when_negative: int | None = None
    # For a list that is either a lone `*` or has entries of one form: their regular expression, and the form in words.
    wildcard_or: tuple[str, str] | None = None
    skips_empty: bool = False  # Whether a list drops empty entries. Other lists refuse them, and drop repeated ones.

    def parse(self, text: str) -> Any:
        """The typed value; raises ConfigError, which says what is allowed, if it is invalid."""
        text = text.strip(_TRIMMED).lower() if self.any_case else text.strip(_TRIMMED)
        if self.type == "password":
            return self._password(text)
        if self.type == "boolean":
            if text.lower() not in ("true", "false"):
                raise self._refusal(text, "true or false")
            return text.lower() == "true"
        if self.type in _BITS:
            return self._number(text)
        if self.type == "double":
            return self._fraction(text)
        if self.type == "list":
            return self._list(text)
        if self.choices and text not in self.choices:
            raise self._refusal(text, " or ".join(self.choices))
        return text

    def normalized(self, text: str) -> str:
        """Rewrite a value that only Python would read, so that `parse` gives it that meaning. Any other is only stripped."""
        text = text.strip()
        with suppress(ValueError):
            if self.type in _BITS and not _WHOLE.fullmatch(text):
                return str(int(text))
            if self.type == "double" and not _DOUBLE.fullmatch(text):
                return str(float(text))
        if self.type != "list":
            return text
        parts = [part.strip(_SPACES) for part in text.split(",")]
        stripped = [part.strip() for part in parts]  # Python also strips Unicode's other spaces.
        keeps_an_empty_part = "" in parts and not self.skips_empty
        if stripped != parts or keeps_an_empty_part:
            return ",".join(part for part in stripped if part)
        return text

    def parse_given(self, text: str) -> Any:
        """Parse a value that was given at the start, applying `when_negative`."""
        is_off = self.when_negative is not None and re.fullmatch(r"-0*[1-9][0-9]*", text.strip(_TRIMMED))
        return self.when_negative if is_off else self.parse(text)

    def parse_change(self, text: str) -> Any:
        """Parse a value for a topic or for a change at run time. An `unsupported` setting allows only its default."""
        value = self.parse(text)
        if self.unsupported and value != self.default:
            raise ConfigError(f"{self.name}={text.strip()} is not supported yet: {self.unsupported}")
        return value

    def _list(self, text: str) -> tuple[str, ...]:
        parts = [part.strip(_SPACES) for part in text.split(",")]
        if text and "" in parts and not self.skips_empty:
            raise self._refusal(text, "a list without empty entries; remove the extra comma")
        values = tuple(filter(None, parts if self.skips_empty else dict.fromkeys(parts)))
        if self.choices and not set(values) <= set(self.choices):
            raise self._refusal(text, "a list of " + ", ".join(self.choices))
        if self.wildcard_or and values != ("*",):
            pattern, form = self.wildcard_or
            if "*" in values or not all(re.fullmatch(pattern, value) for value in values):
                raise self._refusal(text, f"* alone, or a list of {form}")
        return values

    def _password(self, text: str) -> Password:
        """Reject a truncated PEM key: its other lines would be parsed as names of settings, and shown in the next error."""
        if text.count("-----BEGIN") > text.count("-----END"):
            raise ConfigError(f"{self.name} ends before its line -----END; in a file, end every line but the last with \\")
        return Password(text)

    def _number(self, text: str) -> int:
        bits = _BITS[self.type]
        low = self.low if self.low is not None else -(2**bits)
        high = self.high if self.high is not None else 2**bits - 1
        value = None
        with suppress(ValueError):  # Python limits the number of digits.
            value = int(text) if _WHOLE.fullmatch(text) else None
        if value is None:
            raise self._refusal(text, f"a whole number from {low} to {high}")
        if self.choices and str(value) not in self.choices:
            raise self._refusal(text, "one of " + ", ".join(self.choices))
        if not low <= value <= high:
            raise self._refusal(text, f"a whole number from {low} to {high}")
        return value

    def _fraction(self, text: str) -> float:
        value = -1.0  # Fails the range check below.
        if match := _DOUBLE.fullmatch(text):
            try:
                value = float.fromhex(match["hex"]) if match["hex"] else float(match["decimal"] or match["word"])
            except OverflowError:
                value = -math.inf if text.startswith("-") else math.inf
        if value < 0 or value > (self.high or math.inf):  # NaN passes, as in Kafka.
            raise self._refusal(text, f"a number from 0 to {self.high}" if self.high else "a number of 0 or more")
        return value

    def _refusal(self, text: str, allowed: str) -> ConfigError:
        return ConfigError(f"{self.name}={text} is not allowed: it takes {allowed}")

    def render(self, value: Any) -> str:
        """The value in the format of a properties file; a password is hidden."""
        if isinstance(value, bool):
            return str(value).lower()
        if isinstance(value, float) and not math.isfinite(value):
            return "NaN" if math.isnan(value) else "Infinity"
        if isinstance(value, float):
            # Java writes an exponent from ten million on, with as few digits as identify the number.
            forms = (f"{value:.{digits}E}" for digits in range(1, 17))
            return str(value) if value < 1e7 else re.sub(r"\+0?", "", next(form for form in forms if float(form) == value))
        return ",".join(value) if isinstance(value, tuple) else str(value)


def shown(name: str, text: str) -> str:
    """The value of an unknown setting for a message; Kafka's placeholder when it may be a password."""
    return HIDDEN if _SECRET.search(f"{name}={text}") else text


def closest(name: str, known: list[str], similarity: float = 0.6) -> str | None:
    """Return the most similar of the known names, or None if none reaches this similarity, which is from 0 to 1."""
    import difflib  # noqa: PLC0415 - a start without unknown names does not need it

    return next(iter(difflib.get_close_matches(name, known, n=1, cutoff=similarity)), None)


def nearest(name: str, known: list[str]) -> str:  # The "did you mean" suffix of an error message.
    near = closest(name, known)
    return f"; did you mean {near}?" if near else ""
