"""Template filters for the progress of consumer groups: their status, rates, and the widths in the diagram."""

from django import template
from django.utils.translation import gettext_lazy
from tinykraft_cluster.progress import Status

from board_web.console import diagram

register = template.Library()
# Each status has a symbol and a word, so that it does not depend on its colour.
LABELS = {
    Status.CAUGHT_UP: ("✓", gettext_lazy("Caught up")),
    Status.CATCHING_UP: ("▼", gettext_lazy("Catching up")),
    Status.FALLING_BEHIND: ("▲", gettext_lazy("Falling behind")),
    Status.STUCK: ("✕", gettext_lazy("Stuck")),
    Status.REBALANCING: ("⇄", gettext_lazy("Rebalancing")),
    Status.NO_MEMBERS: ("■", gettext_lazy("No members")),
    Status.UNKNOWN: ("?", gettext_lazy("Unknown")),
}


@register.filter
def status_label(status: Status) -> str:
    symbol, word = LABELS[status]
    return f"{symbol} {word}"


@register.filter
def rate(per_second: float | None) -> str:
    """Format a rate as 0, 0.4 or 1,250."""
    if per_second is None:
        return "–"
    return f"{per_second:.1f}" if 0 < per_second < 10 else f"{per_second:,.0f}"


@register.filter
def log_width(records: int | None) -> str:
    """Return the width of this many records at the end of a log, as an SVG length."""
    return f"{diagram.width_of(records or 0)}%"
