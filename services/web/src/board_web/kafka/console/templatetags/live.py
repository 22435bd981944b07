"""Template tags for pages that update while they are open: `live` and `memoized`.

`{% live "tbody" "map" %}…{% endlive %}` renders an element with `data-live`, and records its content in the request, so that the
server-sent event stream can send changed parts without parsing the page. The arguments are the HTML element and the part's name.
Readers share these parts, so content that is specific to one reader must be outside the tag.

`{% memoized a b %}…{% endmemoized %}` caches its content by these values and the language, because an open page is rendered twice
a second. The values must be hashable and determine the content, which must have no `live` tag. Django's `cache` tag would convert
the values to text and hash that, which takes about as long as rendering a small part.
"""

from django import template
from django.template.base import FilterExpression, NodeList, Parser, Token
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import get_language

from board_web.kafka.console.access import may_read
from board_web.shared.live.parts import KEY, Parts

register = template.Library()
CACHE_ENTRIES = 64  # The cache size of each `memoized` tag. A full cache is emptied.


class LiveNode(template.Node):
    def __init__(self, content: NodeList, element: FilterExpression, name: FilterExpression) -> None:
        self._content = content
        self._element = element
        self._name = name

    def render(self, context: template.Context) -> SafeString:
        element, name = self._element.resolve(context), self._name.resolve(context)
        content = self._content.render(context)
        request = context["request"]
        empty = Parts(get_language() or "", request.user.is_staff, may_read_console=may_read(request))
        parts: Parts = request.META.setdefault(KEY, empty)  # The page's live parts so far, and the audience that they are for.
        parts.html[name] = content
        return format_html('<{0} data-live="{1}">{2}</{0}>', element, name, content)


@register.tag
def live(parser: Parser, token: Token) -> LiveNode:
    _, element, name = token.split_contents()
    content = parser.parse(("endlive",))
    parser.delete_first_token()
    return LiveNode(content, parser.compile_filter(element), parser.compile_filter(name))


class MemoizedNode(template.Node):
    """The `memoized` tag. Threads share its cache without a lock: at worst two of them render the same content."""

    def __init__(self, content: NodeList, values: list[FilterExpression]) -> None:
        self._content = content
        self._values = values
        self._cache: dict[tuple[object, ...], SafeString] = {}

    def render(self, context: template.Context) -> SafeString:
        key = get_language(), *(value.resolve(context) for value in self._values)
        html = self._cache.get(key)
        if html is None:
            if len(self._cache) >= CACHE_ENTRIES:
                self._cache.clear()
            html = self._cache[key] = self._content.render(context)
        return html


@register.tag
def memoized(parser: Parser, token: Token) -> MemoizedNode:
    content = parser.parse(("endmemoized",))
    parser.delete_first_token()
    return MemoizedNode(content, [parser.compile_filter(value) for value in token.split_contents()[1:]])
