"""Detects the encoding of configuration files, and parses and writes the format of ``java.util.Properties``.

It is more lenient than Java: UTF-8, UTF-16 and byte order marks are accepted, and the invisible characters in text copied from a
web page count as whitespace. The caller opens the files and interprets the settings.
"""

import codecs
import logging
import re
from collections.abc import Iterator, Mapping

log = logging.getLogger("tinykraft.config")
# The order matters, because the byte order mark of UTF-32-LE begins with that of UTF-16-LE.
_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
# What counts as whitespace: Java's three characters, Unicode's special spaces, direction and byte order marks, and DOS's EOF.
BLANKS = " \t\f\xa0\u202f\u205f\u3000\u2060\ufeff\x1a" + "".join(map(chr, range(0x2000, 0x2010)))
_COMMENTS = ("#", "!")
# Group 1 is the name, up to the first unescaped `=`, `:` or blank. Group 2 is the value, which follows that separator.
_LINE = re.compile(rf"((?:\\.|[^\\=:{BLANKS}])*)[{BLANKS}]*[=:]?[{BLANKS}]*(.*)", re.DOTALL)
# A setting's name (7 or more characters) and `=` in single bytes, which shows that a file is not UTF-16. Chinese text in UTF-16
# can have such bytes by chance, so the name must follow the file's start (and a UTF-8 byte order mark), or a newline.
_NARROW_NAME = re.compile(rb"(?:\A(?:\xef\xbb\xbf)?|\n\0?)[a-z.]{7,200} ?=")
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
QUOTES = "\"'\u201c\u201d\u2018\u2019"
# Settings whose values may well be in quotes: a secret can be any text, and the JAAS parser accepts them.
_MAY_BE_QUOTED = ("password", "secret", "jaas.config")
_SETTING_NAME = re.compile(r"acks|retries|debug|[a-z]+([._][a-z0-9]+)+")  # Any other line may be a stray password.
_ESCAPED = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}


def decode(data: bytes, name: str) -> str:
    """Decode the bytes of the file `name`. A line that is not UTF-8 is read as Latin-1, as in Java, with a warning."""
    wide = _wide_encoding(data)
    if wide is not None:
        return data.decode(wide, "replace")
    lines = []
    for number, raw in enumerate(data.removeprefix(codecs.BOM_UTF8).splitlines(keepends=True), 1):
        try:
            lines.append(raw.decode())
        except UnicodeDecodeError:
            lines.append(raw.decode("latin-1"))
            if not lines[-1].lstrip(BLANKS).startswith(_COMMENTS):
                log.warning("%s, line %d is not UTF-8 and is read as Latin-1; if that is wrong, save it as UTF-8", name, number)
    return "".join(lines)


def _wide_encoding(data: bytes) -> str | None:
    """Detect UTF-16 or UTF-32. Without a byte order mark, UTF-16 shows by the zero byte in each ASCII character."""
    if _NARROW_NAME.search(data):
        # A file that mixes UTF-8 and UTF-16 lines ends here too. The caller can detect it by the zero bytes in the decoded text.
        return None
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding
    even_zeros, odd_zeros = data[0::2].count(0), data[1::2].count(0)
    if abs(even_zeros - odd_zeros) <= 1:  # a single stray zero byte is no evidence
        return None
    return "utf-16-be" if even_zeros > odd_zeros else "utf-16-le"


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
    for raw in re.split(r"\r\n|\r|\n", text):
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
