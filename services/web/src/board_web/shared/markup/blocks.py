"""Stricter block rules for markdown-it, so that everyday text such as "12. 25. 모임" (a date) is not mistaken for Markdown.

Each rule for lists, quotations, headings and code runs only where its marker was probably meant as markup. Whatever no rule takes
becomes a paragraph, so no text is dropped, however deeply nested or irregular it is. `spend` charges the work to a budget that
bounds the parsing time. In markdown-it's state, `bMarks` and `eMarks` are the offsets at which lines begin and end, `tShift` and
`sCount` their indentation in characters and in columns, `blkIndent` the open block's indentation, and `level` the nesting depth.
A rule that is called with `silent` must not parse: it only answers whether the line ends the open block.
"""

import re
from collections.abc import Callable
from itertools import takewhile

from markdown_it import MarkdownIt, rules_block
from markdown_it.common.utils import mdTrim
from markdown_it.parser_block import RuleFuncBlockType
from markdown_it.rules_block import StateBlock
from markdown_it.rules_block.table import escapedSplit

from board_web.shared.markup.budget import spend

# The deepest nesting; a list takes two levels. Deeper markers stay text, because the parser drops what exceeds its limit.
DEPTH_MAX = 24
PARSER_DEPTH_MAX = DEPTH_MAX + 3
TITLE_MAX = 60  # The longest heading that is marked by an underline.
SUM_LINES_MAX = 10  # How many lines `_is_sum` examines in each direction.
# Scanning this many characters with a regular expression costs one step of the budget.
CHARACTERS_PER_STEP = 200

_ITEM = re.compile(r"(?:[-*+]|(?:0|[1-9][0-9]{0,2})[.)])[ \t]+\S")  # A bullet or a number up to 999, then text.
# Not list items: a date (12. 25. 모임), a signature (- 홍길동 -) and an emoticon (- _ - 졸려).
_NO_ITEM = re.compile(r"[0-9]+\.[ \t]+[0-9]{1,2}\.(?![0-9])|([-*+])[ \t](?:.*[ \t]\1$|[._ㄱ-ㅣ] \1 )")
_OPERATION = re.compile(r"[-+*=][ \t]+[0-9]")  # A line of a calculation, such as "- 300".
# A date does not begin a list: "12. 25 모임" (a meeting on 25 December), or "3. 1절" (the holiday of 1 March).
_NO_FIRST_ITEM = re.compile(r"(?!1[.)])[0-9]+[.)][ \t]+[0-9]")
_TAGS = re.compile(r"# [^\s#]+(?: # [^\s#]+)+")  # Hashtags are not a heading: "# 맛집 # 서울".
_QUOTATION = re.compile(r""">+(?:[ \t]|[^\W_]|-[ ]|["'“‘*`\[])""")  # > before a space, a word or an opening mark; not >_<
_SENTENCE_END = re.compile(r"[.!?~,…^;다요죠까ㄱ-ㅣ]$")  # Punctuation, Korean sentence endings, or lone letters as in ㅋㅋ.
_STRING_OR_COMMENT = re.compile(r""""[^"]*"|'[^']*'|(?:#|//).*""")
_HANGUL = re.compile("[가-힣ㄱ-ㅣ]")
_CODE = re.compile(r" = |[{}]$|[\w)];$|\w\([^(]*\):?$|^\$ ")  # An assignment, a brace, a statement, a call or a shell prompt.
_DEFINITION = re.compile(r"\[[^\[\]]+\]:[ \t]*\S")  # [name]: address


def install(parser: MarkdownIt) -> None:
    """Replace the parser's block rules. `alt` names the blocks that a rule can terminate."""
    ruler, all_blocks = parser.block.ruler, ["paragraph", "blockquote", "list"]
    ruler.at("code", _only_if(_is_code, rules_block.code))
    ruler.at("fence", _only_if(_is_fence, rules_block.fence), {"alt": all_blocks})
    ruler.at("blockquote", _only_if(_is_quotation, rules_block.blockquote), {"alt": all_blocks})
    ruler.at("list", _only_if(_is_list, rules_block.list_block), {"alt": ["paragraph", "blockquote"]})
    ruler.at("heading", _only_if(_has_words, rules_block.heading), {"alt": ["paragraph", "blockquote"]})
    ruler.at("lheading", _only_if(_is_underlined, rules_block.lheading))
    ruler.at("reference", _definition)
    ruler.at("table", _table, {"alt": ["paragraph"]})
    ruler.before("table", "count", _charge_line, {"alt": all_blocks})
    ruler.after("count", "end_of_list", _ends_list, {"alt": ["list"]})
    ruler.after("count", "end_of_quotation_or_table", _ends_quotation_or_table, {"alt": ["blockquote"]})


def _only_if(is_meant: Callable[[StateBlock, int], bool], rule: RuleFuncBlockType) -> RuleFuncBlockType:
    return lambda state, line, end, silent: is_meant(state, line) and rule(state, line, end, silent)


def _text(state: StateBlock, line: int) -> str:
    """Return a line without its indentation and the markers of enclosing blocks."""
    if not 0 <= line < state.lineMax:
        return ""
    return state.src[state.bMarks[line] + state.tShift[line] : state.eMarks[line]].rstrip(" \t")


