"""Matches a whole text against a regular expression in time linear in its length, without backtracking.

The pattern is compiled to an NFA, and the matcher advances all active states at once for each character (Thompson's simulation).
Transitions between sets of states are cached, which builds a DFA lazily, so most characters cost one lookup. The cache is cleared
when it reaches its limit. Matching yields regularly, so that it does not block the event loop.
"""

from tinykraft.clock.slices import Steps
from tinykraft.patterns.syntax import Test, translate

# The work between two yields, and the limit of the cache, both counted in instructions visited.
WORK_PER_STEP, REMEMBERED_MAX = 2000, 50_000
# The set of active NFA states, as indexes of instructions.
Ways = frozenset[int]
START: Ways = frozenset({0})


class Pattern:
    """A compiled regular expression. Raises PatternError if `text` is not a supported pattern."""

    def __init__(self, text: str, *, is_strict: bool = False) -> None:
        self._program = translate(text, is_strict=is_strict)
        self._length = len(text)
        self._has_positions = any(instruction.at for instruction in self._program)
        self._transitions: dict[tuple[Ways, str, str], Ways] = {}
        self._cached = 0
        self._work = 0

    def matches(self, text: str) -> Steps[bool]:
        """A generator that returns whether the whole text matches. Work adds up across calls, so callers need not yield too."""
        states, before = START, ""
        # The empty string stands for the end of the text. Only the accepting state, at the program's end, survives it.
        for character in (*text, ""):
            key = states, before, character
            known = self._transitions.get(key)
            states = self._compute_transition(key) if known is None else known
            # Only assertions such as `^` and `\b` need the previous character. Without them it would just split the cache.
            before = character if self._has_positions else ""
            self._work += 1
            if self._work >= WORK_PER_STEP:
                self._work = 0
                yield
            if not states:
                return False
        return True

    def _compute_transition(self, key: tuple[Ways, str, str]) -> Ways:
        """Compute and cache the states that follow `key`, which is (active states, previous character, next character).

        This walks the epsilon closure of the active states, and keeps the successor of each instruction that accepts the
        character. An empty result means that the text cannot match.
        """
        states, before, character = key
        pending, seen, following = list(states), set(states), []
        # A repetition has many instructions with the same test, so each test runs only once.
        passed: dict[Test, bool] = {}
        while pending:
            index = pending.pop()
            # The accepting state counts only at the end of the text.
            if index == len(self._program):
                following += [] if character else [index]
                continue
            offsets, takes, at = self._program[index]  # Relative jumps, a character test, and a position assertion.
            # An instruction that consumes nothing is a jump or split. Follow it, unless its assertion fails here.
            if takes is None:
                reached = {index + offset for offset in offsets} - seen if at is None or at(before, character) else set()
                seen |= reached
                pending += reached
            elif character and (passed[takes] if takes in passed else passed.setdefault(takes, takes(character))):
                following.append(index + 1)
        # A character class tries each of its members. The pattern's length bounds the members of all classes together.
        self._work += len(seen) + self._length
        self._cached += len(seen)
        if self._cached > REMEMBERED_MAX:
            self._transitions, self._cached = {}, len(seen)
        known = self._transitions[key] = frozenset(following)
        return known
