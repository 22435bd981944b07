"""Converts the Markdown of a post or a comment to one line of text, for the index or for an excerpt. Pure functions.

The conversion is rough, because it uses patterns and no parser. Every pattern is bounded, so that a text is read in linear time.
The index is built from the result of `to_plain_text`, so a change of that needs a new format version (`tables.SHAPE`).
"""

import re

from board_rules import excerpts
from board_rules.masks import mask, masked, unmask

from search.text import composed

# The web service gives a picture these by default, so they are not indexed.
_DEFAULT_ALT_TEXTS = ("Picture", "사진")
_LINK = re.compile(r"(!?)\[([^\[\]\n]{0,1000})\]\(([^()\n]{0,2000})\)")  # Groups: the `!` of a picture, the label, the URL.
_BLOCK_MARKER = re.compile(r"^ {0,3}(?:#{1,6}|>{1,9}|[-+*]) ", re.MULTILINE)  # Starts a heading, quotation or list item.
_HEADING = re.compile(r"^ {0,3}#{1,6} ", re.MULTILINE)
_CODE = re.compile(r"(```.*?```|`[^`\n]+`)", re.DOTALL)
_ESCAPE = re.compile(r"\\([!-/:-@\[-`{-~])")  # A backslash before ASCII punctuation.
# Group 1 is the delimiter (`*`, `**`, `***` or `~~`), and 2 the text between a pair of them. Not `2**10`, `J*n` or `hello~~`.
_EMPHASIS = re.compile(r"((?<![*0-9A-Za-z])\*{2,3}|(?<![*\w])\*|(?<![~\w])~~)([^*~\s][^*~\n]{0,500})(?<!\s)\1")
# Looks like Markdown, but pages show it literally: `>>> apply`, `+ extra`, `- 3,000`, `- end -`, `*^^*` and `[News](update)`.
_LITERAL_PUNCTUATION = re.compile(
    r"^>>+ |^\+ |^([-*]) (?=[0-9]|.{0,200} \1$)|(?<!\*)\*[^\w\s*`]{1,8}\*|\](?=\([^()./#\n]{0,2000}\))", re.MULTILINE
)


def to_plain_text(markdown: str) -> str:
    """Convert Markdown roughly to one line of plain text. A picture becomes its alt text, and a link keeps its URL."""
    parts = _CODE.split(_BLOCK_MARKER.sub("", markdown))  # Even parts are prose, and odd parts are code.
    parts[::2], parts[1::2] = map(_plain_prose, parts[::2]), (code.strip("`") for code in parts[1::2])
    return composed(" ".join("".join(parts).split()))


def to_excerpt_text(markdown: str, *, shortens_quotations: bool = False) -> str:
    """Convert Markdown to one line for an excerpt. Unlike `to_plain_text`, it keeps quotations and strikethrough."""
    # `mask` and `masked` hide literal punctuation from the patterns, and `unmask` restores it.
    parts = _CODE.split(_LITERAL_PUNCTUATION.sub(lambda match: masked(match[0]), mask(markdown)))
    parts[::2] = map(_excerpt_prose, parts[::2])
    parts[1::2] = (code if code.startswith("```") else masked(code[1:-1]) for code in parts[1::2])
    lines = list(excerpts.lines_of("".join(parts)))
    if shortens_quotations:
        lines = excerpts.shorten_quotations(lines, excerpts.LENGTH_MAX)
    return composed(unmask(excerpts.one_line(lines)))


def _excerpt_prose(markdown: str) -> str:
    text = _ESCAPE.sub(lambda escape: masked(escape[1]), _HEADING.sub("", markdown))
    text = _LINK.sub(_link_text, text)
    return _EMPHASIS.sub(lambda match: match[0] if match[1] == "~~" else match[2], text)  # Strikethrough changes the meaning.


def _link_text(link: re.Match[str]) -> str:
    is_picture, label, url = link.groups()
    if not is_picture:
        return f" {label} " if url.startswith("/files/") else f"{label} ({url})"  # An attachment's URL is not worth searching.
    return " " if label in _DEFAULT_ALT_TEXTS else f" {label} "


def _plain_prose(markdown: str) -> str:
    text = _LINK.sub(_link_text, markdown)
    return _ESCAPE.sub(r"\1", _EMPHASIS.sub(r"\2", text))
