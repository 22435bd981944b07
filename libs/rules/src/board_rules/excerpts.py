"""Shortens Markdown texts to one-line excerpts for lists, search results and notifications, without changing their meaning.

Quotations stay marked, and are shortened before the writer's own words. A cut gets an ellipsis, and falls between words. A "mark"
is Markdown punctuation, such as `>` or `~~`. All functions run in linear time.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

LENGTH_MAX = 200
# Whitespace is collapsed, so more is read than shown. The rest is read only if the beginning has one of NEEDS_REST, because the
# reply to a quotation and the end of a strike-through may be anywhere.
READ_MAX = 4 * LENGTH_MAX
NEEDS_REST = (">", "~~")
WORD_MAX = 40  # A longer run without white space may be a sentence, in a script that has no spaces.
NUMBER_WORDS_MAX = 6  # A number may be several words, as in "+82 10 1234 5678".
ELLIPSIS, LINE_BREAK = "…", " ¶ "
# Code points that belong to the previous one: the zero-width joiner, Hangul's vowels and finals, skin tones, and flag tags.
_JOINS = re.compile("[\u200d\u1160-\u11ff\uff9e\uff9f\U0001f3fb-\U0001f3ff\U000e0020-\U000e007f]")
_FLAG_LETTERS = "".join(map(chr, range(0x1F1E6, 0x1F200)))  # Regional indicators; two of them make a flag.
_VIRAMA = 9  # The Unicode combining class of the sign that joins two consonants in Indic scripts.
_THAI = "\u0e00"  # The scripts that are written without spaces, and emoji, have code points from here on.
_ADDRESS = re.compile(r"://|www\.|\.[a-z]{2,6}\b|\]\(")  # A sign of a URL or a Markdown link.
# A line that begins with `>`, perhaps after a list marker. As on the rendered pages, >_< and the arrow >>> are not quotations.
_QUOTATION = re.compile(r"""(?: {0,3}|\s*+(?:[-*+]|\d{1,3}[.)])\s++)(?!>>> )>++(?:\s|[^\W_]|- |["'“‘*`\[]|$)""")
_QUOTATION_MARK = re.compile(r"^(\s*+(?:(?:[-*+]|\d{1,3}[.)])\s++)?)>")  # The `>`, after any indentation and list marker.
_FENCE = re.compile(r"\s*+(?P<fence>`{3,}+(?!.*`)|~~~(?= ?[a-z]*$))(?P<rest>.*)")  # A code fence, and the text after it.
_TABLE_RULE = re.compile(r"(?=.*\|)(?=.*--)[-:|\s]+")  # The line below a table's header, such as |---|---|.
_NUMBER_START = re.compile(r"(?:[-+] ?)?\d")
# Group 1 is the path of an uploaded picture. Escapes and inline code match too, so that a picture inside them is skipped.
_CODE_OR_PICTURE = re.compile(
    r"\\.|``.*?``|`[^`]*+`|!\[(?:[^][\\]|\\.|\[[^][]*+\])*\]"
    r"\((/pictures/[0-9a-f]{24}-[0-9]{1,5}x[0-9]{1,5}\.(?:page\.)?(?:jpg|png|webp))[ )]"
)
_MARK = re.compile("[“”]|~+|`+")


class Line(NamedTuple):
    """A line of Markdown as it was typed, including its indentation and any `>`."""

    text: str
    is_quoted: bool = False
    is_code: bool = False


_OMITTED = Line(f"> {ELLIPSIS}", is_quoted=True)


def excerpt(text: str) -> str:
    """Return the beginning of a Markdown text as one line of Markdown, with about LENGTH_MAX characters.

    This is the field `excerpt` of the REST API. If it is cut at the full length, it lacks the ellipsis; `with_ellipsis` adds it.
    """
    beginning = text[:READ_MAX]
    if len(beginning) == READ_MAX and not any(mark in beginning for mark in NEEDS_REST):  # Drop the rest unread.
        text = f"{beginning[: boundary(beginning, READ_MAX - 1)] or beginning} {ELLIPSIS}"
    line = one_line(shorten_quotations(list(_first_lines(text)), LENGTH_MAX))
    _, part, suffix = window(line, 0, LENGTH_MAX + len(f" {ELLIPSIS}"))
    # Leave out a plain ellipsis if `with_ellipsis` will add it later, so that the text can use the whole length.
    return part if suffix.strip() == ELLIPSIS and with_ellipsis(part) != part else cut(line)


def _first_lines(markdown: str) -> Iterator[Line]:
    """Yield lines until the unquoted ones alone fill an excerpt. Stopping early matters, since lists do this for every post."""
    own_lines = 0
    for line in lines_of(markdown):
        yield line
        own_lines += bool(not line.is_quoted and _inline(line).strip())
        if own_lines > LENGTH_MAX:  # Each of these lines adds at least one character.
            return


def first_picture(markdown: str) -> str | None:
    """Return the path of the first uploaded picture that a text shows, outside of quotations and marked code."""
    if "](/pictures/" not in markdown:
        return None
    lines = (line.text for line in lines_of(markdown) if not (line.is_code or line.is_quoted))
    return next((match[1] for line in lines for match in _CODE_OR_PICTURE.finditer(line) if match[1]), None)


def with_ellipsis(stored: str) -> str:
    """Add the missing ellipsis to a result of `excerpt`. An excerpt within one character of LENGTH_MAX is assumed to be cut."""
    is_unmarked = len(stored) >= LENGTH_MAX - 1 and not stored.rstrip("”~`").endswith(ELLIPSIS)
    return f"{stored} {ELLIPSIS}" if is_unmarked else stored


def shorten(lines: Iterable[Line], limit: int) -> str:
    """Return the text of these lines, with about `limit` characters at most."""
    return cut("\n".join(line.text for line in shorten_quotations(list(lines), limit)), limit)


def lines_of(markdown: str) -> Iterator[Line]:
    """Yield the lines of a text, each classified as quotation, fenced code or neither. Nothing else is parsed."""
    lines, fence = markdown.splitlines(), ""
    last_tildes = max((index for index, line in enumerate(lines) if line.strip() == "~~~"), default=0)
    for index, line in enumerate(lines):
        marks = _FENCE.match(line)
        if fence:
            yield Line(line, is_code=True)
            fence = "" if marks and marks["fence"].startswith(fence) and not marks["rest"].strip() else fence  # a closing fence
        # People mostly type tildes as decoration, so they open a code block only if a closing fence follows.
        elif marks and index < (len(lines) - 1 if marks["fence"][0] == "`" else last_tildes):
            fence = marks["fence"]
            yield Line(line, is_code=True)
        else:
            # A lone line that begins with >> is an arrow, and one like `> text <` is emphasis. Neither is a quotation.
            is_arrow = line.startswith(">>") and not any(other.startswith(">") for other in _neighbours(lines, index))
            yield Line(line, is_quoted=bool(_QUOTATION.match(line)) and not is_arrow and not line.rstrip().endswith(" <"))


def _neighbours(lines: list[str], index: int) -> list[str]:
    return lines[max(0, index - 1) : index] + lines[index + 1 : index + 2]


def shorten_quotations(lines: list[Line], limit: int) -> list[Line]:
    """Shorten the quotations to equal shares of the room that the unquoted lines leave within `limit` characters."""
    groups = [list(group) for _, group in groupby(filter(lambda line: line.text.strip(), lines), attrgetter("is_quoted"))]
    quotations = sum(group[0].is_quoted for group in groups)
    if not quotations or len(groups) == 1 or sum(map(_length, groups)) <= limit:
        return lines
    room = (limit - sum(_length(group) for group in groups if not group[0].is_quoted)) // quotations
    room -= _length([_OMITTED])
    result, room_left, is_cut = list[Line](), room, False  # `room_left` is that of the current quotation.
    for line in lines:
        if not line.text.strip():
            if result and result[-1].text.strip():
                result.append(line)
        elif not line.is_quoted:
            result.append(line)
            room_left, is_cut = room, False
        elif is_cut:
            continue
        elif len(line.text) <= room_left:
            result.append(line)
            room_left -= _length([line])
        else:
            part, is_cut = cut(line.text, max(0, room_left)), True
            result.append(Line(part, is_quoted=True) if ">" in part else _OMITTED)  # The cut may have lost the `>`.
    return result


def _length(lines: list[Line]) -> int:
    return sum(len(line.text) + len(LINE_BREAK) for line in lines)


def one_line(lines: Iterable[Line]) -> str:
    """Join lines, with “ ” around quotations, backticks around code, and LINE_BREAK where two numbers would read as one."""
    parts = []
    for is_quoted, group in groupby(filter(lambda line: line.text.strip(), lines), attrgetter("is_quoted")):
        if is_quoted:
            quoted = (_QUOTATION_MARK.sub(r"\1", line.text) for line in group)
            parts.append(f"“{_joined(quoted)}”")
        else:
            parts.append(_joined(map(_inline, group)))
    return " ".join(filter(None, parts))


def _inline(line: Line) -> str:
    """Return a line as inline Markdown: code gets backticks, and fences and the rules of tables become empty."""
    if not line.is_code:
        return "" if _TABLE_RULE.fullmatch(line.text) else line.text
    marks = _FENCE.match(line.text)
    code = (line.text if marks is None else marks["rest"]).strip()
    if not code or (marks and " " not in code):  # A single word after a fence is the name of the language, and not code.
        return ""
    return f"`` {code} ``" if "`" in code else f"`{code}`"


def _joined(lines: Iterable[str]) -> str:
    parts: list[str] = []
    for line in filter(None, (" ".join(line.split()) for line in lines)):
        if parts:
            parts.append(LINE_BREAK if parts[-1][-1].isdigit() and _NUMBER_START.match(line) else " ")
        parts.append(line)
    return "".join(parts)


def cut(text: str, limit: int = LENGTH_MAX) -> str:
    """Return the text, or as much of its beginning as fits into `limit` characters and an ellipsis."""
    return "".join(window(text, 0, limit))


def window(text: str, begin: int, limit: int = LENGTH_MAX) -> tuple[str, str, str]:
    """Return (prefix, part, suffix), where the part has up to `limit` characters of the text from `begin` on.

    Prefix and suffix have an ellipsis where text is left out. They also open and close any span (see `_spans`) that was cut.
    """
    end = len(text) if len(text) - begin <= limit else begin + boundary(text[begin:], max(0, limit - len(f" {ELLIPSIS}")))
    if end - begin == len(text):  # the whole text fits
        return "", text, ""
    part, spans = text[begin:end].rstrip(), sorted(_spans(text))
    prefix = "".join(opening for start, stop, opening, _ in spans if start < begin < stop) + ELLIPSIS if begin else ""
    if end == len(text):
        return prefix, part, ""
    closings = "".join(closing for start, stop, _, closing in reversed(spans) if start < begin + len(part) < stop)
    space = " " if part and text[begin + len(part)].isspace() else ""  # no space if the cut is inside a word
    return prefix, part, space + ELLIPSIS + closings


def _spans(text: str) -> Iterator[tuple[int, int, str, str]]:
    """Yield the start, the end and the two marks of each outermost quotation, strike-through and piece of code."""
    starts: dict[str, int] = {}  # Where each mark that is still open began.
    depth = 0  # of nested quotations
    for match in _MARK.finditer(text):
        mark, before, after = match[0], text[match.start() - 1 : match.start()], text[match.end() : match.end() + 1]
        if mark == "“":
            depth += 1
            starts.setdefault(mark, match.start())
        elif mark == "”":
            if depth == 1:
                yield starts.pop("“"), match.end(), "“", "”"
            depth = max(0, depth - 1)
        elif mark in starts and (mark != "~~" or before.strip()):  # A closing ~~ cannot follow a space.
            yield starts.pop(mark), match.end(), mark, mark
        elif mark in ("`", "``", "```") or (mark == "~~" and after.strip() and not before.isalnum()):  # ~~ must begin a word
            starts.setdefault(mark, match.start())


def boundary(text: str, position: int) -> int:
    """Return the last index up to `position` that is not inside a word, a number, a URL or a grapheme."""
    start = position
    while start and not text[position].isspace() and not text[start - 1].isspace():
        start -= 1
    if position - start > WORD_MAX and (cut_in_run := _boundary_in_run(text, start, position)):
        return cut_in_run
    # Cutting "3 million" after "3" would change its meaning, so an excerpt never ends with a number.
    for word in reversed(text[:start].rsplit(None, NUMBER_WORDS_MAX)[-NUMBER_WORDS_MAX:]):
        if len(word) > WORD_MAX or not any(map(str.isdigit, word)) or _ADDRESS.search(word):
            break
        start = text.rindex(word, 0, start)
    return start


def _boundary_in_run(text: str, start: int, position: int) -> int:
    """Return an index at which a long run without whitespace can be cut, or 0 if there is none."""
    address = _ADDRESS.search(text, start, position + WORD_MAX)
    ends = range(min(position, address.start()) if address else position, start, -1)
    for end in ends:  # Scripts without spaces can be cut after any character, except next to a number.
        before, after = text[end - 1], text[end]
        if before >= _THAI and not before.isnumeric() and not after.isnumeric() and not _splits_grapheme(text, end):
            return end
    # A first word that fills the whole part is cut, or nothing would be shown.
    is_only_word = start == 0 and not address and not any(map(str.isdigit, text[:position]))
    return next((end for end in ends if not _splits_grapheme(text, end)), 0) if is_only_word else 0


def _splits_grapheme(text: str, position: int) -> bool:
    """Whether a cut at `position` would split one visible character, such as a flag, an emoji or a letter with an accent."""
    before, after = text[position - 1], text[position]
    if after in _FLAG_LETTERS:
        return (position - len(text[:position].rstrip(_FLAG_LETTERS))) % 2 == 1  # inside a pair of flag letters
    is_joining = before == "\u200d" or unicodedata.combining(before) == _VIRAMA
    return is_joining or bool(_JOINS.match(after)) or unicodedata.category(after).startswith("M")
