"""Post-processes markdown-it's tokens: it adds links, pictures and mentions, and keeps what HTML would drop or renumber.

`spend` charges the work to a budget that bounds the parsing time. `unmask` restores literal punctuation (as in emoticons) that
was hidden from the parser. In `Token(type, tag, nesting)`, nesting is 1 for an opening tag and -1 for a closing one.
"""

import re
from collections.abc import Iterator
from itertools import count
from typing import Any

from board_rules import mentions
from board_rules.masks import unmask
from markdown_it import MarkdownIt
from markdown_it.common.utils import mdTrim
from markdown_it.rules_core import StateCore
from markdown_it.token import Token

from board_web.shared.markup import links
from board_web.shared.markup import picture_addresses as pictures
from board_web.shared.markup.budget import spend
from board_web.shared.markup.direction import RIGHT_TO_LEFT, direction_of

HEADING_MAX = 6
MARKED_MAX = 200  # In one text, at most this many `@` are examined.
CHARACTERS_PER_STEP = 4  # Scanning this many characters of a URL costs one step of the budget.
_LANGUAGE = re.compile(  # A short word that begins in lower case, or a well-known language in any case.
    "[a-z][A-Za-z0-9+#._-]{0,19}"
    "|(?i:python|java|javascript|typescript|js|ts|kotlin|go|rust|ruby|php|swift|r|c|c[+][+]|c#|json|yaml|toml|xml|sql|html|css"
    "|bash|shell|powershell|dockerfile|makefile)"
)


def install(parser: MarkdownIt) -> None:
    parser.core.ruler.before("inline", "trim", _trim)
    parser.core.ruler.after("inline", "definitions", _definitions)
    for step in (_inlines, _mentions, _fences, _numbers, _headings, _directions):
        parser.core.ruler.push(step.__name__, step)


def _trim(state: StateCore) -> None:
    """Trim Unicode white space, such as the U+3000 with which Korean prose is indented. CommonMark trims only that of ASCII."""
    for token in state.tokens:
        if token.type == "inline":
            token.content = mdTrim(token.content)


def _definitions(state: StateCore) -> None:
    """Show a link definition such as `[출처]: https://…` as a paragraph, unless a link uses it."""
    used_labels = {token.meta.get("label") for block in state.tokens for token in block.children or []}
    tokens = []
    for token in state.tokens:
        if token.type != "definition":
            tokens.append(token)
        elif token.meta["id"] in used_labels:
            used_labels.remove(token.meta["id"])  # A second definition of this name has no effect.
        else:
            line = Token("inline", "", 0, content=token.content, children=[Token("text", "", 0, content=token.content)])
            tokens += [Token("paragraph_open", "p", 1, block=True), line, Token("paragraph_close", "p", -1, block=True)]
    state.tokens[:] = tokens


def _inlines(state: StateCore) -> None:
    attribute_characters = 0
    for block in state.tokens:
        if block.children:
            block.children = list(_with_links(block.children, state.env))
            # A link definition's URL is copied at each use, so the total is checked against the limit on the HTML's size.
            attribute_characters += sum(len(str(value)) for token in block.children for value in token.attrs.values())
            state.env["budget"].check_html(attribute_characters)


def _with_links(tokens: list[Token], env: Any) -> Iterator[Token]:
    """Link bare URLs. Pages load no external images, so such an image becomes a link, or plain text if it is in a link."""
    link, depth = None, 0
    for index, token in enumerate(tokens):
        depth += token.nesting
        if token.nesting > 0:
            spend(env, depth - 1)  # Nesting is charged, because the HTML sanitizer scans all open elements for each new one.
        token.content = unmask(token.content)
        if "title" in token.attrs:
            token.attrs["title"] = unmask(str(token.attrs["title"]))
        if token.type == "link_open":
            link = token
        if token.type == "link_close" and link is not None:
            has_blank_label = tokens[index - 1] is link or (tokens[index - 2] is link and tokens[index - 1].content.isspace())
            if has_blank_label:
                yield _text(str(link.attrs["href"]))  # A link without a label shows its URL.
            link = None
        if token.type == "image" and (picture := pictures.parse(str(token.attrs["src"]))):
            yield from _picture(picture, token, is_in_link=link is not None)
        elif token.type == "image":
            address = str(token.attrs["src"])
            text = token.content.strip() or address
            yield from [_text(text)] if link is not None else _link(text, address, token.attrs.get("title"))
        elif token.type == "text" and link is None:
            yield from _bare_links(token.content, env)
        else:
            yield token


def _picture(picture: pictures.Address, token: Token, *, is_in_link: bool) -> list[Token]:
    """Show the picture's smaller version, linked to the full one. The link needs an alt text as its accessible name."""
    (width, height), alt = picture.page_size, pictures.unescaped(token.content.strip())
    token.attrs |= {"src": picture.page_path, "width": width, "height": height, "loading": "lazy"}
    token.children = [_text(alt)]
    if is_in_link or not alt:
        return [token]
    return [Token("link_open", "a", 1, attrs={"href": picture.path}), token, Token("link_close", "a", -1)]


