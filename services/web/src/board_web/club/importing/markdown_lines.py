"""Reads a message's Markdown line by line: how deeply a line is quoted, whether it is code, and which words it shows.

The real parser refuses long and costly texts, which are the ones that an import must shorten. This reader takes linear time.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

QUOTED = "> "
_LINE = re.compile(
    r"""^
    (?P<marks> (?: [ ]{0,3} > (?![^\s>]<) [ ]? ){0,100} )  # The emoticon >_< is no quotation.
    (?P<content> .* )
    """,
    re.VERBOSE | re.MULTILINE,
)
_OPENING_FENCE = re.compile(
    r"""
    (?P<indentation> [ ]*+ (?: (?: [-*+] | \d{1,3}[.)] ) [ ]++ )? )  # The fence may begin a list item.
    (?P<fence>
        `{3,}+ (?!.*`)          # With further backticks on the line, this is inline code.
        | ~~~ (?=[ ]?[a-z]*$)   # More tildes are decoration.
    )
    """,
    re.VERBOSE,
)
_LINK = re.compile(r"\[(?P<label>[^][]*+)\]\([^()]*+\)")
_ESCAPES_AND_EMPHASIS = str.maketrans("", "", "\\*`")


@dataclass(slots=True)
class Line:
    text: str  # The whole line, with its quotation marks.
    content: str  # The line without them.
    depth: int  # The author's own words have the depth 0.
    is_code: bool = False  # The fences count as code.
    closing_fence: str = ""  # If a code block is open after this line, the content of the line that would close it.

    @property
    def is_blank(self) -> bool:
        return not self.is_code and not self.content.strip()

    def words(self) -> str:
        """Return roughly what a reader sees, so that a mail's plain text and its HTML give the same result."""
        labels = _LINK.sub(r"\g<label>", self.content)
        words = " ".join(labels.translate(_ESCAPES_AND_EMPHASIS).split())
        if not words and "*" in labels:  # A row of asterisks is a divider, not emphasis.
            return "-" * labels.count("*")
        return words.lstrip("> ")  # Some mail programs indent the marks of older quotations.


def lines_of(markdown: str) -> Iterator[Line]:
    """Yield every line. Their texts, joined with newlines, are the Markdown again."""
    previous = Line("", "", 0)
    for parts in _LINE.finditer(markdown):
        line = Line(parts[0], parts["content"], parts["marks"].count(">"))
        if previous.closing_fence and line.depth >= previous.depth:
            _continue_code(line, previous)
        elif opening := _OPENING_FENCE.match(line.content):
            line.is_code = True
            line.closing_fence = " " * len(opening["indentation"]) + opening["fence"]
        yield line
        previous = line


def _continue_code(line: Line, previous: Line) -> None:
    fence = previous.closing_fence.strip()
    content = line.content.strip()
    is_closing = line.depth == previous.depth and content.startswith(fence) and not content.strip(fence[0])
    line.is_code = True
    line.depth = previous.depth  # Any further > belongs to the code.
    line.closing_fence = "" if is_closing else previous.closing_fence
