"""Drops the footer that a mailing list adds to each mail, also where a reply quotes it.

A footer is a pattern of words: a list server's standard text, or an ending that the archive's mails share. Only whole lines that
match from their first word to their last are dropped, so whatever an author writes above, below or beside a footer stays.
Line breaks do not matter, because mail programs wrap quoted lines anew. To add a list server, add a row to _STANDARD_FOOTERS.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from itertools import groupby

from board_web.club.importing.markdown_lines import QUOTED, Line, lines_of

TEXT_MAX = 1_000_000  # A longer text keeps its footers. Nearly all of it will be cut anyway.
FOOTER_MAX = 1500  # The characters of a learned footer.
FOOTER_LINES_MAX = 15
FOOTER_WORDS_MIN = 5  # More than in "Sent from my phone".
FIRST_LINE_WORDS_MIN = 3  # More than in "Best regards".
ENDINGS_MAX = 5000  # With more endings in memory, the rarer half is forgotten.
LEARNED_MAX = 50
NEARLY_ALL = 0.9
SENDERS_MIN = 3  # An ending with fewer senders may be a personal signature.

# In these regular expressions a space stands for any white space, and the words in capitals for _PLACEHOLDERS.
_STANDARD_FOOTERS = (
    # Mailman 2 and 3.
    r"NAME mailing list ADDRESS (?=\S*/listinfo)URL",
    r"NAME mailing list -- ?ADDRESS To unsubscribe send an email to ?ADDRESS"
    r"(?: (?=\S*/(?:mailman3|postorius)/)URL)?(?: Message archived at URL)?"
    r"(?: Code of Conduct: URL)?(?: Member address: ADDRESS)?",
    # Google Groups.
    r"You received this message because you are subscribed to (?:a topic in )?the Google Groups \"[^\"]{1,100}\" group\."
    r"(?: To unsubscribe from this group(?: and stop receiving emails from it| and all its topics)?,"
    r" send (?:an )?email to ADDRESS"
    r"| To unsubscribe from this topic, visit URL"
    r"| To post to this group, send (?:an )?email to ADDRESS"
    r"| To view this discussion(?: on the web)?,? visit URL"
    r"| Visit this group at URL"
    r"| For more options, visit(?: this group at)? URL)*",
    # Groups.io.
    r"(?:Groups\.io )?Links: You receive all messages sent to this group\."
    r"(?: View/Reply Online \(#\d+\): URL| Mute (?:This Topic|#\S+): ?URL| Group Owner: ADDRESS"
    r"| Unsubscribe: URL(?: \[ ?ADDRESS)?)*",
    # Groups.io in HTML, where only the labels of the links show.
    r"(?:Groups\.io )?Links: You receive all messages sent to this group\. View/Reply Online \(#\d+\)"
    r"(?:(?: \|)? (?:Reply [Tt]o (?:Group|Sender)|Mute (?:This Topic|#\S+)|New Topic|Your Subscription|Contact Group Owner))*"
    r" \| Unsubscribe(?: \[ ?ADDRESS)?",
    # ezmlm.
    r"To unsubscribe, e-mail: ADDRESS For additional commands, e-mail: ADDRESS",
    # Majordomo.
    r"To unsubscribe from this list: send the line \"unsubscribe NAME\" in the body of a message to ADDRESS"
    r"(?: More majordomo info at URL)?",
)
_TARGETS = "(?#targets)"  # Where a pattern allows _REPEATED_TARGET. It is short, because thousands of patterns are counted.
_PLACEHOLDERS = {
    "NAME": r"\S{1,80}",
    # Pipermail writes "at" in the list's language.
    "ADDRESS": r"(?:[^\s@]{1,200}+@\S{1,400}+|\S{1,200}+ (?:at|\S{1,20}+(?= [\w-]++\.\w)) \S{1,200}+)" + _TARGETS + r"(?: \.)?",
    "URL": r"<?https?://\S++" + _TARGETS + r"(?: \.)?",
}
_DIVIDER = re.compile(r"[-_=~+─━—][-_=~+─━—.,]++")
# When mail programs turn HTML into text, they repeat each link's target in angle brackets.
_REPEATED_TARGET = r"""(?x:
    \x20? <https?:// [^<>\s]{1,1000}+ >*+ \.?  # In a quotation of a quotation, the brackets are nested.
    # On the next line, any other link may be the author's.
    | \s? < (?= mailto: | [^<>\s]{0,200} (?:groups\.google\.com|/listinfo) ) [^<>\s]{1,1000}+ >*+ (?:\s?\.)?
)"""
_URL = re.compile(r"<?https?://(?P<host>[^/\s>]*)\S*")
_ABOUT_A_LIST = re.compile(
    r"subscri|mailing.?list|listinfo|leave th\w+ (?:list|group)|abmelden|désabonne|désinscri|수신 ?거부|구독", re.IGNORECASE
)


@dataclass(frozen=True)
class _Ending:
    """The last lines of a mail."""

    patterns: tuple[str, ...]  # One for each line with words.
    is_unmistakable: bool  # It has a divider above it, and speaks of a list.

    def is_tail_of(self, other: "_Ending") -> bool:
        return len(self.patterns) < len(other.patterns) and other.patterns[-len(self.patterns) :] == self.patterns


@dataclass
class _Tally:
    mails: int = 0
    senders: set[int] = field(default_factory=set)  # The hashes of the first SENDERS_MIN.


class Footers:
    """Call `learn` for every mail of an archive, and then `remove`. Both take Markdown that still has its addresses."""

    def __init__(self) -> None:
        self._mails = 0
        self._tallies: dict[_Ending, _Tally] = {}
        self._patterns: list[re.Pattern[str]] = []  # Compiled by the first `remove`.

    def learn(self, markdown: str, sender: str) -> None:
        """Count the ways in which this mail's end could be a footer."""
        self._mails += 1
        self._patterns = []
        tail = markdown[-FOOTER_MAX:]
        above_standard_footer = _remove(tail, _standard_patterns())  # A club's own footer may precede its server's.
        for ending in dict.fromkeys([*_endings_of(tail), *_endings_of(above_standard_footer)]):
            tally = self._tallies.setdefault(ending, _Tally())
            tally.mails += 1
            if len(tally.senders) < SENDERS_MIN:
                tally.senders.add(hash(sender))
        if len(self._tallies) > ENDINGS_MAX:
            self._tallies = {ending: self._tallies[ending] for ending in self._most_common()[: ENDINGS_MAX // 2]}

    def remove(self, markdown: str) -> str:
        """Return the text without its footers."""
        if len(markdown) > TEXT_MAX:
            return markdown
        if not self._patterns:
            self._patterns = _standard_patterns() + [_compile(" ".join(ending.patterns)) for ending in self._learned()]
        return _remove(markdown, self._patterns)

    def _most_common(self) -> list[_Ending]:
        newest_first = reversed(self._tallies)  # So a footer that the list has just introduced is not forgotten.
        return sorted(newest_first, key=lambda ending: self._tallies[ending].mails, reverse=True)

    def _learned(self) -> list[_Ending]:
        shared = [ending for ending in self._most_common() if self._is_shared(ending)][:LEARNED_MAX]
        footers = [ending for ending in shared if not self._begins_with_a_signature(ending, shared)]
        # A part of a footer is no footer: an author may write the same sentence.
        return [ending for ending in footers if not any(ending.is_tail_of(other) for other in footers)]

    def _is_shared(self, ending: _Ending) -> bool:
        tally = self._tallies[ending]
        is_on_most_mails = tally.mails > self._mails / 2
        # A list changes its footer over the years, so one that is unmistakable needs no majority.
        return len(tally.senders) >= SENDERS_MIN and (is_on_most_mails or ending.is_unmistakable)

    def _begins_with_a_signature(self, ending: _Ending, shared: list[_Ending]) -> bool:
        """Whether many mails have the ending's last lines without its first ones, which the list therefore has not added."""
        mails = self._tallies[ending].mails
        return any(other.is_tail_of(ending) and mails < NEARLY_ALL * self._tallies[other].mails for other in shared)


def _endings_of(markdown: str) -> Iterator[_Ending]:
    """Yield what could be a footer: the lines below the last divider, or lines of the last paragraph."""
    lines = list(lines_of(markdown))[1:]  # The first line is the author's, or else incomplete.
    below: list[str] = []
    is_last_paragraph = True
    for line in reversed(lines):
        if line.depth or len(below) > FOOTER_LINES_MAX:
            return
        words = line.words()
        if not words:
            is_last_paragraph = not below
        elif not _DIVIDER.fullmatch(words):
            below.insert(0, words)
            if is_last_paragraph and _is_more_than_a_greeting(below):
                yield _ending(below, has_divider=False)
        elif below:
            if len(" ".join(below).split()) >= FOOTER_WORDS_MIN or _is_more_than_a_greeting(below):
                yield _ending(below, has_divider=True)
            return  # What is above the divider is the author's, even if everybody writes "Thanks".


def _is_more_than_a_greeting(lines: list[str]) -> bool:
    text = " ".join(lines)
    if _ABOUT_A_LIST.search(lines[0]):
        return True
    return len(lines[0].split()) >= FIRST_LINE_WORDS_MIN and bool(_ABOUT_A_LIST.search(text) or _URL.search(text))


def _ending(lines: list[str], *, has_divider: bool) -> _Ending:
    is_about_a_list = bool(_ABOUT_A_LIST.search(" ".join(lines)))
    pattern_of = _variable_pattern if has_divider or is_about_a_list else re.escape
    patterns = tuple(" ".join(pattern_of(word) for word in line.split()) for line in lines)
    return _Ending(patterns, is_unmistakable=has_divider and is_about_a_list)


def _variable_pattern(word: str) -> str:
    """Let a link's path, an address or a message's number differ from mail to mail."""
    if url := _URL.fullmatch(word):
        return rf"<?https?://{re.escape(url['host'])}\S*+{_TARGETS}"
    if "@" in word:
        return rf"[^\s@]*+@\S*+{_TARGETS}"
    return re.sub(r"#\d+", r"#\\d++", re.escape(word))


@cache
def _standard_patterns() -> list[re.Pattern[str]]:
    patterns = []
    for footer in _STANDARD_FOOTERS:
        expanded = re.sub("|".join(_PLACEHOLDERS), lambda name: _PLACEHOLDERS[name[0]], footer)
        patterns.append(_compile(expanded))
    return patterns


def _compile(footer: str) -> re.Pattern[str]:
    """Match whole lines, with any divider above them, and the same divider below."""
    words = footer.replace(" ", r"\s").replace(_TARGETS, f"(?>{_REPEATED_TARGET}){{0,32}}")
    return re.compile(rf"^(?:(?P<divider>{_DIVIDER.pattern})\s)?(?:{words})(?:\n(?P=divider))?$", re.MULTILINE)


def _remove(markdown: str, patterns: list[re.Pattern[str]]) -> str:
    lines = list(lines_of(markdown))
    numbers = [number for number, line in enumerate(lines) if line.words()]
    dropped: set[int] = set()
    # Quoted and unquoted lines are searched apart, so that no quoted footer reaches into an answer.
    for is_quoted, group in groupby(numbers, key=lambda number: lines[number].depth > 0):
        words = {number: lines[number].words() for number in group if not lines[number].is_code}
        for footer in _matching_lines(words, patterns):
            has_divider = _DIVIDER.match(words[footer[0]])
            # Elsewhere the author has pasted it, perhaps to tell somebody how to leave the list.
            if is_quoted or has_divider or footer[-1] == numbers[-1]:
                dropped.update(footer)
    return _without(lines, dropped) if dropped else markdown


def _matching_lines(words: dict[int, str], patterns: list[re.Pattern[str]]) -> Iterator[list[int]]:
    """Yield the line numbers of each match. `words` has the words of each line by its number."""
    numbers = list(words)
    text = "\n".join(words.values())
    for pattern in patterns:
        row = 0
        position = 0
        for match in pattern.finditer(text):
            row += text.count("\n", position, match.start())
            position = match.start()
            yield numbers[row : row + match[0].count("\n") + 1]


def _without(lines: list[Line], dropped: set[int]) -> str:
    """Join the other lines. One empty line at most remains where a footer was."""
    kept: list[Line] = []
    is_after_footer = False
    for number, line in enumerate(lines):
        if number in dropped:
            is_after_footer = True
            while kept and kept[-1].is_blank:
                kept.pop()
        elif not is_after_footer:
            kept.append(line)
        elif not line.is_blank:
            if kept:
                depth = min(kept[-1].depth, line.depth)
                kept.append(Line((QUOTED * depth).rstrip(), "", depth))
            kept.append(line)
            is_after_footer = False
    return "\n".join(line.text for line in kept)
