"""Template filters that format timestamps and durations for the Kafka console."""

from datetime import UTC, datetime

from django import template
from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext as _

register = template.Library()
MINUTE, HOUR = 60, 3600


@register.filter
def moment(at_ms: int | None) -> SafeString | str:
    """Format a time with milliseconds and zone, and with the date unless it is today. A record's time may be out of range."""
    try:
        time = timezone.localtime(datetime.fromtimestamp((at_ms or 0) / 1000, UTC))
    except (ValueError, OverflowError, OSError):
        return str(at_ms)
    day = "" if time.date() == timezone.localdate() else f"{time:%Y-%m-%d} "
    shown = f"{day}{time:%H:%M:%S}.{time.microsecond // 1000:03} {time:%Z}"
    return format_html('<time datetime="{}">{}</time>', time.isoformat(timespec="milliseconds"), shown)


@register.filter
def duration(seconds: float | None) -> str:
    """Format a duration as 0.4 s, 12 s, 5 min or 3 h."""
    if seconds is None:
        return "–"
    if seconds < MINUTE:
        return _("%(count)s s") % {"count": f"{seconds:.1f}" if 0 < seconds < 10 else f"{seconds:.0f}"}
    if seconds < HOUR:
        return _("%(count)s min") % {"count": f"{seconds / MINUTE:.0f}"}
    return _("%(count)s h") % {"count": f"{seconds / HOUR:.0f}"}
