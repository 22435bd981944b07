"""Compiles a regular expression in RE2's syntax into an NFA program for `matcher`, by Thompson's construction.

Groups capture nothing, so greedy and lazy repetitions are equivalent. The constants below limit the size of a pattern.
"""

import re
import string
import unicodedata
from collections.abc import Callable
from typing import NamedTuple, NoReturn

# Limits on a pattern's characters, since compiling cannot pause, and on its instructions, since one character may visit them all.
LENGTH_MAX, SIZE_MAX = 2000, 5000
DEPTH_MAX, REPEAT_MAX = 100, 1000  # The deepest nesting of groups, and the largest count in {n,m}.
WORD = frozenset(string.ascii_letters + string.digits + "_")
PERL_CLASSES = {"d": frozenset(string.digits), "s": frozenset("\t\n\f\r "), "w": WORD}
POSIX_CLASSES = {
    "alnum": WORD - {"_"},
    "alpha": frozenset(string.ascii_letters),
    "ascii": frozenset(map(chr, range(128))),
    "blank": frozenset("\t "),
    "cntrl": frozenset(map(chr, (*range(32), 127))),
    "digit": frozenset(string.digits),
    "graph": frozenset(map(chr, range(33, 127))),
    "lower": frozenset(string.ascii_lowercase),
    "print": frozenset(map(chr, range(32, 127))),
    "punct": frozenset(string.punctuation),
    "space": frozenset(string.whitespace),
    "upper": frozenset(string.ascii_uppercase),
    "word": WORD,
    "xdigit": frozenset(string.hexdigits),
}
CONTROLS = {"a": "\a", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
# Two ASCII letters have a third form under case folding.
THIRD_CASES = {"k": "\N{KELVIN SIGN}", "s": "\N{LATIN SMALL LETTER LONG S}"}
# Zero-width assertions, as tests of the characters before and after a position. "" stands for either end of the text.
POSITIONS: dict[str, Callable[[str, str], bool]] = {
    r"\A": lambda before, after: before == "",
    r"\z": lambda before, after: after == "",
    r"\b": lambda before, after: (before in WORD) != (after in WORD),
    r"\B": lambda before, after: (before in WORD) == (after in WORD),
    "^": lambda before, after: before in ("", "\n"),
    "$": lambda before, after: after in ("", "\n"),
}
# The tokens of a pattern. None of them makes `re` backtrack more than once.
POSITION = re.compile(r"\\[AzbB]|[$^]")
REPETITION = re.compile(r"(?:([*+?])|\{(0|[1-9][0-9]{0,8})(,(0|[1-9][0-9]{0,8})?)?\})\??")  # * + ? {n} {n,} {n,m}, maybe lazy
FLAGS = re.compile(r"\(\?([imsU]*)(?:-([imsU]+))?([:)])")  # (?i-s) or (?i-s: with the groups: on, off, closing character
GROUP = re.compile(r"\((?:\?P?<([0-9A-Za-z_]+)>|(?!\?))")  # ( or (?P<name> or (?<name>
QUOTED = re.compile(r"\\Q(.*?)(?:\\E|\Z)", re.DOTALL)  # \Q literal text \E
NAMED_CLASS = re.compile(r"\\([dswDSW])|\\([pP])(?:\{(\^?)(\w*)\}|(\w))")  # \d \W, or Unicode: \pL \p{Lu} \P{^Lu}
POSIX_CLASS = re.compile(r"\[:(\^?)(\w*):\]")  # [:alpha:] or [:^alpha:]
CATEGORY = re.compile(r"C[cfos]?|L[lmotu]?|M[cen]?|N[dlo]?|P[cdefios]?|S[ckmo]?|Z[lps]?|Any")
NUMBER = re.compile(r"\\(?:(0[0-7]{0,2}|[1-7][0-7]{1,2})|x([0-9A-Fa-f]{2})|x\{([0-9A-Fa-f]+)\})")  # \101 \x41 \x{41}
RANGE = re.compile(r"-(?!\])")  # The dash of a-z; before ] it is a literal.
# RE2 refuses these two, which are otherwise read as literal text.
HUGE_REPETITION = re.compile(r"\{(0|[1-9][0-9]*)(,(0|[1-9][0-9]*)?)?\}")  # A count that is too long for REPETITION.
MALFORMED_POSIX_CLASS = re.compile(r"\[(?=:).*?:\]", re.DOTALL)  # From [: to the next :]
Test = Callable[[str], bool]


class PatternError(ValueError):
    """The pattern is malformed, unsupported or too large."""


class Instruction(NamedTuple):
    """Consumes a character that passes `takes`, or else jumps to all relative `offsets` if the assertion `at` holds."""

    offsets: tuple[int, ...] = (1,)
    takes: Test | None = None
    at: Callable[[str, str], bool] | None = None


Program = list[Instruction]


def translate(pattern: str, *, is_strict: bool = False) -> Program:
    """Compile a pattern, or raise PatternError. A text matches if it leads from the first instruction to just past the last.

    With `is_strict`, harmless mistakes are refused too, as in Kafka. One example is a group name that is used twice.
    """
    if len(pattern) > LENGTH_MAX:
        raise PatternError(f"it has {len(pattern)} characters, more than {LENGTH_MAX}")
    parser = _Parser(pattern, is_strict=is_strict)
    program = parser.alternatives(0)
    if parser.position < len(pattern):
        parser.fail("a ) closes no group")
    return program


class _Parser:
    def __init__(self, pattern: str, *, is_strict: bool) -> None:
        self._is_strict = is_strict
        self._group_names: set[str] = set()
        self.pattern = pattern
        self.position = 0
        self.flags: frozenset[str] = frozenset()

    def fail(self, reason: str) -> NoReturn:
        raise PatternError(f"{reason}, at position {self.position}")

    def _check_size(self, size: int) -> None:
        if size > SIZE_MAX:
            self.fail(f"it has more than {SIZE_MAX} parts when its repetitions are written out")

    def _peek(self) -> str:
        return self.pattern[self.position : self.position + 1]

    def _skip(self, character: str) -> bool:
        found = self._peek() == character
        self.position += found
        return found

    def _take(self, token: re.Pattern[str]) -> re.Match[str] | None:
        if found := token.match(self.pattern, self.position):
            self.position = found.end()
        return found

    # Structure.

    def alternatives(self, depth: int) -> Program:
        branches = [self._sequence(depth)]
        size = len(branches[0])
        while self._skip("|"):
            branches.append(self._sequence(depth))
            size += len(branches[-1]) + 1
            self._check_size(size)
        if len(branches) == 1:
            return branches[0]
        starts = []  # The program is a split to all branches, and each branch ends with a jump past the last.
        body: Program = []
        for branch in branches:
            starts.append(len(body) + 1)
            body += branch
            body.append(Instruction((size + 1 - len(body),)))
        return [Instruction(tuple(starts)), *body]

    def _sequence(self, depth: int) -> Program:
        program: Program = []
        # The start of the piece that a following repetition would apply to.
        last: int | None = None
        follows_repetition = False
        while self._peek() not in ("", "|", ")"):
            # RE2 also takes a literal { for a repetition here.
            is_brace = self._is_strict and self._peek() == "{"
            if repetition := self._take(REPETITION):
                if last is None or follows_repetition:
                    self.fail(f"{repetition[0]} has nothing to repeat")
                program[last:] = self._repeated(program[last:], repetition)
            elif is_brace and self._take(HUGE_REPETITION):
                self.fail(f"a repetition has no count from 0 to {REPEAT_MAX}")
            else:
                for piece in self._pieces(depth):
                    last = len(program)
                    program += piece
            follows_repetition = repetition is not None or is_brace
            self._check_size(len(program))
        return program

    def _repeated(self, piece: Program, repetition: re.Match[str]) -> Program:
        sign, least, comma, most = repetition.groups()
        if sign:
            low, high = int(sign == "+"), 1 if sign == "?" else None
        else:
            low, high = int(least), int(most) if most else None if comma else int(least)
        if not low <= (low if high is None else high) <= REPEAT_MAX:
            self.fail(f"{repetition[0]} is no count from 0 to {REPEAT_MAX}")
        self._check_size(len(piece) * (high or low))
        optional = [Instruction((1, len(piece) + 1)), *piece]  # Enter the piece, or skip it.
        if high is not None:
            return piece * low + optional * (high - low)
        return [*(piece * low if low else optional), Instruction((-len(piece), 1))]  # No upper limit: loop back, or go on.

    def _pieces(self, depth: int) -> list[Program]:
        """Parse the next atom. That is one piece, but quoted text gives one per character, and a flag group none."""
        if quoted := self._take(QUOTED):
            return [[Instruction(takes=self._folded(character.__eq__))] for character in quoted[1]]
        if position := self._take(POSITION):
            name = position[0] if "m" in self.flags else {"^": r"\A", "$": r"\z"}.get(position[0], position[0])
            return [[Instruction(at=POSITIONS[name])]]
        if self._peek() != "(":
            return [[Instruction(takes=self._character_test())]]
        outer = self.flags
        if flags := self._take(FLAGS):
            self.flags = outer.union(flags[1]).difference(flags[2] or "")
            if flags[3] == ")":
                return []
        else:
            self._open_group()
        if depth >= DEPTH_MAX:
            self.fail(f"groups are nested more than {DEPTH_MAX} deep")
        program = self.alternatives(depth + 1)
        if not self._skip(")"):
            self.fail("a ) is missing")
        self.flags = outer
        return [program]

    def _open_group(self) -> None:
        group = self._take(GROUP)
        if group is None:
            self.fail("RE2 has no such group")
        name = group[1]
        if name and self._is_strict:
            if name in self._group_names:
                self.fail(f"two groups have the name {name}")
            self._group_names.add(name)

    # Single characters.

    def _character_test(self) -> Test:
        if self._skip("."):
            return ("" if "s" in self.flags else "\n").__ne__  # Any character, but a newline only under the flag `s`.
        if not self._skip("["):
            return self._named_class() or self._folded(self._character().__eq__)
        negated = self._skip("^")
        tests = [self._class_member()]
        while not self._skip("]"):
            tests.append(self._class_member())
        return lambda character: any(test(character) for test in tests) != negated

    def _class_member(self) -> Test:
        if posix := self._take(POSIX_CLASS):
            if posix[2] not in POSIX_CLASSES:
                self.fail(f"{posix[0]} is no class")
            return self._folded(POSIX_CLASSES[posix[2]].__contains__, negated=bool(posix[1]))
        if self._is_strict and self._take(MALFORMED_POSIX_CLASS):
            self.fail("the text from [: to :] is no class")
        if named := self._named_class():
            return named
        low = high = self._character()
        if self._take(RANGE) and (high := self._character()) < low:
            self.fail(f"{low}-{high} is no range")
        return self._folded(lambda character: low <= character <= high)

    def _named_class(self) -> Test | None:
        named = self._take(NAMED_CLASS)
        if named is None:
            return None
        if named[1]:
            return self._folded(PERL_CLASSES[named[1].lower()].__contains__, negated=named[1].isupper())
        negated = (named[2] == "P") != bool(named[3])
        return self._folded(self._unicode_class(named[5] or named[4]), negated=negated)

    def _unicode_class(self, name: str) -> Test:
        if name == "C":  # In RE2 it lacks the unassigned code points.
            return lambda character: unicodedata.category(character) in ("Cc", "Cf", "Co", "Cs")
        if CATEGORY.fullmatch(name):
            prefix = name.removeprefix("Any")
            return lambda character: unicodedata.category(character).startswith(prefix)
        from tinykraft.patterns.scripts import SCRIPTS, script_test  # noqa: PLC0415 - few patterns need this table

        if name not in SCRIPTS:
            self.fail(f"{name!r} is no general category or script of Unicode 6.0, as in \\p{{Lu}} or \\p{{Greek}}")
        return script_test(name)

    def _character(self) -> str:
        if number := self._take(NUMBER):
            code = int(number[1], 8) if number[1] else int(number[2] or number[3], 16)
            return chr(code) if code <= 0x10FFFF else self.fail(f"{number[0]} is no character")
        escaped = self._skip("\\")
        character = self._peek()
        if not character:
            self.fail("it ends too early")
        if escaped and character.isascii() and character.isalnum() and character not in CONTROLS:
            self.fail(f"RE2 has no \\{character}")
        self.position += 1
        return CONTROLS.get(character, character) if escaped else character

    def _folded(self, test: Test, *, negated: bool = False) -> Test:
        """Wrap a character test with negation and, under the flag `i`, case folding."""
        if "i" not in self.flags:
            return lambda character: test(character) != negated
        return lambda character: any(map(test, _cases(character))) != negated


def _cases(character: str) -> list[str]:
    lower = character.lower()
    return [case for case in (character, lower, character.upper(), THIRD_CASES.get(lower, "")) if len(case) == 1]
