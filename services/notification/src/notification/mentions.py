"""`@name` in people's text. Korean puts no space behind a name (`@민지님은`), so a word may be a name with something added.

Time is linear in the length of a text. Code is known by the rules of the board's Markdown, without parsing the rest of it.
"""

import re
import unicodedata
from collections.abc import Iterator

from board_rules.masks import mask, unmask
from board_rules.mentions import MENTION, WORD, is_address

# Of one text. More than it may notify: many a word names nobody (`@Override`).
WORDS_MAX = 50
# As services/web has them.
NAME_MIN, NAME_MAX = 2, 20
WORD_MAX = 40

_JAMO = re.compile("[\u1100-\u11ff]+")
_BEHIND_A_NAME = re.compile(rf"([@＠][A-Za-z]{WORD}{{0,{NAME_MAX}}}+)(?=[@＠]{WORD}++(?!\.[A-Za-z]))")
_ADDRESS = re.compile(r"(?:https?://|www\.|\]\(|\.[a-z]{2,6}/)[^\s)]*+", re.IGNORECASE)
_FENCE = re.compile(r"[\s>]*+(?:(?:[-*+]|\d{1,9}[.)])\s+)?(?P<marks>`{3,}+(?!.*`)|~~~(?= ?[a-z]*\s*$))(?P<rest>.*)")
_ITEM = re.compile(r"\s*+(?:[-*+]|\d{1,9}[.)])\s")
_BACKTICKS = re.compile("`+")
_HANGUL = re.compile("[가-힣]")
_STRING_OR_COMMENT = re.compile(r"""(["']).*|(?:#|//).*""")
_PARTICLES = (
    "(?:에게서|에게|한테서|한테|께서|께|에서|에|으로|로|부터|까지|처럼|보다|이랑|랑|이나|나|하고|이라고|라고|이라면|라면|은|는|이|가|을|를"
    "|의|와|과|도|만|아|야|요|밖에|조차|마저|같이|입니다|이에요|이예요|예요|이죠|죠|인데|인가요)"
)
_TITLES = "(?:형|형아|오빠|언니|누나|선배|후배|쌤|샘|군|양|들)"
# Anything may follow 님 and 씨, with a rank before them: 민지님안녕하세요, 민지대리님.
_RANKS = "(?:선생|선배|형|누|교수|박사|작가|기자|회원|사원|주임|대리|매니저|개발자|[과차부팀사실]장|이사|대표)"
_ADDED = re.compile(f"{_RANKS}?님.*|씨.*|{_TITLES}{{0,2}}{_PARTICLES}{{0,3}}[_-]*")


def fold(name: str) -> str:
    """The same text for every spelling of a name, as in services/web."""
    return unicodedata.normalize("NFKC", name).casefold()


def words_in(text: str) -> list[str]:
    """The first WORDS_MAX different words that follow an `@` outside of code and addresses, folded."""
    if "@" not in text and "＠" not in text:
        return []
    # Imported texts are not normalized. Only Hangul is: piles of other marks would take time with their square.
    prose = _JAMO.sub(lambda found: unicodedata.normalize("NFC", found[0]), "\n\n".join(map(_without_spans, _paragraphs(text))))
    prose = _BEHIND_A_NAME.sub(r"\1 ", _ADDRESS.sub(" ", prose))
    words: dict[str, None] = {}
    for found in MENTION.finditer(prose):
        if not is_address(found):
            words[fold(found["word"][:WORD_MAX])] = None
        if len(words) == WORDS_MAX:
            break
    return list(words)


def names_in(word: str) -> list[str]:
    """The names that a word may mean, the longest first: 민지님 is somebody of that name, or else 민지. 민지수 is never 민지."""
    lengths = range(min(len(word), NAME_MAX), NAME_MIN - 1, -1)
    return [
        word[:end] for end in lengths if _ADDED.fullmatch(word, end) or (word[end - 1].isascii() and _HANGUL.match(word, end))
    ]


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


def _without_spans(paragraph: str) -> str:
    """Code within a line ends at the next run of as many backticks as it began with."""
    paragraph = mask(paragraph)
    runs = list(_BACKTICKS.finditer(paragraph))
    last = {run[0]: run.start() for run in runs}
    kept, start, opened = [], 0, ""
    for run in runs:
        if run[0] == opened:
            start, opened = run.end(), ""
        elif not opened and run.start() < last[run[0]] and not paragraph.endswith("\\", 0, run.start()):
            kept.append(paragraph[start : run.start()])
            opened = run[0]
    return unmask(" ".join([*kept, paragraph[start:]]))
