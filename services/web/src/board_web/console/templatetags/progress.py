"""Template filters for the progress of consumer groups: their status, rates, and the widths in the diagram."""

from django import template
from django.utils.translation import gettext_lazy
from tinykraft_cluster.progress import Cause, Status
from tinykraft_cluster.samples import partition_name
from tinykraft_cluster.values import Position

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
_CAUSE_LABELS = {
    Cause.BLOCKED: gettext_lazy("blocked at a record"),
    Cause.UNASSIGNED: gettext_lazy("unassigned partition"),
    Cause.OPEN_TRANSACTION: gettext_lazy("open transaction"),
    Cause.NO_COMMIT: gettext_lazy("never committed"),
    Cause.RECORDS_DELETED: gettext_lazy("records deleted unread"),
    Cause.OFFSET_PAST_END: gettext_lazy("offset past the end"),
    Cause.TOPIC_MISSING: gettext_lazy("missing topic"),
    Cause.COMMITS_STOPPED: gettext_lazy("commits have stopped"),
    Cause.OFFSETS_MOVED: gettext_lazy("offsets have moved"),
    Cause.COMPACTED: gettext_lazy("compacted topic"),
    Cause.BUSY_MEMBER: gettext_lazy("reading another partition"),
    Cause.AWAITING_COMMIT: gettext_lazy("awaiting a commit"),
    Cause.MEASURING: gettext_lazy("measuring the trend"),
    Cause.NO_PARTITIONS: gettext_lazy("no assigned partitions"),
    Cause.NO_RESPONSE: gettext_lazy("a broker does not respond"),
}


@register.filter
def cause_label(cause: Cause | None) -> str:
    return str(_CAUSE_LABELS[cause]) if cause else ""


@register.filter
def partition_label(position: Position) -> str:
    return partition_name(position.topic, position.partition)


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
