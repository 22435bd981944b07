"""Writes the Markdown that quotes a part of a user's text. It starts from the rendered HTML, so no cut leaves markup open.

`rewriting` turns the chosen part into Markdown. This module adds the author's name, and decides how much must be escaped.
"""

import re
from textwrap import indent

from board_web.shared.markup.elements import as_quotation
from board_web.shared.markup.rewriting import EVERYTHING, Escape, rewrite

_WORD_JOINER = "\u2060"
_USUAL_MARKS = re.compile(
    r"""
    [][`*_~<|]              # Inline markup.
    | !\Z                   # It would make a picture of a link that follows.
    | ^[-+\#>]              # The start of a list, a heading or a quotation.
    | (?<=\d) [.)] (?=[ ])  # The end of a list item's number.
    """,
    re.VERBOSE | re.MULTILINE,
)
_ALL_PUNCTUATION = re.compile(
    r"""
    (?P<markup> [][`*_~<|!] )
    | [!-/:-@\\^{}]         # The other ASCII punctuation.
    | (?<=\\)               # The place after a backslash,
    | (?<=[-;/&=]) \Z       # or after a last character that could change the meaning of what follows.
    """,
    re.VERBOSE,
)
_LAYOUT = re.compile(r"^[> ]*$|\s", re.MULTILINE)  # Empty lines, also quoted ones, and white space.
_NUMBERED_ITEM = re.compile(r"\d+[.)] ")
_LESS_THAN_NEAR_LINE_START = re.compile(r"^(\S ?)?<(?!\S)", re.MULTILINE)


def quotation(text: str, *, author: str, address: str, limit: int, selection: range | None = None) -> str:
    """Quote about `limit` characters of the `selection`, or else of the author's own words, under a link to `address`."""

    def write(escape: Escape) -> str:
        chosen = selection or EVERYTHING
        part = rewrite(text, escape, selection=chosen, limit=limit, skips_quotations=not selection)
        if part.markdown and part.has_own_words:
            quoted = _attributed(part.markdown, f"[{escape(author)}]({address})")
        else:  # Others' words are a quotation already, and do not get the author's name.
            quoted = rewrite(text, escape, selection=chosen, limit=limit).markdown
        return f"{quoted}\n\n".lstrip()

    safest = write(_escape_everything)
    for escape in (_escape_nothing, _escape_usual_marks):  # The member edits the result, so fewer escapes are better.
        draft = write(escape)
        if _means_the_same(draft, safest):
            return draft
    return safest


def _attributed(body: str, author_link: str) -> str:
    gap = "\n\n" if _NUMBERED_ITEM.match(body) else "\n"  # Most numbers cannot begin a list directly below a line.
    text = f"{author_link}{gap}{body}"
    if _LESS_THAN_NEAR_LINE_START.search(body):  # With only one space, "> i < n" would be masked as an emoticon.
        text = indent(text, " ", lambda line: True)
    return as_quotation(text)


def _means_the_same(draft: str, safest: str) -> bool:
    """Render the draft, and compare the two texts in their safest spelling."""
    respelled = rewrite(draft, _escape_everything).markdown
    return _LAYOUT.sub("", respelled) == _LAYOUT.sub("", safest)


def _escape_nothing(text: str) -> str:
    return text


def _escape_usual_marks(text: str) -> str:
    return _USUAL_MARKS.sub(r"\\\g<0>", text)


def _escape_everything(text: str) -> str:
    """Near paths and emoticons a backslash is no escape (`board_rules.masks`). An invisible word joiner breaks those patterns."""

    def escaped(punctuation: re.Match[str]) -> str:
        backslash = "\\" if punctuation["markup"] else ""
        return f"{_WORD_JOINER}{backslash}{punctuation[0]}"

    return _ALL_PUNCTUATION.sub(escaped, text)
