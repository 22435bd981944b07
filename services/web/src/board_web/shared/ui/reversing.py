"""Reversing of URL names with a cache, and the `{% url %}` tag that uses it in place of Django's.

A page has dozens of links, and Django's `reverse` searches and checks the URL patterns for each of them. Here it runs once for
each name, with placeholders as arguments, and the real arguments are filled in afterwards. So they are not checked against the
pattern: a value from outside, such as the name of a consumer group, can give a link that leads nowhere, but cannot fail the page.
"""

import re
from functools import cache
from urllib.parse import quote

from django import template
from django.template import defaulttags
from django.template.base import Parser, Token
from django.urls import reverse

register = template.Library()
# Every path converter of this service accepts a number, and no route contains this one.
_PLACEHOLDER = "987654321"
# Letters of all scripts stay as they are: browsers encode them, and a Korean name would be three times as long.
_NEEDS_QUOTING = re.compile(r"[^\w.~-]+")


def cached_reverse(name: str, *arguments: object) -> str:
    """Return the path of the URL pattern `name`. The arguments are percent-encoded, also `/`, so the path is safe in HTML.

    Raises NoReverseMatch if no pattern has this name and this number of arguments.
    """
    path = _format_string(name, len(arguments))
    return path.format(*map(_quoted, arguments)) if arguments else path


@cache
def _format_string(name: str, argument_count: int) -> str:
    return reverse(name, args=[_PLACEHOLDER] * argument_count).replace(_PLACEHOLDER, "{}")


def _quoted(argument: object) -> str:
    return _NEEDS_QUOTING.sub(lambda found: quote(found[0], safe="", errors="replace"), str(argument))


class CachedURLNode(defaulttags.URLNode):
    """A `{% url %}` tag with positional arguments, rendered by `cached_reverse`."""

    def render(self, context: template.Context) -> str:
        path = cached_reverse(self.view_name.resolve(context), *[argument.resolve(context) for argument in self.args])
        if self.asvar is None:
            return path
        context[self.asvar] = path
        return ""


@register.tag
def url(parser: Parser, token: Token) -> defaulttags.URLNode:
    """Django's `{% url %}`. A tag with keyword arguments is left to Django, without the cache."""
    node = defaulttags.url(parser, token)
    return node if node.kwargs else CachedURLNode(node.view_name, node.args, {}, node.asvar)
