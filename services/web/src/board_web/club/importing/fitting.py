"""Shortens a message's Markdown to the limit of a post or comment: the deepest quotations first, the author's own words last.

A text is a series of passages, each with one depth of quotation. One depth is shortened: the passages that are quoted less
deeply stay whole, and the deeper ones become gaps. Time is linear in the text's length, and memory in the limit.
"""

import re
from collections import Counter
from dataclasses import dataclass, field, replace

from board_rules.excerpts import boundary

from board_web.club.importing.markdown_lines import QUOTED, lines_of

GAP = "[…]"
DEPTH_MAX = 10  # Deeper quotations count as this deep.
READ_FACTOR = 10  # At each depth, at most this many times the limit is held in memory.
LOOKAHEAD = 10_000  # How far behind a cut the end of a link is looked for.
_UNBREAKABLE = re.compile(
    r"""
    \\.                                                         # An escaped character.
    | !? \[ (?: \\. | [^][\\] | \[ [^][]*+ \] ){0,2000} \]      # A link or picture. Its label may hold a picture,
      \( (?: [^()\n] | \( [^()\n]*+ \) )* \)?                   # and its URL parentheses.
    | <? (?: https?:// | mailto: | www\. ) \S++                 # A bare URL.
    | (?<!`) (?P<ticks>`++) .{1,1000}? (?P=ticks)               # Inline code.
    | (?<!~) ~~ [^~\s] [^~]*+ ~~                                # Struck words, which would otherwise read as valid.
    """,
    re.VERBOSE,
)


@dataclass(frozen=True)
class Fitted:
    text: str
    lost_quotations: bool = False
    lost_own_words: bool = False


@dataclass
class _Passage:
    depth: int
    lines: list[str] = field(default_factory=list)
    is_cut: bool = False  # A gap follows the lines.

    @property
    def text(self) -> str:
        return "\n".join(self.lines)

    @property
    def is_gap(self) -> bool:
        return not self.lines


def fit(markdown: str, limit: int) -> Fitted:
    """Return a text of at most `limit` characters, with GAP where something is left out. A text that fits stays as it is."""
    if len(markdown) <= limit:
        return Fitted(markdown)
    passages = _read(markdown, limit)
    for depth in sorted({passage.depth for passage in passages if passage.depth}, reverse=True):
        if len(_write(_shorten(passages, depth, share=0))) <= limit:
            shortened = _shorten(passages, depth, _largest_share(passages, depth, limit))
            return Fitted(_write(shortened), lost_quotations=any(passage.is_cut for passage in shortened))
    return _fit_own_words(passages, limit)


def _read(markdown: str, limit: int) -> list[_Passage]:
    """Split a text into passages, without the empty lines between them. What cannot possibly be kept is cut at once."""
    passages: list[_Passage] = []
    read_max = READ_FACTOR * limit + LOOKAHEAD
    read_at_depth = Counter[int]()
    blank_line = None
    for line in lines_of(markdown):
        if line.is_blank:
            blank_line = line.text.rstrip()
            continue
        depth = min(line.depth, DEPTH_MAX)
        if read_at_depth[depth] > read_max:
            if depth == 0:
                continue  # The text will end long before this line.
            if not passages[-1].is_gap:
                passages.append(_Passage(depth, is_cut=True))
            continue
        if not passages or passages[-1].depth != depth:
            passages.append(_Passage(depth))
        elif blank_line is not None:
            passages[-1].lines.append(blank_line)
        text = line.text.rstrip()[:read_max]
        passages[-1].lines.append(text)
        read_at_depth[depth] += len(text) + 1
        blank_line = None
    return passages


def _write(passages: list[_Passage]) -> str:
    lines = []
    previous = None
    for passage in passages:
        if previous and previous.is_cut and passage.is_gap:
            continue  # One mark stands for adjacent gaps.
        if previous:
            lines.append((QUOTED * min(previous.depth, passage.depth)).rstrip())
        lines += passage.lines
        if passage.is_cut:
            lines.append(QUOTED * passage.depth + GAP)
        previous = passage
    return "\n".join(lines)


def _shorten(passages: list[_Passage], depth: int, share: int) -> list[_Passage]:
    """Leave each passage at `depth` at most `share` characters, and the deeper ones none."""
    shortened = []
    for passage in passages:
        if passage.depth > depth:
            shortened.append(_Passage(depth + 1, is_cut=True))
        elif passage.depth == depth and len(passage.text) > share:
            beginning = _beginning(passage.text, share)
            shortened.append(replace(passage, lines=[beginning] if beginning else [], is_cut=True))
        else:
            shortened.append(passage)
    return shortened


def _largest_share(passages: list[_Passage], depth: int, limit: int) -> int:
    """Find the share by binary search. With equal shares, each answer keeps the beginning of what it answers."""
    fitting = 0
    too_large = limit + 1
    while too_large - fitting > 1:
        share = (fitting + too_large) // 2
        if len(_write(_shorten(passages, depth, share))) <= limit:
            fitting = share
        else:
            too_large = share
    return fitting


def _fit_own_words(passages: list[_Passage], limit: int) -> Fitted:
    """Shorten a text that has no room for any quotation."""
    has_quotations = any(passage.depth for passage in passages)
    own_words = _write([passage for passage in passages if not passage.depth])
    if len(own_words) <= limit:  # Even the marks of the gaps give way to the author's words.
        return Fitted(own_words, lost_quotations=has_quotations)
    ending = f"\n\n{GAP}"
    beginning = _beginning(_write(_shorten(passages, depth=1, share=0)), limit - len(ending))
    text = (beginning + ending).lstrip("\n")
    return Fitted(text if len(text) <= limit else "", lost_quotations=has_quotations, lost_own_words=True)


def _beginning(text: str, room: int) -> str:
    """Return at most `room` characters from the start of a longer text, with its last code block closed."""
    end = room
    while end > 0:
        lines = list(lines_of(text[: _place_to_cut(text, end)].rstrip()))
        while lines and not lines[-1].content.strip():
            lines.pop()
        beginning = "\n".join(line.text for line in lines)
        if not lines or not lines[-1].closing_fence:
            return beginning
        closing = f"\n{QUOTED * lines[-1].depth}{lines[-1].closing_fence}"
        if len(beginning + closing) <= room:
            return beginning + closing
        end = room - len(closing)  # This is less than before, so the loop ends.
    return ""


def _place_to_cut(text: str, end: int) -> int:
    """Return the last position up to `end` that is inside no word and nothing unbreakable."""
    position = boundary(text, end) or _start_of_word(text, end)
    for span in _UNBREAKABLE.finditer(text, 0, position + LOOKAHEAD):
        if span.end() > position:
            return min(span.start(), position)
    return position


def _start_of_word(text: str, end: int) -> int:
    """Serve where `boundary` finds no place, as in a row of numbers. A single word that fills the room is cut."""
    space = max(text.rfind(" ", 0, end + 1), text.rfind("\n", 0, end + 1))
    return space if space > 0 else end
