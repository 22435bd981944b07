"""Drops the footer that a mailing list adds to each mail, also where a reply quotes it.

A footer is a pattern of words: a list server's standard text, or an ending that the archive's mails share. Only whole lines that
match from their first word to their last are dropped, so whatever an author writes above, below or beside a footer stays.
Line breaks do not matter, because mail programs wrap quoted lines anew. To add a list server, add a row to _STANDARD_FOOTERS.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from board_web.importing.markdown_lines import Line, lines_of

TEXT_MAX = 1_000_000  # A longer text keeps its footers. Nearly all of it will be cut anyway.
FOOTER_MAX = 1500  # The characters of a learned footer.
FOOTER_LINES_MAX = 15
FOOTER_WORDS_MIN = 4
ENDINGS_MAX = 5000  # With more endings in memory, the rarer half is forgotten.
LEARNED_MAX = 20
SENDERS_MIN = 3  # An ending with fewer senders may be a personal signature.

# In these regular expressions a space stands for any white space, and the words in capitals for _PLACEHOLDERS.
_STANDARD_FOOTERS = (
    # Mailman 2 and 3.
    r"DIVIDER NAME mailing list(?: ADDRESS)? (?=\S*/listinfo)URL",
    r"NAME mailing list -- ADDRESS To unsubscribe send an email to ADDRESS"
    r"(?: (?=\S*/(?:mailman3|postorius)/)URL)?(?: Message archived at URL)?(?: Code of Conduct: URL)?(?: Member address: ADDRESS)?",
    # Google Groups.
    r"You received this message because you are subscribed to (?:a topic in )?the Google Groups \"[^\"]{1,100}\" group\."
    r"(?: To unsubscribe from this group(?: and stop receiving emails from it| and all its topics)?, send (?:an )?email to ADDRESS"
    r"| To unsubscribe from this topic, visit URL"
    r"| To post to this group, send (?:an )?email to ADDRESS"
    r"| To view this discussion(?: on the web)?,? visit URL"
    r"| Visit this group at URL"
    r"| For more options, visit(?: this group at)? URL)*",
    # Groups.io.
    r"(?:Groups\.io )?Links: You receive all messages sent to this group\."
    r"(?: View/Reply Online \(#\d+\): URL| Mute (?:This Topic|#\S+): ?URL| Group Owner: ADDRESS| Unsubscribe: URL(?: \[ ?ADDRESS)?)*",
    # ezmlm.
    r"To unsubscribe, e-mail: ADDRESS For additional commands, e-mail: ADDRESS",
    # Majordomo.
    r"To unsubscribe from this list: send the line \"unsubscribe NAME\" in the body of a message to ADDRESS"
    r"(?: More majordomo info at URL)?",
)
_PLACEHOLDERS = {
    "DIVIDER": r"[-_=~.,+]{2,}+",
    "NAME": r"\S{1,80}",
    "ADDRESS": r"(?:\S{1,200}?@\S{1,200}+|\S{1,200}+ at \S{1,200}+)(?: \.)?",  # Pipermail writes " at ".
    "URL": r"<?https?://\S++(?: \.)?",
}
_DIVIDER = re.compile(_PLACEHOLDERS["DIVIDER"])
# When mail programs turn HTML into text, they repeat each link's target in angle brackets.
_REPEATED_TARGET = r"(?:\s*+<(?:mailto:|https?://)[^<>]{1,1000}+>\.?)*"
_URL = re.compile(r"<?https?://(?P<host>[^/\s>]*)\S*")
_ABOUT_A_LIST = re.compile(
    r"unsubscribe|mailing.?list|listinfo|abmelden|désabonne|désinscri|수신\s?거부|구독\s?(?:취소|해지)", re.IGNORECASE
)

Ending = tuple[str, ...]  # The patterns of a mail's last lines with words.


@dataclass
class _Tally:
    is_delimited: bool  # The ending begins with a divider.
    mails: int = 0
    senders: set[int] = field(default_factory=set)  # The hashes of the first SENDERS_MIN.


class Footers:
    """Call `learn` for every mail of an archive, and then `remove`. Both take Markdown that still has its addresses."""

    def __init__(self) -> None:
        self._mails = 0
        self._endings: dict[Ending, _Tally] = {}
        self._patterns: list[re.Pattern[str]] = []

    def learn(self, markdown: str, sender: str) -> None:
        """Count the ways in which this mail's end could be a footer."""
        self._mails += 1
        self._patterns = []
        for lines in _possible_footers(markdown):
            ending = tuple(_pattern_of(line) for line in lines)
            tally = self._endings.setdefault(ending, _Tally(is_delimited=_is_divider(lines[0])))
            tally.mails += 1
            if len(tally.senders) < SENDERS_MIN:
                tally.senders.add(hash(sender))
        if len(self._endings) > ENDINGS_MAX:
            self._endings = dict(self._most_common()[: ENDINGS_MAX // 2])

    def remove(self, markdown: str) -> str:
        """Return the text without its footers."""
        if len(markdown) > TEXT_MAX:
            return markdown
        if not self._patterns:
            self._patterns = [*map(_compile_standard, _STANDARD_FOOTERS), *map(_compile, self._learned())]
        lines = list(lines_of(markdown))
        dropped = _footer_lines(lines, self._patterns)
        return _without(lines, dropped) if dropped else markdown

    def _most_common(self) -> list[tuple[Ending, _Tally]]:
        newest_first = reversed(self._endings.items())  # So a footer that the list has just introduced is not forgotten.
        return sorted(newest_first, key=lambda entry: entry[1].mails, reverse=True)

    def _learned(self) -> list[str]:
        footers = []
        for ending, tally in self._most_common():
            pattern = " ".join(ending)
            is_on_most_mails = tally.mails > self._mails / 2
            # A list changes its footer over the years, so one that is unmistakable needs no majority.
            is_unmistakable = tally.is_delimited and _ABOUT_A_LIST.search(pattern)
            if len(tally.senders) >= SENDERS_MIN and (is_on_most_mails or is_unmistakable):
                footers.append(pattern)
        return footers[:LEARNED_MAX]


def _possible_footers(markdown: str) -> Iterator[list[str]]:
    """Yield the words of the mail's last lines, for each line at which a footer could begin."""
    lines = list(lines_of(markdown[-FOOTER_MAX:]))[1:]  # The first line is the author's, or else incomplete.
    ending: list[str] = []
    for line in reversed(lines):
        if line.depth or len(ending) >= FOOTER_LINES_MAX:
            return
        words = line.words()
        if words:
            ending = [words, *ending]
        if _is_divider(words) and len(" ".join(ending).split()) >= FOOTER_WORDS_MIN:
            yield ending
            return  # What is above the divider is the author's, even if everybody writes "Thanks".
        if words and _names_a_list(words):
            yield ending


def _names_a_list(words: str) -> bool:
    """Without a divider, only such a line begins a footer. A common greeting does not."""
    return len(words.split()) >= FOOTER_WORDS_MIN and bool(_ABOUT_A_LIST.search(words) or _URL.search(words) or "@" in words)


def _is_divider(words: str) -> bool:
    return bool(_DIVIDER.fullmatch(words))


def _pattern_of(line: str) -> str:
    """Return a pattern for the line, in which the links, addresses and numbers may differ from mail to mail."""
    if _is_divider(line):
        return _PLACEHOLDERS["DIVIDER"]
    patterns = []
    for word in line.split():
        if url := _URL.fullmatch(word):
            patterns.append(rf"<?https?://{re.escape(url['host'])}\S*+{_REPEATED_TARGET}")
        elif "@" in word:
            patterns.append(rf"[^\s@]*+@\S*+{_REPEATED_TARGET}")
        else:
            patterns.append(re.sub(r"\d+", r"\\d++", re.escape(word)))
    return " ".join(patterns)


def _compile_standard(footer: str) -> re.Pattern[str]:
    for name, pattern in _PLACEHOLDERS.items():
        footer = footer.replace(name, pattern + _REPEATED_TARGET)
    return _compile(footer)


def _compile(footer: str) -> re.Pattern[str]:
    words = footer.replace(" ?", r"\s?").replace(" ", r"\s")
    return re.compile(f"^(?:{words})$", re.MULTILINE)


def _footer_lines(lines: list[Line], patterns: list[re.Pattern[str]]) -> set[int]:
    """Return the numbers of the lines that belong to footers."""
    words = {number: line.words() for number, line in enumerate(lines) if not line.is_code and line.words()}
    numbers = list(words)
    text = "\n".join(words.values())
    dropped: set[int] = set()
    for pattern in patterns:
        row = 0
        position = 0
        for match in pattern.finditer(text):
            row += text.count("\n", position, match.start())
            position = match.start()
            dropped.update(numbers[row : row + match[0].count("\n") + 1])
    return dropped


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
                kept.append(Line(("> " * depth).rstrip(), "", depth))
            kept.append(line)
            is_after_footer = False
    return "\n".join(line.text for line in kept)
