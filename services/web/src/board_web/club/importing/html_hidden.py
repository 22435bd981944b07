"""Removes what a mail's HTML hides from its reader, such as old drafts, preview lines and tracking pictures.

It applies the `hidden` and `style` attributes, and those rules of style sheets that select by tag, class and id. Rules for
particular screen sizes are ignored. Text in the colour of its background is kept.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from html import escape
from itertools import islice
from typing import Any

import nh3
import tinycss2
from bs4 import BeautifulSoup, Tag
from bs4.element import PageElement

RULES_MAX = 1000  # Each is compared with each element.
Style = dict[str, str]
_INHERITED = ("visibility", "font-size")  # An inner element can undo these, and newsletters do.
_SIZES = ("height", "max-height", "width", "max-width")
_PADDINGS = ("padding", "padding-top", "padding-bottom")
_PROPERTIES = {*_INHERITED, *_SIZES, *_PADDINGS, "display", "font", "opacity", "overflow", "position", "left", "top"}
_ZERO = re.compile(r"[0.]+[a-z%]*(?:/.*)?")  # The shorthand `font` continues after a slash.
_RELATIVE_SIZE = re.compile(r"[\d.]*[1-9][\d.]*(?:em|%)|inherit|smaller|larger")
_OFF_SCREEN = re.compile(r"-\d{3,}[a-z]+")
_CLIPPING_TAGS = {"div", "p", "section", "blockquote", "ul", "ol", "li"}  # Cells and inline elements grow with their content.
_ONE_PIXEL_AT_MOST = re.compile(r"[01](?:px)?")
_SIMPLE_SELECTOR = re.compile(r"[\w.#*\s>-]{1,200}")
_SELECTOR_NAME = re.compile(r"[.#]?[\w-]+")
_COMMENT_OR_STYLE_SHEET = re.compile(
    r"<!--.*?(?:-->|$) | <style(?P<attributes>[^<>]*)> (?P<css>.*?) (?:</style|$)", re.DOTALL | re.IGNORECASE | re.VERBOSE
)
NEVER_SHOWN = {"script", "style", "title", "xml", "template", "noembed", "noframes"}


@dataclass
class Hidden:
    """What was removed."""

    count: int = 0  # Of elements and pieces of text.
    has_words: bool = False
    picture_urls: set[str] = field(default_factory=set)

    def add(self, node: PageElement) -> None:
        self.count += 1
        self.has_words |= any(map(str.isalnum, node.get_text()))
        if isinstance(node, Tag):
            self.picture_urls.update(str(tag.get("src", "")) for tag in (node, *node.find_all("img")))


@dataclass(frozen=True)
class _OpenElement:
    """A visible element whose children are being visited."""

    children: Iterator[PageElement]
    end_tag: str
    inherited: Style
    names: set[str]
    path_names: set[str]  # Its own and its ancestors'.


@dataclass(frozen=True)
class _Rule:
    """A rule of a style sheet. Names are written as in selectors: `p`, `.class` and `#id`."""

    own_names: set[str]
    parent_names: set[str]
    ancestor_names: set[str]  # These include the parent's.
    declarations: list[Any]

    def selects(self, names: set[str], parent_names: set[str], ancestor_names: set[str]) -> bool:
        return self.own_names <= names and self.parent_names <= parent_names and self.ancestor_names <= ancestor_names

    @property
    def specificity(self) -> tuple[int, int, int]:
        kinds = [name[0] for name in (*self.own_names, *self.ancestor_names)]
        return kinds.count("#"), kinds.count("."), len(kinds)


def without_hidden(html: str, attributes: set[str], url_schemes: set[str]) -> tuple[str, Hidden]:
    """Return the visible HTML, and what was removed. Attributes and URL schemes other than these may be removed too."""
    tags = {name.lower() for name in re.findall(r"<([A-Za-z][\w:-]*)", html)} - NEVER_SHOWN  # Any element can hide its content.
    repaired = nh3.clean(
        html,
        tags=tags | {"tbody", "tr", "p", "br"},  # The parser adds these where they are missing.
        clean_content_tags=NEVER_SHOWN,
        attributes={"*": attributes | {"hidden", "style", "class", "id", "width", "height", "size"}},
        url_schemes=url_schemes,
    )
    document = BeautifulSoup(f"<body>{repaired}</body>", "html.parser")
    rules = sorted(islice(_rules(html), RULES_MAX), key=lambda rule: rule.specificity)
    hidden = Hidden()
    visible = "".join(_visible_pieces(document, rules, hidden))
    return visible if hidden.count else html, hidden


def _visible_pieces(document: BeautifulSoup, rules: list[_Rule], hidden: Hidden) -> Iterator[str]:
    """Yield the visible tags and texts as HTML, and note the others in `hidden`.

    Removing nodes from the document would take quadratic time, and recursion would fail on deep nesting.
    """
    names_in_rules = {name for rule in rules for name in rule.ancestor_names}
    stack = [_OpenElement(iter(document.children), end_tag="", inherited={}, names={"html"}, path_names={"html"})]
    while stack:
        parent = stack[-1]
        child = next(parent.children, None)
        if child is None:
            yield stack.pop().end_tag
        elif isinstance(child, Tag):
            names = _names(child)
            matching = [rule for rule in rules if rule.selects(names, parent.names, parent.path_names)]
            style = parent.inherited | _style(child, matching)
            if _hides_element(child, style):
                hidden.add(child)
                continue
            yield _start_tag(child)
            end_tag = "" if child.is_empty_element else f"</{child.name}>"
            inherited = {name: value for name, value in style.items() if name in _INHERITED}
            path_names = parent.path_names | (names & names_in_rules)
            stack.append(_OpenElement(iter(child.children), end_tag, inherited, names, path_names))
        elif _hides_text(parent.inherited):
            hidden.add(child)
            yield " "
        else:
            yield escape(str(child))


def _start_tag(element: Tag) -> str:
    attributes = "".join(f' {name}="{escape(" ".join(element.get_attribute_list(name)))}"' for name in element.attrs)
    return f"<{element.name}{attributes}>"


def _hides_element(element: Tag, style: Style) -> bool:
    if element.name == "body":  # No mail means to hide everything.
        return False
    if style.get("display", "none" if element.has_attr("hidden") else "") == "none" or _is_zero(style, "opacity"):
        return True
    is_moved_away = any(_OFF_SCREEN.fullmatch(style.get(side, "")) for side in ("left", "top"))
    if _is_collapsed(element, style) or (is_moved_away and style.get("position") in ("absolute", "fixed")):
        return True
    if element.name == "img":
        sizes = [style.get(name, str(element.get(name))) for name in ("width", "height")]
        return _is_invisible(style) or any(map(_ONE_PIXEL_AT_MOST.fullmatch, sizes))
    return element.name == "a" and _is_invisible(style)  # A link without its label would show its target.


def _is_collapsed(element: Tag, style: Style) -> bool:
    is_block = element.name in _CLIPPING_TAGS or "block" in style.get("display", "")
    has_padding = any(re.search("[1-9]", style.get(name, "")) for name in _PADDINGS)
    return is_block and style.get("overflow") == "hidden" and _is_zero(style, *_SIZES) and not has_padding


def _hides_text(style: Style) -> bool:
    return _is_invisible(style) or _is_zero(style, "font-size")


def _is_invisible(style: Style) -> bool:
    return style.get("visibility") in ("hidden", "collapse")


def _is_zero(style: Style, *properties: str) -> bool:
    return any(_ZERO.fullmatch(style.get(name, "")) for name in properties)


def _names(element: Tag) -> set[str]:
    return {element.name, f"#{element.get('id', '')}", *(f".{name}" for name in element.get_attribute_list("class"))}


def _style(element: Tag, rules: list[_Rule]) -> Style:
    """Apply the CSS cascade: the last declaration wins, unless an earlier one is `!important`."""
    declarations = [declaration for rule in rules for declaration in rule.declarations]
    declarations += _declarations(str(element.get("style", "")))
    style = {"font-size": "medium"} if element.name == "table" or element.has_attr("size") else {}  # These inherit none.
    for declaration in sorted(declarations, key=lambda declaration: declaration.important):
        name = "font-size" if declaration.lower_name == "font" else declaration.lower_name
        style[name] = tinycss2.serialize(declaration.value).strip().lower()
    if _RELATIVE_SIZE.fullmatch(style.get("font-size", "")):  # It is zero exactly if the inherited size is.
        del style["font-size"]
    return style


def _declarations(css: Any) -> list[Any]:
    """Return the declarations that can hide or show something. `css` is text, or tinycss2's tokens."""
    parsed = [node for node in tinycss2.parse_blocks_contents(css, skip_comments=True) if node.type == "declaration"]
    latest = {(node.lower_name, node.important): node for node in parsed if node.lower_name in _PROPERTIES}
    return list(latest.values())


