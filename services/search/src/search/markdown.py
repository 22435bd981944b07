"""Converts the Markdown of a post or a comment to one line of text, for the index or for an excerpt. Pure functions.

The conversion is rough, because it uses patterns and no parser. Every pattern is bounded, so that a text is read in linear time.
The index is built from the result of `to_plain_text`, so a change of that needs a new format version (`tables.SHAPE`).
"""

import re
from collections.abc import Iterable, Iterator
from itertools import accumulate, pairwise

from board_rules import excerpts
from board_rules.excerpts import Line
from board_rules.masks import mask, masked, unmask

from search.text import composed

# The web service gives a picture these by default, so they are not indexed.
_DEFAULT_ALT_TEXTS = ("Picture", "사진")
_LINK = re.compile(r"(!?)\[([^\[\]\n]{0,1000})\]\(([^()\n]{0,2000})\)")  # Groups: the `!` of a picture, the label, the URL.
_BLOCK_MARKER = re.compile(r"^ {0,3}(?:#{1,6}|>{1,9}|[-+*]) ", re.MULTILINE)  # Starts a heading, quotation or list item.
_HEADING = re.compile(r"^((?:> ?){0,9}) {0,3}#{1,6} ", re.MULTILINE)  # Group 1 has the marks of a quotation around it.
_STAR_BULLET = re.compile(r"^([> ]{0,40})\* (?!\* )", re.MULTILINE)
_AUTOLINK = re.compile(r"<(https?://[^\s<>]{1,2000})>")
_RULE = re.compile(r" {0,3}([-*_=])(?: ?\1){2,200} {0,9}")  # It may also underline a heading.
_TABLE_RULE = re.compile(r"(?=.*\|)(?=.*-)[-:|>\s]+")  # The line below a table's header, such as |---|---|.
_FENCE = re.compile(r"\s*+(?:`{3,}+|~{3,}+) ?\w*+\s*")  # With the name of the code's language.
_CODE = re.compile(r"(```.*?```|`[^`\n]+`)", re.DOTALL)
_ESCAPE = re.compile(r"\\([!-/:-@\[-`{-~])")  # A backslash before ASCII punctuation.
# Group 1 is the delimiter (`*`, `**`, `***` or `~~`), and 2 the text between a pair of them. Not `2**10`, `J*n` or `hello~~`.
_EMPHASIS = re.compile(r"((?<![*0-9A-Za-z])\*{2,3}|(?<![*\w])\*|(?<![~\w])~~)([^*~\s][^*~\n]{0,500})(?<!\s)\1")
# The two kinds of emphasis for excerpts, with the same groups. Their text may have tildes.
_STARS = re.compile(r"((?<![*0-9A-Za-z])\*{2,3}|(?<![*\w])\*)([^*\s][^*\n]{0,500})(?<!\s)\1")
# As on the pages, `_` and `~~` open only after a space or opening punctuation, and before the beginning of a word.
_AFTER_SPACE = r"""(?<![^\s([{"'“‘「『《〈<:,*])"""
_BEFORE_WORD = r"""(?=[^\W_]|[(\["'`<#$@*]|[^\x00-\x7f\s])"""
_UNDERSCORES = re.compile(rf"{_AFTER_SPACE}(__?){_BEFORE_WORD}([^_\n]{{1,500}})(?<!\s)\1(?!\w)")
# Group 1 is a text that is struck through. It may have single tildes, as in `~~3~5~~`.
_STRUCK_OR_TILDE = re.compile(rf"{_AFTER_SPACE}~~{_BEFORE_WORD}((?:[^~]|~(?!~)){{1,2000}})(?<!\s)~~|~")
# Looks like Markdown, but pages show it literally: `>>> apply`, `+ extra`, `- 3,000`, `- end -`, `*^^*` and `[News](update)`.
_LITERAL_PUNCTUATION = re.compile(
    r"^>>+ |^\+ |^([-*]) (?=[0-9]|.{0,200} \1$)|(?<!\*)\*[^\w\s*`]{1,8}\*|\](?=\([^()./#\n]{0,2000}\))", re.MULTILINE
)


