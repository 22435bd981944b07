"""A message of an archive, and how its text is published: without e-mail addresses, and with its punctuation as typed."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from board_rules.masks import mask, unmask

from board_web.markup.picture_addresses import unescaped

_LATIN, _MARKUP = "A-Za-zÀ-ž0-9", "*?`{|}~"
_PLAIN = rf"{_LATIN}.!#$%&'+=^_\-"  # In a text, "/" and markup are taken for what precedes an address.
ATEXT = f"{_PLAIN}{_MARKUP}/"  # RFC 5322, with dots and accents.
AT = r"(?:\\?@|＠|%(?:25)*40|&#64;|\(a\)|--at--| ?[(\[]at[)\]] ?)"  # Also as URLs, HyperKitty and Mailman write it.
# Latin names are tried first, because Korean puts no space between an address and the next word.
HOST = r"(?P<host>(?:[A-Za-zÀ-ž0-9-]{1,63}+\.){1,8}(?:xn--[\w-]+|[A-Za-z]{2,24})|(?:[\w-]{1,63}+\.){1,8}[^\W\d_]{2,24})"
# A match has all addresses that touch each other. The lookbehind keeps the search linear.
_ADDRESSES = re.compile(
    rf'(?:(?<![{_PLAIN}])[{_PLAIN}]|(?:"[^"\n]{{1,64}}+"|[^\W{_PLAIN}]{{1,64}}+)(?=@))(?:[{_PLAIN}]*?[{_MARKUP}]{{0,3}}{AT}{HOST})+'
)
# Pipermail writes " at " in the list's language. Matches may overlap, as in "me at kim.lee at example.org".
_SPELLED = re.compile(
    rf"(?P<marked><|(?i:mailto:))?(?<![{_LATIN}])"
    rf"(?=(?P<local>[{ATEXT}]{{1,64}}+)[\s>]{{1,9}}+(?P<word>[^\s>]{{1,20}}+)[\s>]{{1,9}}+{HOST}(?P<closed>[>\]])?)"
)
_CONTROLS = re.compile("[\x00-\x08\x0e-\x1f\ud800-\udfff]")
_LINE = re.compile(r"(?P<quotes>(?:>(?![^\s>]<) ?)*)(?P<indent>\s*)(?P<rest>.*)")  # >_< is no quotation.
# What Markdown could interpret: within a line, and at its start.
_MARKS = re.compile(r"[*`|]|~(?=~)|(?<![^\W_])_|_(?![^\W_])|\](?=[(:])|<(?=\w+:)|^[-+#>]|^=(?==)|(?:(?<=^\d)|(?<=^\d\d))[.)]")
# A name, and the content or its place on disk. An album may be too large to be in memory at once.
File = tuple[str, bytes | Path]


@dataclass
class Message:
    id: str
    references: list[str]  # The ids of its ancestors, the nearest first.
    time: datetime
    name: str
    address: str  # In lower case; it may be empty.
    subject: str
    text: str
    files: list[File]  # In Markdown, the link destination `attachment:0` means the first.
    problems: list[str]  # Remarks for the command's report.
    is_markdown: bool = False
    losses: list[str] = field(default_factory=list)  # What is missing from the text. Both the post and the report say it.
    is_mail: bool = True  # Only mails are threaded by their subjects, and have footers.
    is_verbatim: bool = False  # The title and the text stay exactly as they are, with any addresses in them.
    readers: str = ""  # Who could read it on the board that exported it.
    address_key: str = ""  # The digest of the address, from a board that knew no more of this author.


def without_addresses(text: str, is_author: Callable[[str], bool]) -> str:
    """Replace addresses by "…@…". "look at example.org" stays, unless it is in <> or an author has that address."""
    text, kept, end = _ADDRESSES.sub("…@…", _CONTROLS.sub("", text)), [], 0
    for found in _SPELLED.finditer(text):
        is_marked = found["marked"] and (found["word"] == "at" or found["closed"])
        if found.end() >= end and (is_marked or is_author(address_of(found))):
            kept.append(text[end : found.end()])
            end = found.end("host")
    return "…@…".join([*kept, text[end:]])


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
