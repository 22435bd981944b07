"""Template filters that show the Korean or English texts of the Kafka lessons and of their drills (failure experiments)."""

import re
from typing import Any

from board_lessons.facts import cleaning_up, results
from board_lessons.text import Text
from django import template
from django.utils.html import escape
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language

from board_web.kafka.learn import timeline
from board_web.shared.ui.formatting import as_called

register = template.Library()
_NUMBERED_NAME = re.compile(r"\w+-\d+")  # For example consumer-4, or the end of article-topic-0.


@register.filter
def told(text: Text) -> str:
    """Return a lesson's text in the active language."""
    return text.of(get_language() or "ko")


@register.filter
def step(found: dict[str, Any]) -> str:
    """Return the message of one step of a drill in the active language."""
    return str(found[get_language() or "ko"])


@register.filter
def as_timelines(steps: list[dict[str, Any]]) -> list[timeline.Timeline]:
    return timeline.timelines(steps, get_language() or "ko")


@register.filter
def facts(outcome: dict[str, Any]) -> list[str]:
    """Describe everything that the drill measured."""
    return results(outcome["facts"], get_language() or "ko")


@register.filter
def cleaned_up(outcome: dict[str, Any]) -> list[str]:
    return [as_called(line) for line in cleaning_up(outcome["facts"], get_language() or "ko", "./board")]


@register.filter
def path(text: str) -> SafeString:
    """Escape a path, and allow a line break after each slash and colon."""
    return mark_safe(escape(text).replace("/", "/<wbr>").replace(":", ":<wbr>"))  # noqa: S308 - escaped first


@register.filter
def breakable(name: str) -> SafeString:
    """Escape a name in a timeline, and allow a line break after each underscore and dot, but not before its number."""
    html = escape(name).replace("_", "_<wbr>").replace(".", ".<wbr>")
    return mark_safe(_NUMBERED_NAME.sub(r'<span class="numbered">\g<0></span>', html))  # noqa: S308 - escaped first
