"""Chooses consumer groups by patterns. Every output of the monitor and of the console applies the same `GroupFilter`.

A pattern is a regular expression that must match the whole id of a group, as in Kafka's own tools and in MirrorMaker.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Self

from tinykraft_cluster.values import Denial

# In a regular expression, `orders-*` only repeats the hyphen. It would be accepted, and then match none of the groups it was
# meant for.
_SHELL_WILDCARD = re.compile(r"(?<!\\)[\w-]\*|^\*")
_GLOBAL_FLAGS = re.compile(r"\(\?([aimsux]+)\)")


class BadPattern(ValueError):
    """A text is not a pattern of groups. The message names the text and the fix."""


def compile_pattern(text: str) -> re.Pattern[str]:
    """Return the regular expression for a pattern of groups. Raises BadPattern."""
    if not text:
        raise BadPattern("the pattern is empty; write a regular expression such as 'orders-.*'")
    if _SHELL_WILDCARD.search(text):
        raise BadPattern(f"{text!r} has a shell's wildcard, but a pattern is a regular expression; write .* for any text")
    try:
        return re.compile(text, re.DOTALL)  # A group's id may contain a line break.
    except (re.error, OverflowError, RecursionError) as error:
        raise BadPattern(f"{text!r} is not a regular expression: {error}; write one such as 'orders-.*|billing'") from error


@dataclass(frozen=True)
class GroupFilter:
    """Accepts the groups that match any pattern of `include` and none of `ignore`. An empty `include` stands for all groups."""

    include: tuple[re.Pattern[str], ...] = ()
    ignore: tuple[re.Pattern[str], ...] = ()

    @classmethod
    def of(cls, include: Iterable[str] = (), ignore: Iterable[str] = ()) -> Self:
        """Return the filter for these patterns. Raises BadPattern."""
        return cls(tuple(map(compile_pattern, include)), tuple(map(compile_pattern, ignore)))

    def accepts(self, group_id: str) -> bool:
        is_included = not self.include or any(pattern.fullmatch(group_id) for pattern in self.include)
        return is_included and not any(pattern.fullmatch(group_id) for pattern in self.ignore)

    def relevant(self, denials: Iterable[Denial]) -> tuple[Denial, ...]:
        """Return the denials without those of the groups that the filter does not accept."""
        return tuple(denial for denial in denials if denial.resource != "group" or self.accepts(denial.name))


ALL_GROUPS = GroupFilter()


def unmatched(patterns: Iterable[re.Pattern[str]], group_ids: Collection[str]) -> list[str]:
    """Return the texts of the patterns that match none of these groups."""
    return [pattern.pattern for pattern in patterns if not any(map(pattern.fullmatch, group_ids))]


def joined(texts: Iterable[str]) -> str:
    """Return one pattern that matches whatever any of these does, for an environment variable."""
    # Global flags such as (?i) are allowed only at the start of an expression, so they become flags of their own alternative.
    return "|".join(f"(?{flags[1]}:{text[flags.end() :]})" if (flags := _GLOBAL_FLAGS.match(text)) else text for text in texts)
