"""What a page notes about itself while it is rendered: the parts that change while it is open, and for whom they are.

The tag `live` writes it (`board_web.console.templatetags.live`), the stream of watched pages reads it (`board_web.live.pages`).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from django.http import HttpRequest

KEY = "board_web.live"
# A request that has this wants nothing else.
PARTS_ALONE = "board_web.parts_alone"


@dataclass
class Parts:
    """Name -> HTML. Staff and readers of the console may see more than others, and nobody else anything of their own."""

    language: str
    is_staff: bool
    html: dict[str, str] = field(default_factory=dict)
    may_read_console: bool = True

    @property
    def audience(self) -> tuple[str, bool, bool]:
        return self.language, self.is_staff, self.may_read_console


def noted(request: HttpRequest) -> Iterable[str]:
    """The names of the parts that stand on the page already."""
    parts = parts_of(request.META)
    return parts.html if parts is not None else ()


def parts_of(environ: Mapping[str, Any]) -> Parts | None:
    """Of a request that was answered; None when its page has none."""
    found: Parts | None = environ.get(KEY)
    return found
