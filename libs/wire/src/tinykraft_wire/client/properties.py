"""Decodes configuration files, and parses and writes the format of ``java.util.Properties``.

Unlike in Java, files are UTF-8, and the invisible characters in text copied from a web page count as whitespace. The caller opens
the files and interprets the settings.
"""

import re
from collections.abc import Iterator, Mapping

# What counts as whitespace: Java's three characters, Unicode's special spaces, direction and byte order marks, and DOS's EOF.
BLANKS = " \t\f\xa0\u202f\u205f\u3000\u2060\ufeff\x1a" + "".join(map(chr, range(0x2000, 0x2010)))
_COMMENTS = ("#", "!")
# Group 1 is the name, up to the first unescaped `=`, `:` or blank. Group 2 is the value, which follows that separator.
_LINE = re.compile(rf"((?:\\.|[^\\=:{BLANKS}])*)[{BLANKS}]*[=:]?[{BLANKS}]*(.*)", re.DOTALL)
_LINE_END = re.compile(r"\r\n|\r|\n")
_NOT_UTF_8 = re.compile(r"[\udc80-\udcff]")  # The error handler "surrogateescape" turns each invalid byte into one of these.
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
QUOTES = "\"'\u201c\u201d\u2018\u2019"
# Settings whose values may well be in quotes: a secret can be any text, and the JAAS parser accepts them.
_MAY_BE_QUOTED = ("password", "secret", "jaas.config")
_SETTING_NAME = re.compile(r"acks|retries|debug|[a-z]+([._][a-z0-9]+)+")  # Any other line may be a stray password.
_ESCAPED = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}


def decode(data: bytes) -> str:
    """Decode a file as UTF-8. Only its comments may be in another encoding.

    Raises ValueError, which names the line and the remedy. It does not quote the line, which may have a password.
    """
    text = data.decode("utf-8-sig", "surrogateescape")
    lines = _LINE_END.split(text.rstrip())
    # A file of one line may be a password, and a line that continues a value is no comment, whatever they begin with.
    may_be_comment = len(lines) > 1
    for number, line in enumerate(lines, 1):
        if "\0" in line:
            raise ValueError(f"line {number} is UTF-16, as Windows PowerShell writes, or is not text; save the file as UTF-8")
        if may_be_comment and line.lstrip(BLANKS).startswith(_COMMENTS):
            continue
        if _NOT_UTF_8.search(line):
            raise ValueError(f"line {number} is not UTF-8; save the file as UTF-8")
        may_be_comment = not _ends_in_escape(line.rstrip(BLANKS))
    return text


def parse_properties(text: str) -> dict[str, str]:
    """Parse properties, with comments, continued lines, escapes, and `=`, `:` or a space as separator. Values are stripped."""
    properties: dict[str, str] = {}
    for line in _logical_lines(text):
        parts = _LINE.fullmatch(line)
        assert parts is not None, "the pattern takes any line"
        raw_name, raw_value = parts.groups()
        value = raw_value.rstrip(BLANKS)
        if _ends_in_escape(value):  # the first trailing space is escaped, so keep it
            value = raw_value[: len(value) + 1]
        properties[_unescaped(raw_name)] = _unescaped(value)
    return properties


def advice_on_quotes(properties: Mapping[str, str]) -> str:
    """Return a sentence that names the settings whose values are in quotes, or "" if there are none. It shows no value."""
    quoted = [name for name, value in properties.items() if len(value) > 1 and value[0] in QUOTES and value[-1] in QUOTES]
    names = [name for name in quoted if _SETTING_NAME.fullmatch(name) and not name.endswith(_MAY_BE_QUOTED)]
    return advice_to_unquote(names) if names else ""


def advice_to_unquote(names: list[str]) -> str:
    return f"quotes are part of a value in a properties file; remove those of {', '.join(names)}"


def _logical_lines(text: str) -> Iterator[str]:
    """Lines without comments; a line that ends with a backslash is joined with the next."""
    pending: str | None = None
    for raw in _LINE_END.split(text):
        line = raw.lstrip(BLANKS)
        if pending is None and (not line or line.startswith(_COMMENTS)):
            continue
        if line.rstrip(BLANKS).endswith((",\\", ", \\")):
            # Java would read a backslash and a trailing space as an escaped space. After a comma, a continued list is meant.
            line = line.rstrip(BLANKS)
        line = (pending or "") + line
        pending = line[:-1] if _ends_in_escape(line) else None
        if pending is None:
            yield line
    if pending:
        yield pending


def _ends_in_escape(text: str) -> bool:
    return (len(text) - len(text.rstrip("\\"))) % 2 == 1


def _unescaped(text: str) -> str:
    def replacement(match: re.Match[str]) -> str:
        escaped = match.group(1)
        return chr(int(escaped[1:], 16)) if len(escaped) > 1 else _ESCAPED.get(escaped, escaped)

    # Java escapes a character beyond U+FFFF as two surrogates. The round trip through UTF-16 joins them.
    return _ESCAPE.sub(replacement, text).encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def render_properties(values: Mapping[str, str]) -> str:
    """Format properties as ASCII lines that Java and `parse_properties` can read. Names are not escaped."""

    def escaped(match: re.Match[str]) -> str:  # one \uXXXX for each UTF-16 code unit
        return "".join(f"\\u{unit}" for unit in match.group().encode("utf-16-be").hex(" ", 2).split())

    unsafe = re.compile(r"[^!-~]|\\")  # anything but visible ASCII, and the backslash
    return "".join(f"{name}={unsafe.sub(escaped, value)}\n" for name, value in values.items())
