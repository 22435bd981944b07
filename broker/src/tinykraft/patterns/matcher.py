"""Matches whole texts in time that is linear in their length, in steps: it follows all ways through the program at once.

Where a character led once is remembered, so most of them cost one look-up. Bound: `REMEMBERED_MAX`.
"""

from tinykraft.clock.slices import Steps
from tinykraft.patterns.syntax import Test, translate

# Both in instructions.
WORK_PER_STEP, REMEMBERED_MAX = 2000, 50_000
# The instructions at which the ways stand.
Ways = frozenset[int]
START: Ways = frozenset({0})


class Pattern:
    """See the module. PatternError when `text` is no pattern."""

    def __init__(self, text: str) -> None:
        self._program = translate(text)
        self._length = len(text)
        self._has_positions = any(instruction.at for instruction in self._program)
        self._known: dict[tuple[Ways, str, str], Ways] = {}
        self._cached = 0
        self._work = 0

    def matches(self, text: str) -> Steps[bool]:
        """Work is counted across calls, so a caller with many short texts needs no steps of its own."""
        ways, before = START, ""
        # The empty character stands for the end, and only a way that has reached the end of the program takes it.
        for character in (*text, ""):
            key = ways, before, character
            known = self._known.get(key)
            ways = self._learn(key) if known is None else known
            before = character if self._has_positions else ""
            self._work += 1
            if self._work >= WORK_PER_STEP:
                self._work = 0
                yield
            if not ways:
                return False
        return True

    def _learn(self, key: tuple[Ways, str, str]) -> Ways:
        ways, before, character = key
        pending, seen, following = list(ways), set(ways), []
        # A repetition has many instructions with the same test.
        passed: dict[Test, bool] = {}
        while pending:
            index = pending.pop()
            if index == len(self._program):
                following += [] if character else [index]
                continue
            offsets, takes, at = self._program[index]
            if takes is None:
                reached = {index + offset for offset in offsets} - seen if at is None or at(before, character) else set()
                seen |= reached
                pending += reached
            elif character and (passed[takes] if takes in passed else passed.setdefault(takes, takes(character))):
                following.append(index + 1)
        # The test of a class tries each of its members, and the pattern's length bounds those of all classes.
        self._work += len(seen) + self._length
        self._cached += len(seen)
        if self._cached > REMEMBERED_MAX:
            self._known, self._cached = {}, len(seen)
        known = self._known[key] = frozenset(following)
        return known
