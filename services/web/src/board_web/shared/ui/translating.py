"""Replaces Django's `i18n` template library with one whose `{% translate %}` tag caches its result for each language.

A page has about fifty such tags. Django looks each of them up and escapes it on every request, which is a tenth of a page's cost.
"""

from django import template
from django.template.base import Parser, Token
from django.templatetags import i18n
from django.utils.translation import get_language

register = template.Library()
register.tags |= i18n.register.tags
register.filters |= i18n.register.filters


class CachedTranslateNode(template.Node):
    """Wraps a tag whose text is a literal, so that only the language decides its result."""

    def __init__(self, node: i18n.TranslateNode) -> None:
        self._node = node
        self._results: dict[str | None, str] = {}

    def render(self, context: template.Context) -> str:
        language = get_language()
        if language not in self._results:
            self._results[language] = self._node.render(context)
        return self._results[language]


@register.tag
def translate(parser: Parser, token: Token) -> template.Node:
    """Compile `{% translate %}`. A tag with a variable, a filter or an option is left to Django, without the cache."""
    node, (_name, text, *options) = i18n.do_translate(parser, token), token.split_contents()
    is_literal = text[0] in "\"'" and not options and not node.filter_expression.filters
    return CachedTranslateNode(node) if is_literal else node