def _rules(html: str) -> Iterator[_Rule]:
    for found in _COMMENT_OR_STYLE_SHEET.finditer(html):
        if found["css"] is None or re.search(r"print|\(", found["attributes"]):  # Such a `media` is not for every screen.
            continue
        for node in _for_every_screen(tinycss2.parse_stylesheet(found["css"], skip_comments=True)):
            if node.type == "qualified-rule" and (declarations := _declarations(node.content)):
                yield from _rules_for(tinycss2.serialize(node.prelude), declarations)


def _for_every_screen(nodes: list[Any]) -> Iterator[Any]:
    """Yield a style sheet's rules, including those within `@media screen`."""
    for node in nodes:
        is_media = node.type == "at-rule" and node.lower_at_keyword == "media" and node.content is not None
        if is_media and tinycss2.serialize(node.prelude).strip().lower() in ("all", "screen", "only screen"):
            yield from tinycss2.parse_rule_list(node.content, skip_comments=True)
        else:
            yield node


def _rules_for(selectors: str, declarations: list[Any]) -> Iterator[_Rule]:
    for selector in filter(_SIMPLE_SELECTOR.fullmatch, selectors.split(",")):
        *ancestors, own = selector.replace(">", " > ").split() or [""]
        parent = ancestors[-2] if len(ancestors) > 1 and ancestors[-1] == ">" else ""
        if own_names := _selected_names(own):
            yield _Rule(own_names, _selected_names(parent), _selected_names(" ".join(ancestors)), declarations)


def _selected_names(selector: str) -> set[str]:
    return {name if name[0] in ".#" else name.lower() for name in _SELECTOR_NAME.findall(selector)}
