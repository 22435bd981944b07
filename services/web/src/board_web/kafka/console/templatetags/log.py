"""Template filters that format timestamps, durations and stored text for the Kafka console."""

import re
from datetime import UTC, datetime

from django import template
from django.utils import timezone
from django.utils.html import escape, format_html
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import gettext as _

register = template.Library()
MINUTE, HOUR = 60, 3600
# A browser would drop these characters, draw them as nothing or as a plain space, or let them reorder the text.
_INVISIBLE = re.compile("[\r\x7f-\xa0\xad\u061c\u200b\u200e\u200f\u2028-\u202f\u2060-\u2069\ufeff]+")


@register.filter
def stored_text(text: str) -> SafeString:
    """Escape a record's text for HTML. Invisible characters become JSON escapes, in a box that tells them from stored escapes."""

    def boxed(run: re.Match[str]) -> str:
        escapes = "".join(f"\\u{ord(character):04x}" for character in run[0])
        return f'<span class="token">{escapes}</span>'

    return mark_safe(_INVISIBLE.sub(boxed, escape(text)))  # noqa: S308 - the text is escaped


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
