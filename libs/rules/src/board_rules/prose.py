"""Extracts the prose of a Markdown text, without code, quotations and URLs, so that an `@name` in those mentions nobody.

It runs in linear time. Code is recognized by the rules of the board's Markdown, without parsing the rest.
"""

import re
from collections.abc import Iterator

from board_rules.masks import mask, unmask

_ADDRESS = re.compile(r"(?:https?://|www\.|\]\(|\.[a-z]{2,6}/)[^\s)]*+", re.IGNORECASE)  # A URL, or the target of a link.
# A code fence (``` or ~~~), perhaps after quotation marks or a list marker.
_FENCE = re.compile(r"[\s>]*+(?:(?:[-*+]|\d{1,9}[.)])\s+)?(?P<marks>`{3,}+(?!.*`)|~~~(?= ?[a-z]*\s*$))(?P<rest>.*)")
_ITEM = re.compile(r"\s*+(?:[-*+]|\d{1,9}[.)])\s")  # The marker of a list item.
_BACKTICKS = re.compile("`+")
_HANGUL = re.compile("[가-힣]")
_STRING_OR_COMMENT = re.compile(r"""(["']).*|(?:#|//).*""")  # Code may have Korean in these, so they do not count as prose.
# Consecutive lines that begin with `>`, perhaps after list markers.
_QUOTATION = re.compile(r"(?:^[ \t]*+(?:(?:[-*+]|\d{1,9}[.)])[ \t]++)*+>.*\n?)++", re.MULTILINE)


def prose_of(text: str) -> str:
    """Return the text with white space in place of code, quotations and addresses."""
    return _ADDRESS.sub("\n", "\n\n".join(map(_without_spans, _paragraphs(text))))


def _paragraphs(text: str) -> Iterator[str]:
    """Yield the paragraphs of the text, leaving out fenced and indented code blocks."""
    lines: list[str] = []
    fence = ""  # The marks that opened the current code block, if any.
    is_in_list = False
    last_tildes, position = text.rfind("~~~"), 0  # Indexes into the text. `position` is the end of the current line.
    for line in text.splitlines(keepends=True):
        position += len(line)
        marks = _FENCE.match(line)
        if fence:
            fence = "" if marks and marks["marks"].startswith(fence) and not marks["rest"].strip() else fence  # a closing fence
        # People mostly type tildes as decoration, so they open a code block only if a closing fence follows.
        elif marks and (marks["marks"][0] == "`" or position <= last_tildes):
            fence = marks["marks"]
        elif line.strip() and (lines or is_in_list or not _is_indented_code(line)):
            # Indented lines in a list are no code. A list ends at the first new paragraph that is not indented.
            is_in_list = bool(_ITEM.match(line)) or (is_in_list and (bool(lines) or line[0].isspace()))
            lines.append(line)
            continue
        yield "".join(lines)  # A blank line or a line of code ends the paragraph.
        lines = []
    yield "".join(lines)


def _is_indented_code(line: str) -> bool:
    """Whether a line is indented code. A line of Korean prose is not, because people also indent Korean paragraphs."""
    return line.startswith(("    ", "\t")) and not _HANGUL.search(_STRING_OR_COMMENT.sub("", line))


def _unless_arrow(quotation: re.Match[str]) -> str:
    """Drop a quotation, unless it is a single line that begins with >>, which pages show as an arrow."""
    lines = quotation[0].strip()
    return quotation[0] if lines.startswith(">>") and "\n" not in lines else "\n"


def _without_spans(paragraph: str) -> str:
    """Remove quotations and inline code. A code span ends at the next run of as many backticks as it began with."""
    paragraph = _QUOTATION.sub(_unless_arrow, mask(paragraph))  # `mask` hides literal punctuation, as in >_< and I`m.
    runs = list(_BACKTICKS.finditer(paragraph))
    last_starts = {run[0]: run.start() for run in runs}  # A run opens a span only if an equal run follows.
    pieces, start, opener = [], 0, ""  # The pieces of prose, where the next piece starts, and the backticks of the open span.
    for run in runs:
        if run[0] == opener:
            start, opener = run.end(), ""
        elif not opener and run.start() < last_starts[run[0]] and not paragraph.endswith("\\", 0, run.start()):
            pieces.append(paragraph[start : run.start()])
            opener = run[0]
    return unmask("\n".join([*pieces, paragraph[start:]]))
