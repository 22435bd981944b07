"""Parses and writes JAAS login configurations: the value of Kafka's `sasl.jaas.config`, and Java's JAAS files.

It is more lenient than Java: the last semicolon may be missing, values need no quotes, and leftovers from YAML, shells and web
pages are accepted (backslashes of continued lines, escaped or typographic quotes). An error names a position, but never quotes
the text, which contains passwords. Modelled on Java's ``JaasConfig`` and ``sun.security.provider.ConfigFile``.
"""

import re
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.client.properties import BLANKS

FILE_PROPERTY = "java.security.auth.login.config"
EXAMPLE = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="…" password="…";'
_FLAGS = ("required", "requisite", "sufficient", "optional")  # one must follow the class name; which one is ignored
_QUOTES = "\"'\u201c\u201d\u2018\u2019"
# A string in double or single quotes, with backslash escapes, or in typographic double or single quotes, without escapes.
_STRING = r'"(?:\\.|[^"\\\n])*"' r"|'(?:\\.|[^'\\\n])*'" "|[\u201c\u201d][^\u201d\n]*\u201d|[\u2018\u2019][^\u2019\n]*\u2019"
# blank: whitespace, stray backslashes or a comment; mark: punctuation; word: any other text that does not open a comment.
_TOKEN = re.compile(
    rf"(?P<blank>[\s\\{BLANKS}]+|//[^\r\n]*|/\*.*?\*/)|(?P<string>{_STRING})|(?P<mark>[;={{}}])"
    rf"|(?P<word>(?!/\*)[^\s\\;={{}}{_QUOTES}{BLANKS}]+)",
    re.DOTALL,
)
_ESCAPE = re.compile(r"\\([0-3][0-7]{2}|[0-7]{1,2}|.)", re.DOTALL)  # an octal escape, or any escaped character
_ESCAPED = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


class JaasError(ValueError):
    """The text is not JAAS."""


@dataclass(frozen=True)
class LoginModule:
    """One entry: a Java class and its options."""

    name: str
    options: Mapping[str, str] = field(repr=False)


class _Token(NamedTuple):
    # "word", "string", "end", or the punctuation character itself.
    kind: str
    text: str
    position: int


def parse_module(text: str) -> LoginModule:
    """Parse the value of `sasl.jaas.config`. Raises JaasError if it is malformed."""
    tokens = _Tokens(_unwrapped(text))
    module = _module(tokens)
    while tokens.skip(";"):
        pass
    tokens.take("the end, as there is one login module, with one semicolon after all its options", "end")
    return module


def parse_file(text: str, system_properties: Mapping[str, str]) -> dict[str, list[LoginModule]]:
    """Parse a JAAS file, and return the login modules of each section, such as `KafkaServer`.

    In values, `${name}` is a system property. Raises JaasError if the text is malformed.
    """
    tokens = _Tokens(text)
    sections: dict[str, list[LoginModule]] = {}
    while not tokens.skip("end"):
        modules = sections.setdefault(tokens.take("the name of a section, such as KafkaServer", "word", "string"), [])
        tokens.take("{", "{")
        while not tokens.skip("}"):
            module = _module(tokens)
            options = {name: _expanded(value, system_properties) for name, value in module.options.items()}
            modules.append(LoginModule(module.name, options))
        tokens.skip(";")
    return sections


def java_system_properties(java_options: str) -> dict[str, str]:
    """Return the `-Dname=value` system properties among the options of a JVM, as in `KAFKA_OPTS`."""
    # The value may be in double quotes, in single quotes or bare, so two of its three groups are empty.
    matches = re.findall(r"""(?:^|[\s"'])-D([^\s=]+)==?(?:"([^"]*)"|'([^']*)'|([^\s"']*))""", java_options)
    return {name: "".join(value) for name, *value in matches}


def render_module(name: str, options: Mapping[str, str]) -> str:
    """Format a value for `sasl.jaas.config` that Java and `parse_module` can read. Option names are not quoted."""
    escapes = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"})
    return " ".join([name, "required", *(f'{key}="{value.translate(escapes)}"' for key, value in options.items())]) + ";"


class _Tokens:
    """The tokens of a text, which the parser consumes from the front with `skip` (optional) and `take` (mandatory)."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._remaining: deque[_Token] = deque()
        position = 0
        while position < len(text):
            match = _TOKEN.match(text, position)
            if match is None:
                raise JaasError(f"the quote or comment at {self._line_and_column(position)} is not closed")
            if match.lastgroup == "string":
                self._remaining.append(_Token("string", _ESCAPE.sub(_unescaped, match[0][1:-1]), position))
            elif match.lastgroup != "blank":
                self._remaining.append(_Token(match["mark"] or "word", match[0], position))
            position = match.end()
        self._remaining.append(_Token("end", "", position))

    @property
    def next(self) -> _Token:
        return self._remaining[0]

    def skip(self, kind: str) -> bool:
        """Return whether the next token is of this kind, and if so consume it, unless it is the end."""
        is_next = self.next.kind == kind
        if is_next and kind != "end":
            self._remaining.popleft()
        return is_next

    def take(self, what: str, *kinds: str) -> str:
        """Consume a token of one of these kinds and return its text, or raise an error that says that `what` was expected."""
        token = self.next
        if not any(self.skip(kind) for kind in kinds):
            raise self.error(what)
        return token.text

    def error(self, what: str) -> JaasError:
        return JaasError(f"at {self._line_and_column(self.next.position)}, expected {what}; an entry looks like {EXAMPLE}")

    def _line_and_column(self, position: int) -> str:
        line, column = self._text.count("\n", 0, position) + 1, position - self._text.rfind("\n", 0, position)
        return f"line {line}, column {column}"


def _module(tokens: _Tokens) -> LoginModule:
    """Parse one entry: `CLASS FLAG name=value ... ;`."""
    name = tokens.take("the class of a login module", "word")
    if tokens.next.text.lower() not in _FLAGS:
        raise tokens.error("the word required")
    tokens.take("the word required", "word")
    options = {}
    while not tokens.skip(";") and tokens.next.kind not in ("end", "}"):
        key = tokens.take("the name of an option, or a semicolon", "word", "string")
        tokens.take("=", "=")
        options[key] = tokens.take("a value in double quotes", "string", "word")
    return LoginModule(name, options)


def _unwrapped(text: str) -> str:
    """Strip outer quotes and escapes that were meant for a shell or YAML, which an env file passes on literally."""
    text = text.strip(BLANKS + "\r\n")
    if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'":
        text = text[1:-1]
    has_escaped_quotes = re.match(r'[^"\']*=\s*\\"', text)  # the first quoted value begins with \" instead of "
    return re.sub(r'\\(["\\])', r"\1", text) if has_escaped_quotes else text


def _unescaped(match: re.Match[str]) -> str:
    escaped = match[1]
    return chr(int(escaped, 8)) if escaped[0] in "01234567" else _ESCAPED.get(escaped, escaped)


def _expanded(value: str, system_properties: Mapping[str, str]) -> str:
    def replacement(match: re.Match[str]) -> str:
        if match[1] not in system_properties:
            # Otherwise the placeholder itself would become the password.
            raise JaasError("a value has a placeholder ${…} that no -Dname=value in KAFKA_OPTS defines")
        return system_properties[match[1]]

    return re.sub(r"\$\{([^${}]+)\}", replacement, value)