def to_plain_text(markdown: str) -> str:
    """Convert Markdown roughly to one line of plain text. A picture becomes its alt text, and a link keeps its URL."""
    parts = _CODE.split(_BLOCK_MARKER.sub("", markdown))  # Even parts are prose, and odd parts are code.
    parts[::2], parts[1::2] = map(_plain_prose, parts[::2]), (code.strip("`") for code in parts[1::2])
    return composed(" ".join("".join(parts).split()))


def to_excerpt_text(markdown: str, *, shortens_quotations: bool = False) -> tuple[str, list[tuple[int, int]]]:
    """Convert Markdown to one line for an excerpt, and return it with the ranges that are struck through.

    Unlike `to_plain_text`, it keeps what changes the meaning: those ranges, and quotation marks around quotations.
    """
    # `mask` and `masked` hide literal punctuation from the patterns, and `unmask` restores it.
    parts = _CODE.split(_LITERAL_PUNCTUATION.sub(lambda match: masked(match[0]), mask(markdown)))
    parts[::2] = map(_excerpt_prose, parts[::2])
    parts[1::2] = (code if "\n" in code else masked(code.strip("`")) for code in parts[1::2])
    lines = list(_without_block_syntax(excerpts.lines_of("".join(parts))))
    if shortens_quotations:
        lines = excerpts.shorten_quotations(lines, excerpts.LENGTH_MAX)
    pieces = [composed(unmask(piece)) for piece in excerpts.one_line(lines).split("~~")]  # Every second one is struck through.
    ends = list(accumulate(map(len, pieces)))
    return "".join(pieces), list(zip(ends[::2], ends[1::2], strict=False))


def _excerpt_prose(markdown: str) -> str:
    text = _ESCAPE.sub(lambda escape: masked(escape[1]), _HEADING.sub(r"\1", markdown))
    text = _AUTOLINK.sub(r"\1", _LINK.sub(_link_text, _STAR_BULLET.sub(r"\1- ", text)))
    for _level in range(2):  # Bold text may have italic words.
        text = _STARS.sub(r"\2", text)
    return _UNDERSCORES.sub(r"\2", text)


def _without_block_syntax(lines: Iterable[Line]) -> Iterator[Line]:
    """Drop rules, fences and the bars of tables. Afterwards `~~` stands only around text that is struck through."""
    is_table = False
    for line, next_line in pairwise([*lines, Line("")]):
        if line.is_code:
            yield Line("" if _FENCE.fullmatch(line.text) else masked(line.text))
            continue
        content = line.text.lstrip("> ") if line.is_quoted else line.text
        prefix = line.text.removesuffix(content)
        is_table = "|" in content and (is_table or bool(_TABLE_RULE.fullmatch(next_line.text)))
        if _RULE.fullmatch(content) or (is_table and _TABLE_RULE.fullmatch(content)):
            continue
        if is_table:
            content = " · ".join(filter(None, map(str.strip, content.split("|"))))
        yield line._replace(text=prefix + _STRUCK_OR_TILDE.sub(_mask_literal_tildes, content))


def _mask_literal_tildes(match: re.Match[str]) -> str:
    return f"~~{match[1].replace('~', masked('~'))}~~" if match[1] else masked("~")


def _link_text(link: re.Match[str]) -> str:
    is_picture, label, url = link.groups()
    if not is_picture:
        return f" {label} " if url.startswith("/files/") else f"{label} ({url})"  # An attachment's URL is not worth searching.
    return " " if label in _DEFAULT_ALT_TEXTS else f" {label} "


def _plain_prose(markdown: str) -> str:
    text = _LINK.sub(_link_text, markdown)
    return _ESCAPE.sub(r"\1", _EMPHASIS.sub(r"\2", text))
