"""markdown-it with the board's rules. Its environment needs `budget` and `top_heading`, its text `masks.mask`."""

from board_rules.masks import unmask
from markdown_it import MarkdownIt
from markdown_it.parser_inline import ParserInline
from markdown_it.rules_inline import StateInline

from board_web.markup import blocks, emphasis, links, tokens
from board_web.markup.budget import spend

# How far the `]` of a link may be from its `[`.
LABEL_MAX = 1000


class _CountedInline(ParserInline):
    def skipToken(self, state: StateInline) -> None:
        """The search for the end of a link."""
        spend(state.env)
        super().skipToken(state)


class _Parser(MarkdownIt):
    """Addresses are shown as they were typed, and browsers encode host names: Punycode takes time with the square."""

    def normalizeLink(self, url: str) -> str:
        return links.target(unmask(url))

    def normalizeLinkText(self, link: str) -> str:
        return link

    def validateLink(self, url: str) -> bool:
        return links.is_allowed(url)


def _count(state: StateInline, silent: bool) -> bool:
    """The first rule at each position. A `[` that no `]` follows is text, or each would be a search to the end."""
    spend(state.env)
    if state.src[state.pos] != "[" or state.src.find("]", state.pos, state.pos + LABEL_MAX) >= 0:
        return False
    if not silent:
        state.append_pending("[")
    state.pos += 1
    return True


def make() -> MarkdownIt:
    """HTML and entities are text, and the end of a line is a break."""
    options = {"html": False, "breaks": True, "inline_definitions": True, "store_labels": True}
    parser = _Parser("commonmark", options | {"maxNesting": blocks.PARSER_DEPTH_MAX})
    parser.inline = _CountedInline()
    parser.enable("table").disable(["html_block", "html_inline", "entity", "linkify"])
    parser.inline.ruler.before("text", "count", _count)
    for rules in (blocks, emphasis, tokens):
        rules.install(parser)
    return parser
