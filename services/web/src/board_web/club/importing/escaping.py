"""Writes Markdown that shows plain text as it was typed.

In the board's Markdown, a backslash does not always escape: in a file path, for example, it is text (`board_rules.masks`). So
each result is checked against those rules, and what cannot be escaped becomes a code span.
"""

import re

from board_rules.masks import mask, unmask

from board_web.shared.markup import links
from board_web.shared.markup.picture_addresses import unescaped

INDENT = "\N{NO-BREAK SPACE}"  # Markdown drops ordinary spaces at the start of a line, or takes them for code.
_QUOTATION_MARKS = re.compile(r"(?:>(?![^\s>]<) ?)*")  # >_< is no quotation.
_MARKS = r"""
      [*`|] | ~(?=~)
    | (?<![^\W_])_ | _(?![^\W_])                    # An underscore, unless it is within a word.
    | \](?=[(:]) | <(?=\w+:)                        # [label](target), [label]: target and <https://…>
    | \[ (?! [^\[\]]{0,200}+ \] (?![(:]) )          # The search for a missing ] would use up the renderer's budget.
    | ^[-+\#>] | ^=(?==)                            # A bullet, a heading, a quotation or an underline.
    | (?: (?<=^\d) | (?<=^\d\d) | (?<=^\d\d\d) ) [.)] (?!\S)  # The number of a list item.
"""
IN_LINE = re.compile(_MARKS, re.VERBOSE)
# A tilde at either end of a fragment, or brackets at its end, could form a mark with the neighbouring fragment.
IN_FRAGMENT = re.compile(rf"{_MARKS} | ^~ | [\]~]$ | \[(?=[^\[\]]*+\]$)", re.VERBOSE)
IN_LABEL = re.compile(rf"{_MARKS} | [\[\]~]", re.VERBOSE)


def markdown_of(text: str) -> str:
    """Return Markdown that shows plain text as it is. Only its quotations and URLs are formatted."""
    return "\n".join(_line(line) for line in text.expandtabs(4).splitlines()).strip("\n")


def _line(line: str) -> str:
    content = _QUOTATION_MARKS.sub("", line, count=1)
    depth = line.count(">") - content.count(">")
    content = content.rstrip()
    typed = content.lstrip()
    return "> " * depth + INDENT * (len(content) - len(typed)) + escape(typed, IN_LINE)


def escape(typed: str, marks: re.Pattern[str]) -> str:
    """Return Markdown for text without line breaks. `marks` says where it stands: IN_LINE, IN_FRAGMENT or IN_LABEL."""
    escaped = marks.sub(r"\\\g<0>", typed)
    if "\\" not in escaped:
        return escaped
    could_escape_neighbour = marks is not IN_LINE and typed.endswith("\\")
    if unmask(unescaped(mask(escaped))) == typed and not could_escape_neighbour:
        return escaped
    return as_code(typed, marks)


def as_code(typed: str, marks: re.Pattern[str]) -> str:
    """Like `escape`, but without relying on backslashes."""
    code = _code(typed) if marks is IN_LABEL else _code_around_urls(typed)
    return code if marks is IN_LINE else f"{code}\N{WORD JOINER}"  # The backticks of neighbouring fragments must not touch.


def _code_around_urls(typed: str) -> str:
    """Return the text as code spans. Its URLs stay outside, where they are links."""
    pieces = []
    position = 0
    for start, end in links.find(typed, on_read=lambda length: None):
        if typed.startswith(("http://", "https://"), start):
            pieces += [_code(typed[position:start]), f"<{typed[start:end]}>"]
            position = end
    return "".join([*pieces, _code(typed[position:])])


def _code(typed: str) -> str:
    if not typed.strip():
        return typed
    longest_run = max(map(len, re.findall("`+", typed)), default=0)
    fence = "`" * (longest_run + 1)
    return f"{fence} {typed} {fence}"
