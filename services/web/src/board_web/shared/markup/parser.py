"""Configures the markdown-it parser with the board's rules.

Rendering needs two values in the environment: `budget`, which `spend` charges to bound the parsing time, and `top_heading`, the
level of the highest heading. The text must have passed `masks.mask`, which hides literal punctuation until `unmask` restores it.
"""

from board_rules.masks import unmask
from markdown_it import MarkdownIt
from markdown_it.parser_inline import ParserInline
from markdown_it.rules_inline import StateInline

from board_web.shared.markup import blocks, emphasis, links, tokens
from board_web.shared.markup.budget import spend

LABEL_MAX = 1000  # How far the `]` of a link may be from its `[`.


class _CountedInline(ParserInline):
    def skipToken(self, state: StateInline) -> None:
        """Charge the search for the end of a link to the budget."""
        spend(state.env)
        super().skipToken(state)


class _Parser(MarkdownIt):
    """Shows URLs as typed, and leaves host names for browsers to encode, because Punycode takes quadratic time."""

    def normalizeLink(self, url: str) -> str:
        return links.target(unmask(url))

    def normalizeLinkText(self, link: str) -> str:
        return link

    def validateLink(self, url: str) -> bool:
        return links.is_allowed(url)


def _count(state: StateInline, silent: bool) -> bool:
    """Charge each position to the budget. A `[` without a nearby `]` is text, or each would cause a search to the end."""
    spend(state.env)
    if state.src[state.pos] != "[" or state.src.find("]", state.pos, state.pos + LABEL_MAX) >= 0:
        return False
    if not silent:
        state.append_pending("[")
    state.pos += 1
    return True


def make() -> MarkdownIt:
    """Build the parser. It treats HTML and entities as text, and every line end as a break."""
    options = {"html": False, "breaks": True, "inline_definitions": True, "store_labels": True}
    parser = _Parser("commonmark", options | {"maxNesting": blocks.PARSER_DEPTH_MAX})
    parser.inline = _CountedInline()
    parser.enable("table").disable(["html_block", "html_inline", "entity", "linkify"])
    parser.inline.ruler.before("text", "count", _count)
    for rules in (blocks, emphasis, tokens):
        rules.install(parser)
    return parser
