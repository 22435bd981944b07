"""The live parts of a page: HTML fragments that are recorded while it is rendered, and updated while it is open.

The `live` template tag records them (`console.templatetags.live`), and `live.pages` sends them to the browsers.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from django.http import HttpRequest

KEY = "board_web.shared.live"  # The key of a request's `Parts` in its WSGI environment.
# A request with this key in its environment needs only the live parts, not the rest of the page.
PARTS_ALONE = "board_web.parts_alone"


@dataclass
class Parts:
    """A page's live HTML by part name. It may depend on the other fields here, but not on the individual user."""

    language: str
    is_staff: bool
    html: dict[str, str] = field(default_factory=dict)
    may_read_console: bool = True

    @property
    def audience(self) -> tuple[str, bool, bool]:
        return self.language, self.is_staff, self.may_read_console


def noted(request: HttpRequest) -> Iterable[str]:
    """Return the names of the parts that have been rendered so far."""
    parts = parts_of(request.META)
    return parts.html if parts is not None else ()


def parts_of(environ: Mapping[str, Any]) -> Parts | None:
    """Return the parts recorded for a request, or None if its page has none."""
    found: Parts | None = environ.get(KEY)
    return found
