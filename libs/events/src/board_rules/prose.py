"""The writer's own words in a text: all but code, quotations and addresses.

Time is linear in the length of a text. Code is recognized by the rules of the board's Markdown, without parsing the rest of it.
"""

import re
from collections.abc import Iterator

from board_rules.masks import mask, unmask

_ADDRESS = re.compile(r"(?:https?://|www\.|\]\(|\.[a-z]{2,6}/)[^\s)]*+", re.IGNORECASE)
_FENCE = re.compile(r"[\s>]*+(?:(?:[-*+]|\d{1,9}[.)])\s+)?(?P<marks>`{3,}+(?!.*`)|~~~(?= ?[a-z]*\s*$))(?P<rest>.*)")
_ITEM = re.compile(r"\s*+(?:[-*+]|\d{1,9}[.)])\s")
_BACKTICKS = re.compile("`+")
_HANGUL = re.compile("[가-힣]")
_STRING_OR_COMMENT = re.compile(r"""(["']).*|(?:#|//).*""")
_QUOTATION = re.compile(r"(?:^[ \t]*+(?:(?:[-*+]|\d{1,9}[.)])[ \t]++)*+>.*\n?)++", re.MULTILINE)


def prose_of(text: str) -> str:
    """Return the text with white space in place of code, quotations and addresses."""
    return _ADDRESS.sub("\n", "\n\n".join(map(_without_spans, _paragraphs(text))))


def _paragraphs(text: str) -> Iterator[str]:
    """What is between empty lines, without blocks of code."""
    lines: list[str] = []
    fence, is_in_list, last_tildes, position = "", False, text.rfind("~~~"), 0
    for line in text.splitlines(keepends=True):
        position += len(line)
        marks = _FENCE.match(line)
        if fence:
            fence = "" if marks and marks["marks"].startswith(fence) and not marks["rest"].strip() else fence
        # Tildes are mostly ornaments: they begin code only when it has an end.
        elif marks and (marks["marks"][0] == "`" or position <= last_tildes):
            fence = marks["marks"]
        elif line.strip() and (lines or is_in_list or not _is_indented_code(line)):
            is_in_list = bool(_ITEM.match(line)) or (is_in_list and (bool(lines) or line[0].isspace()))
            lines.append(line)
            continue
        yield "".join(lines)
        lines = []
    yield "".join(lines)


def _is_indented_code(line: str) -> bool:
    """People indent Korean paragraphs too."""
    return line.startswith(("    ", "\t")) and not _HANGUL.search(_STRING_OR_COMMENT.sub("", line))


def _unless_arrow(quotation: re.Match[str]) -> str:
    """Drop a quotation. A single line behind >> is none: pages show that as an arrow."""
    lines = quotation[0].strip()
    return quotation[0] if lines.startswith(">>") and "\n" not in lines else "\n"


def _without_spans(paragraph: str) -> str:
    """Code within a line ends at the next run of as many backticks as it began with."""
    paragraph = _QUOTATION.sub(_unless_arrow, mask(paragraph))
    runs = list(_BACKTICKS.finditer(paragraph))
    last = {run[0]: run.start() for run in runs}
    kept, start, opened = [], 0, ""
    for run in runs:
        if run[0] == opened:
            start, opened = run.end(), ""
        elif not opened and run.start() < last[run[0]] and not paragraph.endswith("\\", 0, run.start()):
            kept.append(paragraph[start : run.start()])
            opened = run[0]
    return unmask("\n".join([*kept, paragraph[start:]]))