def _charge_line(state: StateBlock, line: int, end: int, silent: bool) -> bool:
    spend(state.env, 1 + (state.eMarks[line] - state.bMarks[line]) // CHARACTERS_PER_STEP)
    return False  # This rule never matches. It runs first, only to charge each line to the budget.


def _is_item(text: str) -> bool:
    return bool(_ITEM.match(text)) and not _NO_ITEM.match(text)


def _is_list(state: StateBlock, line: int) -> bool:
    text = _text(state, line)
    if not _is_item(text):
        return False
    if state.sCount[line] < state.blkIndent:
        return True  # The next item of a list that has begun.
    if text.startswith("+"):
        # A single + line means "and one more thing", so it begins a list only if the next line, or the next but one, has a +.
        next_text = _text(state, line + 1) or _text(state, line + 2)
        if state.level == 0 and not next_text.startswith("+"):
            return False
    return state.level < DEPTH_MAX and not _NO_FIRST_ITEM.match(text) and not _is_sum(state, line)


def _is_sum(state: StateBlock, line: int) -> bool:
    """Detect a column of numbers with different signs, in which a minus must not become a bullet."""

    def is_operation(other: int) -> bool:
        return bool(_OPERATION.match(_text(state, other))) and state.sCount[other] == state.sCount[line]

    signs = set()
    for lines in (range(line, line + SUM_LINES_MAX), range(line, line - SUM_LINES_MAX, -1)):
        signs |= {_text(state, other)[0] for other in takewhile(is_operation, lines)}
    return len(signs) > 1


def _ends_list(state: StateBlock, line: int, end: int, silent: bool) -> bool:
    return silent and not _is_item(_text(state, line))  # A list ends at a marker that is not meant as an item.


def _is_quotation(state: StateBlock, line: int) -> bool:
    text = _text(state, line)
    if state.level >= DEPTH_MAX or not _QUOTATION.match(text) or text.endswith(" <"):  # "> title <" is decoration.
        return False
    # At the top level, >> on a single line is an arrow, and >>> is Python's prompt.
    is_arrow = text.startswith(">>> ") or (text.startswith(">>") and not _text(state, line + 1).startswith(">"))
    return state.level > 0 or not is_arrow


def _ends_quotation_or_table(state: StateBlock, line: int, end: int, silent: bool) -> bool:
    """End a quotation at a line without >. End a table at a row with too many cells, or fewer characters than columns."""
    if not silent or state.parentType != "table":
        return silent  # In a quotation, the parser asks only about lines without >, so the answer is always yes.
    text, columns = _text(state, line), state.env["columns"]
    spend(state.env, columns)
    return "|" not in text or not _cells(text) <= columns <= len(text)


def _table(state: StateBlock, line: int, end: int, silent: bool) -> bool:
    if not rules_block.table(state, line, end, True):  # A silent call, to detect a table before its cost is charged.
        return False
    state.env["columns"] = _cells(_text(state, line))  # For `_ends_quotation_or_table`.
    spend(state.env, state.env["columns"])
    return silent or rules_block.table(state, line, end, False)


def _cells(row: str) -> int:
    cells = escapedSplit(mdTrim(row))
    return len(cells) - (cells[0] == "") - (cells[-1] == "")  # A | at either end of the row adds no cell.


def _has_words(state: StateBlock, line: int) -> bool:
    text = _text(state, line)
    return bool(text.strip("# \t")) and not _TAGS.fullmatch(text)


def _is_underlined(state: StateBlock, line: int) -> bool:
    """Detect a short title with an underline of about its width (Hangul is twice as wide). Other lines are dividers."""
    title, underline = _text(state, line), _text(state, line + 1)
    is_dashes_or_equals = len(underline) >= len("---") and underline[0] in "-=" and not underline.strip(underline[0])
    has_similar_width = len(title) <= min(len(underline), TITLE_MAX) and len(underline) <= 2 * len(title) + 2
    return is_dashes_or_equals and has_similar_width and not _SENTENCE_END.search(title)


def _is_code(state: StateBlock, line: int) -> bool:
    """Distinguish indented code from indented prose, which word processors begin with a tab."""
    if not state.is_code_block(line):
        return False
    text = _text(state, line)
    begins_with_url = "://" in text.partition(" ")[0]
    if _is_item(text) or begins_with_url or _HANGUL.search(_STRING_OR_COMMENT.sub("", text)):
        return False  # Code has Hangul only in its strings and comments.
    if text.startswith(('"', "'")):  # Quoted speech.
        return False
    is_after_tab = state.src[state.bMarks[line] + state.tShift[line] - 1] == "\t"
    is_sentence = text.endswith((".", "!", "?")) and " " in text
    return bool(_CODE.search(text)) or not (is_after_tab or is_sentence)


def _is_fence(state: StateBlock, line: int) -> bool:
    """Tildes are mostly decoration, so they begin a code block only if there are exactly three and it is closed."""
    text = _text(state, line)
    if not text.startswith("~"):
        return text.startswith("`") and line + 1 < state.lineMax  # On the last line, ``` would open an empty block.
    return bool(re.fullmatch("~~~ ?[a-z]*", text)) and state.src.find("~~~", state.eMarks[line]) >= 0


def _definition(state: StateBlock, line: int, end: int, silent: bool) -> bool:
    """Parse a one-line `[name]: address`. Its token keeps the line, which is shown if no link uses it."""
    text, line_max = _text(state, line), state.lineMax
    if not _DEFINITION.match(text):
        return False
    state.lineMax = line + 1  # Keeps the standard rule from reading on into the following lines.
    is_definition = rules_block.reference(state, line, end, silent)
    state.lineMax = line_max
    if is_definition:
        state.tokens[-1].content = text
    return is_definition
