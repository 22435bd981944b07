"""A markdown-it rule for emphasis: `*`, `_` and `~~` count as markers around words, but stay text in everyday writing.

They stay text in `2*3*4`, `홍*동` (a masked name), `-_-` and `안녕~~` (a drawn-out "hi"). Unlike in CommonMark, a Korean particle
(a suffix such as 은) may directly follow the closing marker: `**굵게(bold)**은`. A "run" is a sequence of equal markers.
"""

import unicodedata

from markdown_it import MarkdownIt
from markdown_it.rules_inline import StateInline, emphasis, strikethrough

from board_web.shared.markup.budget import spend

RUN_MAX = 3  # *** is bold and italic. A longer run is decoration.
_BEFORE_WORDS = "([{\"'“‘「『《〈<:,*_~"  # Punctuation that, like a space, may precede an opening marker.
_WORD_BEGINS = "([\"'`<#$@*"  # Punctuation that may follow an opening marker.
_FAMILY_NAMES = "김이박최정강조윤장임오서신권황송류홍"  # Common Korean surnames, which begin masked names: 김**
_WORD_ENDS = ")]\"'`>.,!?:%+#*~"  # Punctuation that may precede a closing marker.


def install(parser: MarkdownIt) -> None:
    """Replace the parser's emphasis and strikethrough rules. The parser still pairs the markers."""
    parser.inline.ruler.at("emphasis", _marks)
    parser.inline.ruler.at("strikethrough", lambda state, silent: False)  # `_marks` handles ~~ too.


def _marks(state: StateInline, silent: bool) -> bool:
    """Consume a run as text, or let the parser tokenize it and then overrule whether it can open and close an emphasis."""
    source, start = state.src, state.pos
    mark, end = source[start], start
    if silent or mark not in "*_~":
        return False
    while end < state.posMax and source[end] == mark:
        end += 1
    run = source[start:end]
    before = source[max(0, start - 2) : start].rjust(2)  # Two characters. The text's start and end count as spaces.
    after = source[end : end + 1] or " "
    has_valid_length = run == "~~" if mark == "~" else len(run) <= RUN_MAX
    opens = has_valid_length and _opens(run, before, after)
    closes = has_valid_length and _closes(run, before[-1], after)
    if not (opens or closes):
        state.append_pending(run)
        state.pos = end
        return True
    spend(state.env, len(run) - 1)  # Charges the budget that bounds the parsing time.
    first_new_delimiter = len(state.delimiters)
    (strikethrough if mark == "~" else emphasis).tokenize(state, False)
    for delimiter in state.delimiters[first_new_delimiter:]:
        delimiter.open, delimiter.close = opens, closes
    return True


def _opens(run: str, before: str, after: str) -> bool:
    """Return whether a run of markers can open an emphasis. `before` is the two characters before it."""
    begins_word = after.isalnum() or after in _WORD_BEGINS or not (after.isascii() or after.isspace())
    is_bold = run.startswith("**")
    if before[-1].isspace() or before[-1] in _BEFORE_WORDS:
        return begins_word or (is_bold and after in "-+.~_")  # Bold text may also begin with a sign: **-5**
    if not is_bold:  # Only bold may open without a space before it.
        return False
    if not before[-1].isalnum():  # After other punctuation. (a+b)**2 is a power.
        return after.isalpha() or (begins_word and before[-1] not in ")]")
    # Bold may open within a word (이것은**중요**), but not in x**2 or a masked name: 김**, or before the titles 님 and 씨.
    follows_word = before.isalpha() or (_is_cjk(before[-1]) and before[-1] not in _FAMILY_NAMES and after not in "님씨")
    return follows_word and (after.isalpha() or (begins_word and _is_cjk(before[-1])))


def _closes(run: str, before: str, after: str) -> bool:
    if before.isspace():
        return False
    if run.startswith(("**", "~~")):  # These close after anything but a space. The others need the end of a word.
        return True
    ends_word = before.isalnum() or before in _WORD_ENDS or not before.isascii()
    return ends_word and (not after.isalnum() or (run == "*" and _is_cjk(after)))  # A Korean particle may follow a *.


def _is_cjk(letter: str) -> bool:
    return unicodedata.east_asian_width(letter) in "WF" and letter.isalpha()  # Wide or Fullwidth: Chinese, Japanese, Korean.
