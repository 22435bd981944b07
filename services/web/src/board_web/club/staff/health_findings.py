"""The result of one health check on the staff's system page, worded for people who do not know servers."""

from dataclasses import dataclass
from enum import StrEnum


class State(StrEnum):
    WELL = "well"
    UNKNOWN = "unknown"
    NEEDS_ATTENTION = "needs-attention"


@dataclass(frozen=True)
class Finding:
    """`advice` says what to do, `command` is a shell command for it, and `link` is a URL with its label."""

    state: State
    text: str
    advice: str = ""
    command: str = ""
    link: tuple[str, str] | None = None
