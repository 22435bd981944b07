"""Template tags for the progress of consumer groups: their status in words, rates, and the widths in the diagram.

The English texts are those of `tinykraft_cluster.wording`, which the command line prints too.
"""

from django import template
from django.utils.html import conditional_escape, escape, format_html
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import gettext, gettext_lazy
from tinykraft_cluster import wording
from tinykraft_cluster.progress import Cause, Progress, Status
from tinykraft_cluster.values import Group

from board_web.kafka.console import diagram
from board_web.kafka.console.templatetags.console import record_place
from board_web.kafka.console.templatetags.log import duration
from board_web.shared.ui.reversing import cached_reverse

register = template.Library()
# Each status has a symbol and a word, so that it does not depend on its colour.
_SYMBOLS = {
    Status.CAUGHT_UP: "✓",
    Status.CATCHING_UP: "▼",
    Status.FALLING_BEHIND: "▲",
    Status.STUCK: "✕",
    Status.REBALANCING: "⇄",
    Status.NO_MEMBERS: "■",
    Status.UNKNOWN: "?",
}
LABELS = {status: (_SYMBOLS[status], gettext_lazy(label)) for status, label in wording.STATUS_LABELS.items()}


@register.filter
def cause_label(cause: Cause | None) -> str:
    return gettext(wording.CAUSE_LABELS[cause]) if cause else ""


@register.filter
def status_label(status: Status) -> str:
    symbol, word = LABELS[status]
    return f"{symbol} {word}"


@register.simple_tag
def explanation(group: Group, progress: Progress) -> SafeString:
    """Render the sentences that explain a group's status, in the reader's language."""
    sentences = []
    for sentence in wording.explain(group, progress):
        values = {name: conditional_escape(_localized(value)) for name, value in sentence.values.items()}
        sentences.append(escape(gettext(sentence.template)) % values)
    return mark_safe(" ".join(sentences))  # noqa: S308 - the templates and their values are escaped


def _localized(value: wording.Value) -> str:
    """Return a placeholder's value in the reader's language. A place becomes a link to its record."""
    match value:
        case wording.Duration(seconds):
            return duration(seconds)
        case wording.Place(topic, partition, offset):
            url = cached_reverse("console:record", topic, partition, offset)
            return format_html('<a href="{}">{}</a>', url, record_place(topic, partition, offset))
    return str(value)


@register.filter
def rate(per_second: float | None) -> str:
    """Format a rate as 0, 0.4 or 1,250."""
    return str(wording.Rate(per_second))


@register.filter
def log_width(records: int | None) -> str:
    """Return the width of this many records at the end of a log, as an SVG length."""
    return f"{diagram.width_of(records or 0)}%"
