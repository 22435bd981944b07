"""A message of an archive, and how its text is published: without e-mail addresses, and with its punctuation as typed."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from board_rules.masks import mask, unmask

from board_web.markup.picture_addresses import unescaped

_LOCAL = "A-Za-zÀ-ž0-9._%+'=-"
# Pipermail writes " at ", also at the end of a line, and URLs have %40. The lookbehind keeps the search linear.
ADDRESS = re.compile(
    rf"(?P<marked><|(?i:mailto:))?(?<![{_LOCAL}])(?P<local>[{_LOCAL}]{{1,200}})"
    r"(?:[@＠]|%40| ?[(\[]at[)\]] ?|(?P<word>[\s>]{1,9}at[\s>]{1,9}))(?P<host>(?:[A-Za-z0-9-]{1,63}\.){1,8}[A-Za-z]{2,24})"
)
_CONTROLS = re.compile("[\x00-\x08\x0e-\x1f\ud800-\udfff]")
_LINE = re.compile(r"(?P<quotes>(?:>(?![^\s>]<) ?)*)(?P<indent>\s*)(?P<rest>.*)")  # >_< is no quotation.
# What Markdown could interpret: within a line, and at its start.
_MARKS = re.compile(r"[*`|]|~(?=~)|(?<![^\W_])_|_(?![^\W_])|\](?=[(:])|<(?=\w+:)|^[-+#>]|^=(?==)|(?:(?<=^\d)|(?<=^\d\d))[.)]")


@dataclass
class Message:
    id: str
    references: list[str]  # The ids of its ancestors, the nearest first.
    time: datetime
    name: str
    address: str  # In lower case; it may be empty.
    subject: str
    text: str
    files: list[tuple[str, bytes]]
    problems: list[str]
    is_markdown: bool = False


def without_addresses(text: str, is_author: Callable[[str], bool]) -> str:
    """Replace addresses by "…@…". "look at example.org" stays, unless it is in <> or an author has that address."""

    def replace(found: re.Match[str]) -> str:
        is_prose = found["word"] and not found["marked"] and not is_author(address_of(found))
        return found[0] if is_prose else f"{found['marked'] or ''}…@…"

    return ADDRESS.sub(replace, _CONTROLS.sub("", text))


def address_of(found: re.Match[str] | None) -> str:
    return f"{found['local']}@{found['host']}".lower().lstrip("'.-") if found else ""


def markdown_of(text: str) -> str:
    """Return Markdown that shows plain text as it is. Only its quotations and URLs are formatted."""
    lines = []
    for parts in filter(None, map(_LINE.match, text.expandtabs(4).splitlines())):
        typed = parts["rest"].rstrip()
        line = _MARKS.sub(r"\\\g<0>", typed)
        if "\\" in line and unmask(unescaped(mask(line))) != typed:  # Beside a path, for example, a backslash escapes nothing.
            fence = "`" * (typed.count("`") + 1)
            line = f"{fence} {typed} {fence}"
        lines.append("> " * parts["quotes"].count(">") + ("\N{NO-BREAK SPACE}" * len(parts["indent"]) + line).rstrip())
    return "\n".join(lines).strip("\n")
