"""Removes what a mail's HTML hides from its reader, such as old drafts, preview lines and tracking pictures.

It applies the `hidden` and `style` attributes, and those rules of style sheets that select by tag, class and id. Rules for
particular screens (`@media`) are ignored. Text in the colour of its background is kept.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

import nh3
import tinycss2
from bs4 import BeautifulSoup, Tag

RULES_MAX = 1000  # Each is compared with each element.
Style = dict[str, str]
_INHERITED = ("visibility", "font-size")  # An inner element can undo these, and newsletters do.
_PROPERTIES = {*_INHERITED, "display", "opacity", "overflow", "height", "max-height", "width", "max-width"}
_ZERO = re.compile(r"[0.]+[a-z%]*")
_ONE_PIXEL_AT_MOST = re.compile(r"[01](?:px)?")
_SIMPLE_SELECTOR = re.compile(r"[\w.#\s>-]{1,200}")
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


@dataclass(frozen=True)
class _Rule:
    """A rule of a style sheet. Names are written as in selectors: `p`, `.class` and `#id`."""

    own_names: set[str]
    ancestor_names: set[str]
    declarations: list[Any]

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
        attributes={"*": attributes | {"hidden", "style", "class", "id", "width", "height"}},
        url_schemes=url_schemes,
    )
    document = BeautifulSoup(f"<div>{repaired}</div>", "html.parser")
    rules = sorted(islice(_rules(html), RULES_MAX), key=lambda rule: rule.specificity)
    hidden = _remove_hidden(document, rules)
    return str(document) if hidden.count else html, hidden


def _remove_hidden(document: BeautifulSoup, rules: list[_Rule]) -> Hidden:
    hidden = Hidden()
    names_in_rules = {name for rule in rules for name in rule.ancestor_names}
    assert document.div is not None
    # Each entry is a visible element, its style, and its and its ancestors' names. Recursion would fail on deep nesting.
    parents: list[tuple[Tag, Style, set[str]]] = [(document.div, {}, {"html", "body"})]
    while parents:
        parent, parent_style, ancestor_names = parents.pop()
        inherited = {name: value for name, value in parent_style.items() if name in _INHERITED}
        for child in list(parent.children):
            if not isinstance(child, Tag):
                if _hides_text(inherited):
                    hidden.has_words |= _has_words(str(child))
                    hidden.count += 1
                    child.replace_with(" ")
                continue
            names = _names(child)
            matching = [rule for rule in rules if rule.own_names <= names and rule.ancestor_names <= ancestor_names]
            style = inherited | _style(child, matching)
            if _hides_element(child, style):
                hidden.has_words |= _has_words(child.get_text())
                hidden.picture_urls.update(str(tag.get("src", "")) for tag in (child, *child.find_all("img")))
                hidden.count += 1
                child.decompose()
            else:
                parents.append((child, style, ancestor_names | (names & names_in_rules)))
    return hidden


def _hides_element(element: Tag, style: Style) -> bool:
    if style.get("display", "none" if element.has_attr("hidden") else "") == "none" or _is_zero(style, "opacity"):
        return True
    if style.get("overflow") == "hidden" and _is_zero(style, "height", "max-height", "width", "max-width"):
        return True
    if element.name == "img":
        sizes = [style.get(name, str(element.get(name))) for name in ("width", "height")]
        return _is_invisible(style) or any(map(_ONE_PIXEL_AT_MOST.fullmatch, sizes))
    return element.name == "a" and _is_invisible(style)  # A link without its label would show its target.


def _hides_text(style: Style) -> bool:
    return _is_invisible(style) or _is_zero(style, "font-size")


def _is_invisible(style: Style) -> bool:
    return style.get("visibility") in ("hidden", "collapse")


def _is_zero(style: Style, *properties: str) -> bool:
    return any(_ZERO.fullmatch(style.get(name, "")) for name in properties)


def _has_words(text: str) -> bool:
    return any(map(str.isalnum, text))


def _names(element: Tag) -> set[str]:
    return {element.name, f"#{element.get('id', '')}", *(f".{name}" for name in element.get_attribute_list("class"))}


def _style(element: Tag, rules: list[_Rule]) -> Style:
    """Apply the CSS cascade: the last declaration wins, unless an earlier one is `!important`."""
    declarations = [declaration for rule in rules for declaration in rule.declarations]
    declarations += _declarations(str(element.get("style", "")))
    style = {"font-size": "medium"} if element.name in ("font", "table") else {}  # Browsers give these a size of their own.
    for declaration in sorted(declarations, key=lambda declaration: declaration.important):
        name = "font-size" if declaration.lower_name == "font" else declaration.lower_name
        style[name] = tinycss2.serialize(declaration.value).strip().lower()
    return style


def _declarations(css: Any) -> list[Any]:
    """Return the declarations that can hide or show something. `css` is text, or tinycss2's tokens."""
    parsed = [node for node in tinycss2.parse_blocks_contents(css, skip_comments=True) if node.type == "declaration"]
    latest = {(node.lower_name, node.important): node for node in parsed if node.lower_name in {*_PROPERTIES, "font"}}
    return list(latest.values())


def _rules(html: str) -> Iterator[_Rule]:
    for found in _COMMENT_OR_STYLE_SHEET.finditer(html):
        if found["css"] is None or re.search(r"print|\(", found["attributes"]):  # Such a `media` is not for every screen.
            continue
        for node in tinycss2.parse_stylesheet(found["css"], skip_comments=True):
            if node.type == "qualified-rule" and (declarations := _declarations(node.content)):
                yield from _rules_for(tinycss2.serialize(node.prelude), declarations)


def _rules_for(selectors: str, declarations: list[Any]) -> Iterator[_Rule]:
    for selector in filter(_SIMPLE_SELECTOR.fullmatch, selectors.split(",")):
        ancestors, _, own = " ".join(selector.replace(">", " ").split()).rpartition(" ")
        if own_names := _selected_names(own):
            yield _Rule(own_names, _selected_names(ancestors), declarations)


def _selected_names(selector: str) -> set[str]:
    return {name if name[0] in ".#" else name.lower() for name in _SELECTOR_NAME.findall(selector)}