def _bare_links(text: str, env: Any) -> Iterator[Token]:
    position = 0
    for start, end in links.find(text, lambda length: spend(env, 1 + length // CHARACTERS_PER_STEP)):
        address = links.target(text[start:end])
        if links.is_allowed(address):
            yield _text(text[position:start])
            yield from _link(text[start:end], address)
            position = end
    yield _text(text[position:])


def _mentions(state: StateCore) -> None:
    """Wrap each @name that would notify a member in a span. `ui.mention_links` later links it, if the member exists."""
    names = {name for word in mentions.words_in(unmask(state.src)) for name in mentions.names_in(word)}
    quote_depth, counter = 0, count()
    for block in state.tokens if names else ():
        if block.tag == "blockquote":
            quote_depth += block.nesting
        if block.children and not quote_depth:  # A name in a quotation notifies nobody.
            block.children = list(_with_mentions(block.children, names, counter))


def _with_mentions(tokens: list[Token], names: set[str], at_sign_counter: Iterator[int]) -> Iterator[Token]:
    is_in_link = False
    for token in tokens:
        is_in_link = token.type == "link_open" or (is_in_link and token.type != "link_close")
        if token.type != "text" or is_in_link:
            yield token
            continue
        position = 0
        for match in mentions.CANDIDATE.finditer(token.content):  # Group 1 follows the @, and may be a name with a suffix.
            if next(at_sign_counter) < MARKED_MAX and names.intersection(mentions.names_in(mentions.fold(match[1]))):
                yield _text(token.content[position : match.start()])
                yield Token("mention_open", "span", 1, attrs={"class": "mention"})
                yield from (_text(match[0]), Token("mention_close", "span", -1))
                position = match.end()
        yield _text(token.content[position:])


def _text(content: str) -> Token:
    return Token("text", "", 0, content=content)


def _link(text: str, address: str, title: Any = None) -> list[Token]:
    attributes: dict[str, Any] = {"href": address, "title": title} if title else {"href": address}
    return [Token("link_open", "a", 1, attrs=attributes), _text(text), Token("link_close", "a", -1)]


def _fences(state: StateCore) -> None:
    """Keep the text after an opening ``` as the first line of the code, unless it names a language."""
    for token in state.tokens:
        if token.type in ("fence", "code_block"):
            opening_text = unmask(token.info).strip()
            is_text = opening_text and not (token.content and _LANGUAGE.fullmatch(opening_text))
            token.content, token.info = (f"{opening_text}\n" if is_text else "") + unmask(token.content), ""


def _numbers(state: StateCore) -> None:
    """Keep the typed numbers of list items. Only 1. 1. 1. (or 0. 0. 0.) is renumbered, as Markdown users expect."""
    # For each open list: its first number (-1 once an item has another), and the number that HTML would give the next item.
    lists: list[tuple[int, int]] = []
    for index, token in enumerate(state.tokens):
        if token.type == "ordered_list_open":
            start_number = int(token.attrs.get("start", 1))
            lists.append((start_number, start_number))
            if token.markup == ")":
                token.attrs["class"] = "parenthesis"
        elif token.type == "ordered_list_close":
            lists.pop()
        elif token.type == "list_item_open" and token.info:  # `info` is the typed number, and is empty for a bullet.
            start_number, html_number = lists[-1]
            number = int(token.info)
            # The item's text is two tokens further on. If it begins with a digit, the line is a date ("1. 5"), and keeps its 1.
            is_date = any(inline.content[:1].isdigit() for inline in state.tokens[index + 2 : index + 3])
            if number == start_number and start_number <= 1 and not is_date:
                number = html_number
            if number != html_number:
                token.attrs["value"] = number
            lists[-1] = (start_number if int(token.info) == start_number else -1), number + 1


def _headings(state: StateCore) -> None:
    """Shift headings below those of the page and skip no level, so that the page has one consistent outline."""
    level = state.env["top_heading"] - 1
    for token in state.tokens:
        if token.type == "heading_open":
            level = min(state.env["top_heading"] + int(token.tag[1]) - 1, level + 1, HEADING_MAX)
        if token.type in ("heading_open", "heading_close"):
            token.tag = f"h{level}"


def _directions(state: StateCore) -> None:
    """Give each block the direction of its first text. `dir="auto"` on a list would ignore items with their own `dir`."""
    if not RIGHT_TO_LEFT.search(state.src):
        return
    direction = "ltr"
    for token in reversed(state.tokens):  # Backwards, so that a block's first text is seen just before its opening tag.
        if token.type == "inline":
            direction = direction_of(token.content)
        elif token.nesting > 0 and token.tag not in ("thead", "tbody", "tr"):
            token.attrs["dir"] = direction
