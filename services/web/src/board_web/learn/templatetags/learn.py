"""How the lessons' own texts are written: in the reader's language."""

from typing import Any

from board_lessons.facts import cleaning_up, results
from board_lessons.text import Text
from django import template
from django.utils.html import escape
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language

register = template.Library()


@register.filter
def told(text: Text) -> str:
    return text.of(get_language() or "ko")


@register.filter
def step(found: dict[str, Any]) -> str:
    """What a drill has said at this step."""
    return str(found[get_language() or "ko"])


@register.filter
def facts(outcome: dict[str, Any]) -> list[str]:
    """Everything that was measured."""
    return results(outcome["facts"], get_language() or "ko")


@register.filter
def cleaned_up(outcome: dict[str, Any]) -> list[str]:
    """What the drill has removed afterwards."""
    return cleaning_up(outcome["facts"], get_language() or "ko")


@register.filter
def path(text: str) -> SafeString:
    """A path that may continue on the next line after each of its parts."""
    return mark_safe(escape(text).replace("/", "/<wbr>").replace(":", ":<wbr>"))  # noqa: S308 - escaped first
