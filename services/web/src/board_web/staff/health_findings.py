"""What one check of the board's health has found, in words for staff who know nothing about servers."""

from dataclasses import dataclass
from enum import StrEnum


class State(StrEnum):
    WELL = "well"
    UNKNOWN = "unknown"
    NEEDS_ATTENTION = "needs-attention"


@dataclass(frozen=True)
class Finding:
    """`advice` says what to do. `command` is a line for the shell, and `link` an address with its text."""

    state: State
    text: str
    advice: str = ""
    command: str = ""
    link: tuple[str, str] | None = None
